// Lets the installed command (python/starling/_base/_installation.py) tell the program about its
// parts.
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/part_loader.h"
#include "core/status.h"
#include "models/plain_module.h"
#include "models/versions.h"

namespace starling {
namespace {

// The part registers the real function in place of this one.
absl::StatusOr<std::unique_ptr<PlainModule>> PlainModuleOfPart(const PluginRef& model,
                                                               const Model::Context& context) {
  RETURN_IF_ERROR(LoadPart("torch"));
  return PlainModule::Create(model, context);
}

}  // namespace

// `libtorch` is the version of the environment's torch, or empty. Runs record it, whichever parts
// they load.
extern "C" void StarlingSetUpParts(decltype(PartLoader::load) load,
                                   decltype(PartLoader::describe) describe, const char* libtorch) {
  SetPartLoader({load, describe});
  PlainModule::Register(&PlainModuleOfPart);
  if (*libtorch != '\0') AddModelLibraryVersion("libtorch", libtorch);
}

}  // namespace starling
