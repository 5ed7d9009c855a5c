#include "models/python/users_file.h"

#include <string>

#include "core/python/warm_up.h"
#include "models/python/sources.h"

namespace starling {

namespace py = pybind11;

py::object ImportOfModel(const char* name) {
  return ImportEmbedded("starling_model", ModelInPython(), name);
}

namespace {

[[maybe_unused]] const bool warms_up_modules = OfferWarmUp([] {
  RunPython(std::nullopt, [] {
    for (const char* name : {"attributes", "calls", "modules"}) ImportOfModel(name);
  }).IgnoreError();
});

}  // namespace

UsersNet MakeUsersNet(const PythonModelConfig& config, uint64_t seed) {
  const auto evaluate = [&](const std::string& expression) {
    return Evaluate(config.file(), expression, config.seed_import() ? seed : 0);
  };
  UsersNet made;
  made.file = evaluate("__import__('sys').modules[__name__]");
  // Every worker draws the same starting values, also from generators of the file's own.
  const py::object of_files = GeneratorsOfFiles(), states = of_files.attr("states")();
  const py::cpp_function make([&] {
    of_files.attr("restore")(states);
    py::module_::import("starling_interpreter.generators").attr("begin")(seed);
    return evaluate(config.net());
  });
  const py::object maker =
      ImportOfModel("modules").attr("maker")(made.file, config.net(), seed, config.share_frozen());
  const auto pair = maker.attr("net")(make).cast<py::tuple>();
  made.net = pair[0];
  made.original = pair[1];
  made.loss = config.loss().empty() ? py::none() : evaluate(config.loss());
  of_files.attr("restore")(states);
  return made;
}

}  // namespace starling
