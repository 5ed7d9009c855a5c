// What the plug-ins "python" share. Each drives an adapter of starling/_plugins/_adapters.py, which
// calls the user's object. Buffers cross as memoryviews, so nothing here needs LibTorch.
#ifndef PYTHON_PARTS_PART_H_
#define PYTHON_PARTS_PART_H_

#include <pybind11/pybind11.h>

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/python/interpreter.h"
#include "python/parts/part.pb.h"

namespace starling {

using built_in::PythonPartConfig;

// Hidden, as pybind11's types are. The partition calls its functions from another shared library.
struct __attribute__((visibility("hidden"))) PythonPart {
  KeptPython adapter;
  std::string name;  // of the user's class

  // Makes the object that `config` names. If it is a part of another `kind`, the error has the
  // payload kPartKindPayload.
  PYBIND11_EXPORT static absl::StatusOr<PythonPart> Make(const PythonPartConfig& config,
                                                         absl::string_view kind);

  // Runs `body` with the adapter, without a turn at the generators, because a part may wait for
  // other workers. Errors begin with "Class.method".
  PYBIND11_EXPORT absl::Status Call(
      absl::string_view method,
      const std::function<void(const pybind11::object& adapter)>& body) const;
};

// Returns the host memory of `buffer` and the name of its type. Call it inside RunPython.
pybind11::tuple LendToPython(Buffer buffer);

}  // namespace starling

#endif  // PYTHON_PARTS_PART_H_
