// The user's modules that this process has loaded, for code that does not link Python. All
// functions are thread-safe.
#ifndef CORE_PYTHON_LOADED_MODULES_H_
#define CORE_PYTHON_LOADED_MODULES_H_

#include <functional>
#include <map>
#include <string>

#include "absl/status/status.h"

namespace starling {

struct LoadedModule {
  std::string name;  // as Python looks for it: "lab/rules.py"
  std::string path;  // canonical
  std::string text;  // that was executed
};

using ModuleObserver = std::function<absl::Status(const LoadedModule&)>;

// Replaces any module of the same name. Returns the observer's error.
absl::Status AddLoadedModule(const LoadedModule& module);

// Returns the modules by their names.
std::map<std::string, LoadedModule> LoadedModules();

// Replaces the function that is told of later modules. It must call none of these functions.
void ObserveLoadedModules(ModuleObserver observer);

}  // namespace starling

#endif  // CORE_PYTHON_LOADED_MODULES_H_
