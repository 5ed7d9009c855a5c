#include "python/engine/bindings.h"

#include <string>
#include <vector>

#include "core/version.h"

namespace starling {
namespace {

namespace py = pybind11;

std::vector<void (*)(py::module_&)>& Definitions() {
  static auto* const definitions = new std::vector<void (*)(py::module_&)>;
  return *definitions;
}

bool IsMistake(const absl::Status& status) {
  return absl::IsInvalidArgument(status) || absl::IsNotFound(status) ||
         absl::IsOutOfRange(status) || absl::IsUnimplemented(status);
}

}  // namespace

void RaiseIfError(const absl::Status& status) {
  if (status.ok()) return;
  const py::gil_scoped_acquire gil;
  const char* const kind = IsMistake(status) ? "ConfigError" : "RunError";
  // A message may quote bytes of a file that are no UTF-8.
  const py::object text =
      py::bytes(std::string(status.message())).attr("decode")("utf-8", "replace");
  PyErr_SetObject(py::module_::import("starling._base._errors").attr(kind).ptr(), text.ptr());
  throw py::error_already_set();
}

bool AddBindings(void (*define)(py::module_& module)) {
  Definitions().push_back(define);
  return true;
}

PYBIND11_MODULE(_engine, module) {
  module.doc() = "Starling's C++ engine.";
  module.attr("VERSION") = py::str(kStarlingVersion);
  for (const auto define : Definitions()) define(module);
}

}  // namespace starling
