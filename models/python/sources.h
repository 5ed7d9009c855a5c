// The Python half of model "python".
#ifndef MODELS_PYTHON_SOURCES_H_
#define MODELS_PYTHON_SOURCES_H_

#include <utility>
#include <vector>

namespace starling {

// Returns the names and the texts of the Python files beside this one, but for zoo.py. The build
// generates the function.
const std::vector<std::pair<const char*, const char*>>& ModelInPython();

}  // namespace starling

#endif  // MODELS_PYTHON_SOURCES_H_
