// The module starling._engine. Each file of this folder adds its own names to it:
//
//   STARLING_BINDINGS(module) { module.def("topology", &Matrices); }
//
// Its library is `alwayslink`, and is among the deps of //python/engine.
#ifndef PYTHON_ENGINE_BINDINGS_H_
#define PYTHON_ENGINE_BINDINGS_H_

#include <pybind11/pybind11.h>

#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace starling {

// Unless `status` is OK, raises an exception with its message: starling.ConfigError for a mistake
// in what was asked for, else starling.RunError. It may be called with or without the GIL.
void RaiseIfError(const absl::Status& status);

template <typename T>
T ValueOrRaise(absl::StatusOr<T> result) {
  RaiseIfError(result.status());
  return *std::move(result);
}

// Has `define` called with the module when it is imported. Returns true.
bool AddBindings(void (*define)(pybind11::module_& module));

#define STARLING_BINDINGS(module)                                     \
  static void DefineBindings(pybind11::module_&);                     \
  static const bool kBound = ::starling::AddBindings(DefineBindings); \
  static void DefineBindings(pybind11::module_& module) /* NOLINT(bugprone-macro-parentheses) */

}  // namespace starling

#endif  // PYTHON_ENGINE_BINDINGS_H_
