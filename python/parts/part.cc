#include "python/parts/part.h"

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "core/python/part_names.h"
#include "core/status.h"

namespace starling {
namespace {

namespace py = pybind11;

absl::Status NeedsAFile(const PythonPartConfig& config) {
  return absl::InvalidArgumentError(absl::StrCat(
      config.make(),
      " has no config.file. A run keeps and imports the source of its parts, so define the class "
      "at the top level of a file that you import, or of a script that trains under `if __name__ "
      "== \"__main__\":`. In a notebook, begin its cell with %%writefile mine.py"));
}

}  // namespace

absl::StatusOr<PythonPart> PythonPart::Make(const PythonPartConfig& config,
                                            absl::string_view kind) {
  if (config.make().empty()) {
    return absl::InvalidArgumentError(
        "\"python\" needs a file and an expression: config { file: \"mine.py\" make: \"Mine()\" }");
  }
  PythonPart part;
  std::string found;
  // The turn keeps an import, which may draw, apart from other workers' random numbers.
  RETURN_IF_ERROR(RunPython(/*stream=*/0, [&] {
    const py::object adapters = py::module_::import("starling._plugins._adapters");
    // In the user's own process a class needs no file.
    const py::object object = config.file().empty()
                                  ? adapters.attr("evaluate_without_file")(
                                        config.make(), py::module_::import("starling.methods"))
                                  : Evaluate(config.file(), config.make());
    if (config.file().empty() && object.is_none()) return;
    part.adapter = Keep(adapters.attr("adapt")(object, config.make()));
    part.name = py::type::of(object).attr("__name__").cast<std::string>();
    found = part.adapter->attr("kind").cast<std::string>();
  }));
  if (part.adapter == nullptr) return NeedsAFile(config);
  if (found == kind) return part;
  absl::Status other = absl::InvalidArgumentError(
      absl::StrCat(part.name, " is no ", kind, "; it belongs where a config names its ", found));
  other.SetPayload(kPartKindPayload, absl::Cord(found));
  return other;
}

absl::Status PythonPart::Call(absl::string_view method,
                              const std::function<void(const py::object&)>& body) const {
  const absl::Status status = RunPython(std::nullopt, [&] { body(*adapter); });
  return status.ok() ? status : WithContext(status, absl::StrCat(name, ".", method));
}

py::tuple LendToPython(Buffer buffer) {
  static char nothing;  // A memoryview needs an address.
  void* const data = buffer.count == 0 ? &nothing : buffer.data;
  return py::make_tuple(py::memoryview::from_memory(data, buffer.bytes()),
                        std::string(DTypeName(buffer.type)));
}

}  // namespace starling
