// The Python half of the interpreter.
#ifndef CORE_PYTHON_SOURCES_H_
#define CORE_PYTHON_SOURCES_H_

#include <utility>
#include <vector>

namespace starling {

// Returns the name and the text of generators.py. The build generates the function.
const std::vector<std::pair<const char*, const char*>>& InterpreterInPython();

}  // namespace starling

#endif  // CORE_PYTHON_SOURCES_H_
