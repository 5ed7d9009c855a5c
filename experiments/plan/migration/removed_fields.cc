#include "experiments/plan/migration/removed_fields.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/config/text.h"
#include "core/plugin_table.h"
#include "experiments/plan/migration/format_version.h"
#include "google/protobuf/descriptor.h"

namespace starling {
namespace {

struct RemovedField {
  int format;                // the first one without the field
  absl::string_view config;  // the message, without its package
  absl::string_view name;
};

// Its value becomes mixing.every_steps. The values of other fields are dropped.
constexpr absl::string_view kLocalStepsField = "local_steps";

constexpr RemovedField kRemovedFromAlgorithms[] = {
    {7, "LocalSgdConfig", kLocalStepsField},
    {7, "OverlappedDilocoConfig", "revision"},
    {7, "SlowMoConfig", kLocalStepsField},
};

// A user's algorithm may have a field of the same name, which is its own.
bool AlgorithmHasLost(int format, const std::string& algorithm, absl::string_view name) {
  const PluginInfo* info = PluginTable::Global().Find("algorithm", algorithm);
  if (info == nullptr) return false;
  const absl::string_view config = info->default_config->GetDescriptor()->name();
  return absl::c_any_of(kRemovedFromAlgorithms, [&](const RemovedField& removed) {
    return removed.format > format && removed.config == config && removed.name == name;
  });
}

// Returns null if `block` is null or lacks the field.
TextValue* TreeChild(TextValue* block, absl::string_view name) {
  if (block == nullptr) return nullptr;
  for (TextField& field : block->fields) {
    if (field.name == name && !field.values.empty()) return &field.values[0];
  }
  return nullptr;
}

template <typename Predicate>
void EraseTreeFields(TextValue* block, Predicate is_erased) {
  std::vector<TextField>& fields = block->fields;
  const auto matches = [&](const TextField& field) { return is_erased(field.name); };
  fields.erase(std::remove_if(fields.begin(), fields.end(), matches), fields.end());
}

// Without a scalar the value is an empty block.
void PrependTreeField(TextValue* block, const std::string& name, const std::string& scalar = "") {
  TextField& field = *block->fields.emplace(block->fields.begin());
  field.name = name;
  TextValue& value = field.values.emplace_back();
  value.is_block = scalar.empty();
  value.scalar = scalar;
}

std::string TreeAsText(const TextValue& value) {
  if (!value.is_block) return value.scalar;
  std::string text = "{";
  for (const TextField& field : value.fields) {
    std::vector<std::string> values(field.values.size());
    absl::c_transform(field.values, values.begin(), TreeAsText);
    const std::string joined = absl::StrJoin(values, ", ");
    absl::StrAppend(&text, " ", field.is_type ? "[" + field.name + "]" : field.name, ": ",
                    field.is_list ? "[" + joined + "]" : joined);
  }
  return text + " }";
}

std::string WithoutQuoteMarks(absl::string_view scalar) {
  return absl::StrReplaceAll(scalar, {{"\"", ""}, {"'", ""}});
}

std::string PluginNameInTree(TextValue* plugin) {
  const TextValue* name = TreeChild(plugin, "name");
  return name == nullptr ? "" : WithoutQuoteMarks(name->scalar);
}

// Returns the path and the value.
std::pair<absl::string_view, absl::string_view> SidesOfAssignment(absl::string_view assignment) {
  const std::pair<absl::string_view, absl::string_view> sides =
      absl::StrSplit(assignment, absl::MaxSplits('=', 1));
  return {absl::StripAsciiWhitespace(sides.first), absl::StripAsciiWhitespace(sides.second)};
}

// local_steps had 64 bits, and all values beyond those of mixing.every_steps meant "never".
std::string AsEverySteps(const std::string& local_steps) {
  constexpr int32_t kNever = std::numeric_limits<int32_t>::max();
  double steps = 0;
  const bool is_beyond = absl::SimpleAtod(local_steps, &steps) && steps > kNever;
  return is_beyond ? absl::StrCat(kNever) : local_steps;
}

// The next two erase the removed fields, and return the value of local_steps or "".
std::string StripAlgorithmConfig(int format, const std::string& algorithm, TextValue* config) {
  if (config == nullptr || config->fields.empty()) return "";
  TextField& first = config->fields[0];
  if (first.is_type && !first.values.empty()) config = &first.values[0];
  const auto is_lost = [&](absl::string_view name) {
    return AlgorithmHasLost(format, algorithm, name);
  };
  const TextValue* steps = TreeChild(config, kLocalStepsField);
  std::string local_steps = steps != nullptr && is_lost(kLocalStepsField) ? steps->scalar : "";
  EraseTreeFields(config, is_lost);
  return local_steps;
}

std::string StripExperiment(int format, TextValue* experiment) {
  // It never had an effect.
  EraseTreeFields(experiment, [](absl::string_view name) { return name == "compression"; });
  TextValue* algorithm = TreeChild(experiment, "algorithm");
  return StripAlgorithmConfig(format, PluginNameInTree(algorithm), TreeChild(algorithm, "config"));
}

std::vector<TextValue*> ArmsInTree(TextValue* root) {
  std::vector<TextValue*> arms;
  for (TextField& field : root->fields) {
    if (field.name != "arm") continue;
    for (TextValue& arm : field.values) arms.push_back(&arm);
  }
  return arms;
}

void RenameLabelsOfArms(TextValue* root) {
  for (TextValue* arm : ArmsInTree(root)) {
    if (TreeChild(arm, "label") == nullptr) continue;
    EraseTreeFields(arm, [](absl::string_view name) { return name == "name"; });
    for (TextField& field : arm->fields) {
      if (field.name == "label") field.name = "name";
    }
  }
}

bool ReplacesAlgorithm(absl::string_view path) {
  return path == "algorithm" || path == "algorithm.name" || path == "algorithm.config";
}

// Whether an arm's `set` or an axis's `path` anywhere in `block` replaces the algorithm.
bool VariesAlgorithm(const TextValue& block) {
  for (const TextField& field : block.fields) {
    for (const TextValue& value : field.values) {
      if (VariesAlgorithm(value)) return true;
      if (field.name != "set" && field.name != "path") continue;
      const std::string assignment = WithoutQuoteMarks(value.scalar);
      if (ReplacesAlgorithm(SidesOfAssignment(assignment).first)) return true;
    }
  }
  return false;
}

// Another algorithm would inherit mixing.every_steps, but did not inherit local_steps. So each arm
// assigns that first, and RewriteAssignments finds out where it lasts.
void HandLocalStepsToArms(const std::string& local_steps, TextValue* root) {
  if (ArmsInTree(root).empty()) {
    PrependTreeField(root, "arm");
    PrependTreeField(TreeChild(root, "arm"), "name", "'base'");
  }
  for (TextValue* arm : ArmsInTree(root)) {
    PrependTreeField(arm, "set", absl::StrCat("'algorithm.config.local_steps=", local_steps, "'"));
  }
}

}  // namespace

void RewriteRemovedFields(int format, TextValue* root) {
  if (format == kFormatVersion) return;
  TextValue* base = TreeChild(root, "base");
  TextValue* experiment = base == nullptr ? root : base;
  RenameLabelsOfArms(root);
  const std::string local_steps = StripExperiment(format, experiment);
  if (local_steps.empty()) return;
  if (VariesAlgorithm(*root)) {
    HandLocalStepsToArms(local_steps, root);
    return;
  }
  if (TreeChild(experiment, "mixing") == nullptr) PrependTreeField(experiment, "mixing");
  TextValue* mixing = TreeChild(experiment, "mixing");
  EraseTreeFields(mixing, [](absl::string_view name) { return name == "every_steps"; });
  PrependTreeField(mixing, "every_steps", AsEverySteps(local_steps));
}

absl::Status ParseInFormat(int format, absl::string_view text, absl::string_view file,
                           google::protobuf::Message* message, TextLocations* locations) {
  const auto rewrite = [&](TextValue* root) { RewriteRemovedFields(format, root); };
  return ParseEditedText(text, file, rewrite, message, locations);
}

absl::Status ParseWithoutRemovedFields(absl::string_view text, absl::string_view file,
                                       Experiment* config) {
  const auto strip = [](TextValue* root) { StripExperiment(/*format=*/1, root); };
  return ParseEditedText(text, file, strip, config, /*locations=*/nullptr);
}

std::vector<std::string> RewriteAssignments(int format, const Experiment& base,
                                            const std::vector<std::string>& assignments) {
  if (format == kFormatVersion) return assignments;
  std::string algorithm = base.algorithm().name();
  std::string local_steps;
  std::vector<std::string> rewritten;
  for (const std::string& assignment : assignments) {
    const auto [path, value] = SidesOfAssignment(assignment);
    if (path == "compression" || absl::StartsWith(path, "compression.")) continue;
    absl::string_view name = path;
    if (absl::ConsumePrefix(&name, "algorithm.config.") &&
        AlgorithmHasLost(format, algorithm, name)) {
      if (name == kLocalStepsField) local_steps = std::string(value);
      continue;
    }
    rewritten.push_back(assignment);
    if (path == "mixing.every_steps") local_steps.clear();
    if (!ReplacesAlgorithm(path)) continue;
    if (!absl::StartsWith(value, "{")) {  // Another name keeps the fields that both configs have.
      algorithm = WithoutQuoteMarks(value);
      if (!AlgorithmHasLost(format, algorithm, kLocalStepsField)) local_steps.clear();
      continue;
    }
    TextField parsed;
    TextProblem problem;
    if (!ParseTextValue(value, &parsed, &problem)) continue;  // SetField reports it.
    TextValue* block = &parsed.values[0];
    const std::string whole = TreeAsText(*block);
    if (path == "algorithm") algorithm = PluginNameInTree(block);
    TextValue* config = path == "algorithm" ? TreeChild(block, "config") : block;
    local_steps = StripAlgorithmConfig(format, algorithm, config);
    const std::string stripped = TreeAsText(*block);
    if (stripped != whole) rewritten.back() = absl::StrCat(path, "=", stripped);
  }
  if (!local_steps.empty()) rewritten.push_back("mixing.every_steps=" + AsEverySteps(local_steps));
  return rewritten;
}

absl::string_view SuccessorOfPath(absl::string_view path) {
  return path == "algorithm.config.local_steps" ? "mixing.every_steps" : "";
}

bool IsRemovedFromAnAlgorithm(absl::string_view name) {
  return absl::c_any_of(kRemovedFromAlgorithms,
                        [&](const RemovedField& removed) { return removed.name == name; });
}

}  // namespace starling
