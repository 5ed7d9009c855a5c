#include "experiments/plan/migration/upgrade.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/plugin_table.h"
#include "core/python/part_arguments.h"
#include "core/status.h"
#include "experiments/plan/migration/earlier_defaults.h"
#include "experiments/plan/migration/field_changes.h"
#include "experiments/plan/migration/format.h"
#include "google/protobuf/descriptor.h"

namespace starling {
namespace {

constexpr absl::string_view kSeeUpgrade = " (docs/upgrade.md)";

// The field local_steps of local_sgd and slowmo. A user's algorithm may have a field of that name,
// too, which is its own.
class LocalSteps {
 public:
  explicit LocalSteps(const Experiment& experiment) {
    const PluginInfo* info = PluginTable::Global().Find("algorithm", experiment.algorithm().name());
    if (info == nullptr) return;
    const FieldChange* change =
        ChangeAfter(1, absl::StrCat(info->default_config->GetDescriptor()->name(), ".local_steps"));
    auto config = UnpackedConfig(*info, experiment.algorithm());
    if (change == nullptr || !config.ok()) return;
    config_ = *std::move(config);
    field_ = config_->GetDescriptor()->FindFieldByName("local_steps");
    earlier_default_ = change->before;
  }

  bool exists() const { return field_ != nullptr; }
  bool is_set() const { return exists() && config_->GetReflection()->HasField(*config_, field_); }
  int64_t value() const { return config_->GetReflection()->GetInt64(*config_, field_); }
  absl::string_view earlier_default() const { return earlier_default_; }

  void ClearIn(Experiment* experiment) {
    if (!is_set()) return;
    config_->GetReflection()->ClearField(config_.get(), field_);
    experiment->mutable_algorithm()->mutable_config()->PackFrom(*config_);
  }

