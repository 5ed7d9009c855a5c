#include "python/loop/optimizer_choice.h"

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/plugin_table.h"
#include "core/status.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/identity/identity.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"
#include "optim/algorithm.h"

namespace starling {
namespace {

constexpr absl::string_view kPlainOptimizer = "sgd";

absl::StatusOr<std::unique_ptr<google::protobuf::Message>> SettingsOf(const PluginRef& optimizer) {
  const std::string name(optimizer.name().empty() ? kPlainOptimizer : optimizer.name());
  ASSIGN_OR_RETURN(const PluginInfo* info, PluginTable::Global().Get("optimizer", name));
  return UnpackedConfig(*info, optimizer);
}

bool IsLeftToDefault(const google::protobuf::Message& settings, const std::string& name) {
  const google::protobuf::FieldDescriptor* field = settings.GetDescriptor()->FindFieldByName(name);
  return field != nullptr && !settings.GetReflection()->HasField(settings, field);
}

// Such an algorithm is its own optimizer, and takes only the rate from plain SGD.
bool BringsUpdateRule(const PluginRef& algorithm) {
  const absl::StatusOr<AlgorithmFacts> facts = FactsOf(algorithm);
  return facts.ok() && facts->own_local_rule;
}

}  // namespace

absl::Status DropDemonstrationOptimizer(absl::string_view recipe, Experiment* config) {
  const std::string& name = config->optimizer().name();
  if (!absl::StartsWith(recipe, "methods/") || name.empty() || name == kPlainOptimizer) {
    config->clear_optimizer();
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const auto settings, SettingsOf(config->optimizer()));
  ClearField("lr", settings.get());
  config->mutable_optimizer()->mutable_config()->PackFrom(*settings);
  return absl::OkStatus();
}

absl::Status DecoupleWeightDecay(Experiment* config) {
  const std::string name = config->optimizer().name();
  if (name != "adam" && name != "accum_adam") return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto settings, SettingsOf(config->optimizer()));
  std::vector<std::string> notes;
  if (IsLeftToDefault(*settings, "weight_decay")) {  // The twins decay by default.
    RETURN_IF_ERROR(SetField(config, "optimizer.config.weight_decay=0", &notes));
  }
  return SetField(config, absl::StrCat("optimizer.name=", name, "w"), &notes);
}

absl::Status CheckOptimizerIsChosen(const Experiment& config, bool groups_have_rates) {
  if (config.optimizer().name().empty() && !BringsUpdateRule(config.algorithm())) {
    return absl::InvalidArgumentError(
        "the script has chosen no optimizer. Pass a torch optimizer, as in "
        "starling.Optimizer(model, method, torch.optim.AdamW(model.parameters(), lr=RATE)), or "
        R"(name one of Starling's: set={"optimizer.name": "adamw", "optimizer.config.lr": RATE})");
  }
  ASSIGN_OR_RETURN(const auto settings, SettingsOf(config.optimizer()));
  if (groups_have_rates || !IsLeftToDefault(*settings, "lr")) return absl::OkStatus();
  return absl::InvalidArgumentError(
      R"(the script has chosen no learning rate. Pass set={"optimizer.config.lr": RATE}, or give )"
      R"(each group of params= an "lr")");
}

}  // namespace starling
