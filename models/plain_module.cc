#include "models/plain_module.h"

#include "absl/strings/str_cat.h"

namespace starling {
namespace {

decltype(&PlainModule::Create) registered = nullptr;

}  // namespace

bool PlainModule::Register(decltype(&Create) create) {
  registered = create;
  return true;
}

absl::StatusOr<std::unique_ptr<PlainModule>> PlainModule::Create(const PluginRef& model,
                                                                 const Model::Context& context) {
  if (model.name() != "python") {
    return absl::FailedPreconditionError(
        absl::StrCat("it needs model \"python\", and the model is \"", model.name(), "\""));
  }
  if (registered == nullptr) {
    return absl::FailedPreconditionError("it needs model \"python\", which this program lacks");
  }
  return registered(model, context);
}

}  // namespace starling
