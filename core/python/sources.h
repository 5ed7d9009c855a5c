// The Python half of the interpreter.
#ifndef CORE_PYTHON_SOURCES_H_
#define CORE_PYTHON_SOURCES_H_

#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "glog/logging.h"

namespace starling {

// Returns the names and the texts of this folder's .py files. The build generates the function.
const std::vector<std::pair<const char*, const char*>>& InterpreterInPython();

// Returns the text of the one among them that is called `file`.
inline const char* InterpreterSource(absl::string_view file) {
  for (const auto& [name, text] : InterpreterInPython()) {
    if (file == name) return text;
  }
  LOG(FATAL) << file << " is not embedded";
  return "";
}

}  // namespace starling

#endif  // CORE_PYTHON_SOURCES_H_
