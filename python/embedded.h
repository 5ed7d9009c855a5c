// The package as a part of the program, so that users' files can import it without PYTHONPATH.
#ifndef PYTHON_EMBEDDED_H_
#define PYTHON_EMBEDDED_H_

#include <utility>
#include <vector>

namespace starling {

// Returns the names and texts of the package's Python files.
const std::vector<std::pair<const char*, const char*>>& PackageInPython();

}  // namespace starling

#endif  // PYTHON_EMBEDDED_H_
