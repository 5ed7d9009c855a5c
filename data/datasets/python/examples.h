// The Python half of dataset "python".
#ifndef DATA_DATASETS_PYTHON_EXAMPLES_H_
#define DATA_DATASETS_PYTHON_EXAMPLES_H_

#include <utility>
#include <vector>

namespace starling {

// Returns the names and the texts of the Python files beside this one. The build generates the
// function.
const std::vector<std::pair<const char*, const char*>>& ExamplesInPython();

}  // namespace starling

#endif  // DATA_DATASETS_PYTHON_EXAMPLES_H_