 private:
  std::unique_ptr<google::protobuf::Message> config_;
  const google::protobuf::FieldDescriptor* field_ = nullptr;
  absl::string_view earlier_default_;
};

absl::string_view PathOf(absl::string_view assignment) {
  return absl::StripAsciiWhitespace(assignment.substr(0, assignment.find('=')));
}

// Format 1 had a placeholder `compression`, which took no other name than "none".
absl::Status CheckCompression(absl::string_view assignment) {
  const std::vector<absl::string_view> words =
      absl::StrSplit(assignment, absl::ByAnyChar("=.{}:,;\"' \t\n"), absl::SkipEmpty());
  const bool is_placeholder = std::all_of(words.begin(), words.end(), [](absl::string_view word) {
    return word == "compression" || word == "name" || word == "none" || word == "per" ||
           word == "TENSOR" || word == "BUCKET";
  });
  if (!is_placeholder) {
    return absl::InvalidArgumentError(absl::StrCat(
        assignment, ": compression is deprecated and compresses nothing; use mixing.compressor"));
  }
  return absl::OkStatus();
}

}  // namespace

void UpgradeConfig(int format, Experiment* config) {
  if (format == kFormatVersion) return;
  if (format >= 4) {  // Later formats differ only by their table of fields.
    FillDefaultsOf(format, config);
    return;
  }
  const bool has_successor = config->mixing().has_every_steps() && !LocalSteps(*config).is_set();
  // Only gossip mixed at the start of an interval. The local methods always averaged at its end.
  if (LocalSteps(*config).exists() && !config->mixing().has_at_interval_start()) {
    config->mutable_mixing()->set_at_interval_start(false);
  }
  FillDefaultsOf(format, config);
  if (has_successor) LocalSteps(*config).ClearIn(config);
}

void UpgradeVariant(int format, const Experiment& base, const std::vector<std::string>& assignments,
                    Experiment* config) {
  // In format 1 the base's mixing.every_steps was for its gossip, and the local methods ignored it.
  const bool sets_mixing = std::any_of(assignments.begin(), assignments.end(), [](const auto& set) {
    return PathOf(set) == "mixing" || PathOf(set) == "mixing.every_steps";
  });
  if (format == 1 && !sets_mixing && !LocalSteps(base).exists() && LocalSteps(*config).exists()) {
    config->mutable_mixing()->clear_every_steps();
  }
  UpgradeConfig(format, config);
}

absl::StatusOr<Experiment> ParseStoredConfig(absl::string_view text, const std::string& file) {
  ASSIGN_OR_RETURN(const int format, FormatOfText(text, file));
  Experiment config;
  RETURN_IF_ERROR(ParseText(text, file, &config));
  UpgradeConfig(format, &config);
  std::vector<std::string> notes;
  MoveDeprecatedFields(&config, &notes);
  return config;
}

std::optional<int64_t> EarlierEvalInterval(int format, int64_t steps_per_epoch) {
  // Format 1 did so without validation examples, too, and continue_from_average acted then.
  return format == 1 ? std::optional(steps_per_epoch) : std::nullopt;
}

absl::Status SetExperimentField(Experiment* config, absl::string_view assignment,
                                std::vector<std::string>* notes,
                                std::vector<std::string>* upgrade_notes) {
  const auto note = [&](absl::string_view text) {
    notes->push_back(absl::StrCat(text, kSeeUpgrade));
    if (upgrade_notes != nullptr) upgrade_notes->push_back(notes->back());
  };
  const absl::string_view path = PathOf(assignment);
  if (path == "compression" || absl::StartsWith(path, "compression.")) {
    RETURN_IF_ERROR(CheckCompression(assignment));
    note("compression is deprecated and has no effect; mixing.compressor compresses");
    return absl::OkStatus();
  }
  std::vector<std::string> dropped;
  RETURN_IF_ERROR(SetField(config, AsAssignmentOfField(*config, assignment), &dropped));
  notes->insert(notes->end(), dropped.begin(), dropped.end());
  // A sweep shows only `upgrade_notes` unasked. What another plug-in's name drops is no surprise.
  if (upgrade_notes != nullptr && !absl::EndsWith(path, ".name")) {
    upgrade_notes->insert(upgrade_notes->end(), dropped.begin(), dropped.end());
  }
  LocalSteps local_steps(*config);
  if (path == "mixing.every_steps" && local_steps.is_set()) {
    note("mixing.every_steps replaces the deprecated algorithm.config.local_steps");
    local_steps.ClearIn(config);
  }
  return absl::OkStatus();
}

void MoveDeprecatedFields(Experiment* config, std::vector<std::string>* notes) {
  LocalSteps local_steps(*config);
  if (!local_steps.exists()) return;
  const std::string neither =
      absl::StrCat("with neither, \"", config->algorithm().name(),
                   "\" averages after every step, where release 4f9cbba took ",
                   local_steps.earlier_default(), " local steps", kSeeUpgrade);
  if (!local_steps.is_set()) {
    if (config->mixing().has_every_steps() || config->mixing().qsr_alpha() != 0 ||
        config->train().has_sync_seconds()) {
      return;
    }
    notes->push_back(absl::StrCat(
        "mixing.every_steps is not given, nor the deprecated algorithm.config.local_steps; ",
        neither));
    return;
  }
  if (local_steps.value() < 1) return;  // Resolve reports it, under the name that the user wrote.
  // Larger values also meant "never".
  const auto steps = static_cast<int32_t>(
      std::min<int64_t>(local_steps.value(), std::numeric_limits<int32_t>::max()));
  Mixing* mixing = config->mutable_mixing();
  if (mixing->has_every_steps() && mixing->every_steps() != 1 && mixing->every_steps() != steps) {
    notes->push_back(absl::StrCat("algorithm.config.local_steps is ", steps,
                                  ": mixing.every_steps ", mixing->every_steps(), " is dropped",
                                  kSeeUpgrade));
  }
  notes->push_back(absl::StrCat(
      "algorithm.config.local_steps is deprecated and read as mixing.every_steps; ", neither));
  mixing->set_every_steps(steps);
  local_steps.ClearIn(config);
}

}  // namespace starling
