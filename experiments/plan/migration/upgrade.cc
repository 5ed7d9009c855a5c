#include "experiments/plan/migration/upgrade.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "core/plugin_table.h"
#include "core/status.h"
#include "experiments/plan/migration/earlier_defaults.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/removed_fields.h"
#include "google/protobuf/descriptor.h"

namespace starling {
namespace {

// Returns how many local steps the algorithm made by default in format 1. Only local_sgd and slowmo
// made any, and they ignored mixing.every_steps.
std::optional<int> LocalStepsOfFormat1(const Experiment& config) {
  const PluginInfo* info = PluginTable::Global().Find("algorithm", config.algorithm().name());
  if (info == nullptr) return std::nullopt;
  const absl::string_view message = info->default_config->GetDescriptor()->name();
  if (message == "LocalSgdConfig") return 4;
  if (message == "SlowMoConfig") return 48;
  return std::nullopt;
}

absl::string_view PathOf(absl::string_view assignment) {
  return absl::StripAsciiWhitespace(assignment.substr(0, assignment.find('=')));
}

}  // namespace

void UpgradeConfig(int format, Experiment* config) {
  if (format == kFormatVersion) return;
  const std::optional<int> local_steps = LocalStepsOfFormat1(*config);
  if (format < 4 && local_steps) {
    Mixing* mixing = config->mutable_mixing();
    // Only gossip mixed at the start of an interval. The local methods always averaged at its end.
    if (!mixing->has_at_interval_start()) mixing->set_at_interval_start(false);
    if (format == 1 && !mixing->has_every_steps()) mixing->set_every_steps(*local_steps);
  }
  FillDefaultsOf(format, config);
}

void UpgradeVariant(int format, const Experiment& base, const std::vector<std::string>& assignments,
                    Experiment* config) {
  // In format 1 the base's mixing.every_steps was for its gossip, and the local methods ignored it.
  const bool sets_mixing = std::any_of(assignments.begin(), assignments.end(), [](const auto& set) {
    return PathOf(set) == "mixing" || PathOf(set) == "mixing.every_steps";
  });
  if (format == 1 && !sets_mixing && !LocalStepsOfFormat1(base) && LocalStepsOfFormat1(*config)) {
    config->mutable_mixing()->clear_every_steps();
  }
  UpgradeConfig(format, config);
}

absl::StatusOr<Experiment> ParseStoredConfig(absl::string_view text, const std::string& file) {
  ASSIGN_OR_RETURN(const int format, FormatOfText(text, file));
  Experiment config;
  RETURN_IF_ERROR(ParseInFormat(format, text, file, &config));
  UpgradeConfig(format, &config);
  return config;
}

std::optional<int64_t> EarlierEvalInterval(int format, int64_t steps_per_epoch) {
  // Format 1 did so without validation examples, too, and continue_from_average acted then.
  return format == 1 ? std::optional(steps_per_epoch) : std::nullopt;
}

}  // namespace starling
