#include "experiments/plan/migration/format.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <initializer_list>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/config/text_tree.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

absl::StatusOr<int> ParseVersion(absl::string_view text, absl::string_view file) {
  int64_t version = 0;
  if (!absl::SimpleAtoi(text, &version) || version < 1) {
    return absl::DataLossError(absl::StrCat(file, " is damaged: its format version is ",
                                            text.empty() ? "empty" : text,
                                            ", which is no positive integer"));
  }
  if (version <= kFormatVersion) return static_cast<int>(version);
  return absl::FailedPreconditionError(
      absl::StrCat(file, " has format version ", version, " and this Starling reads up to ",
                   kFormatVersion, ", so it needs a newer Starling"));
}

// Returns the first format that `json` records, or else its own, which may be absent too.
absl::StatusOr<std::optional<int>> RecordedFirstFormat(const Json& json, absl::string_view file) {
  std::optional<int> format;
  for (const char* key : {kFormatKey, kFirstFormatKey}) {
    if (!json.contains(key)) continue;
    ASSIGN_OR_RETURN(format, ParseVersion(JsonText(json.at(key)), file));
  }
  return format;
}

absl::StatusOr<std::optional<int>> FirstFormatOfOneRun(const fs::path& directory) {
  const std::string file = (directory / "manifest.json").string();
  const Json manifest = ReadJsonObject(file);
  if (!manifest.contains("starling")) return std::nullopt;
  ASSIGN_OR_RETURN(const std::optional<int> recorded, RecordedFirstFormat(manifest, file));
  ASSIGN_OR_RETURN(const int format, FormatOfManifest(manifest, file));
  return recorded.value_or(format);
}

const TextValue* Find(const TextValue& block, absl::string_view name) {
  for (const TextField& field : block.fields) {
    if (field.name == name && !field.values.empty()) return &field.values[0];
  }
  return nullptr;
}

bool HasAll(const TextValue& root, std::initializer_list<absl::string_view> paths) {
  return std::all_of(paths.begin(), paths.end(), [&](absl::string_view path) {
    const TextValue* value = &root;
    for (const absl::string_view name : absl::StrSplit(path, '.')) {
      value = value == nullptr ? nullptr : Find(*value, name);
    }
    return value != nullptr;
  });
}

// A release wrote every default into what it stored, which nobody does by hand.
std::optional<int> FormatByDefaults(absl::string_view text) {
  TextValue root;
  TextProblem problem;
  if (!ParseTextTree(text, &root, &problem)) return std::nullopt;
  if (HasAll(root, {"workers_per_node", "mixing.timeout_seconds", "train.validation_bleu",
                    "train.deterministic", "checkpoint.keep"})) {
    if (HasAll(root, {"mixing.allow_divergence", "train.tf32"})) return 2;
    if (HasAll(root, {"compression.per"})) return 1;
  }
  if (HasAll(root, {"base", "combine", "samples", "drop_illegal", "tune_metric", "larger_is_better",
                    "early_stopping.reduction", "launcher.config"})) {
    return HasAll(root, {"tune_seeds"}) ? 2 : 1;
  }
  return std::nullopt;
}

}  // namespace

Json ReadJsonObject(const std::string& file) {
  try {
    const Json json = ParseJson(ReadFile(file).value_or("null"));
    return json.is_object() ? json : Json();
  } catch (const Json::exception&) {
    return {};
  }
}

absl::StatusOr<int> FormatOfManifest(const Json& manifest, absl::string_view file) {
  if (manifest.contains(kFormatKey)) return ParseVersion(JsonText(manifest.at(kFormatKey)), file);
  return manifest.contains("changes") ? 2 : 1;
}

void CompleteCheckpointManifest(Json* manifest) {
  if (!manifest->contains("changes")) (*manifest)["changes"] = Json::array();
}

bool HasWeightsOfOtherStages(int format) { return format < 3; }

std::vector<std::string> StateAddedAfter(int format) {
  if (format >= 7) return {};
  // Revision 1 of overlapped_diloco had none of these.
  return {"algorithm/decay_scale", "algorithm/rate_halvings", "algorithm/recent_rejections",
          "algorithm/stability"};
}

absl::StatusOr<std::optional<int>> FirstFormatOfRun(const std::string& directory) {
  ASSIGN_OR_RETURN(std::optional<int> first, FirstFormatOfOneRun(directory));
  std::error_code error;
  if (first || !fs::exists(fs::path(directory) / "STATUS", error)) return first;
  for (fs::directory_iterator arm(directory, error), end; !error && arm != end;
       arm.increment(error)) {
    ASSIGN_OR_RETURN(const std::optional<int> format, FirstFormatOfOneRun(arm->path()));
    if (format) first = std::min(*format, first.value_or(*format));
  }
  return first;
}

absl::StatusOr<std::optional<int>> FirstFormatOfSweep(const std::string& directory) {
  const std::string description = absl::StrCat(directory, "/sweep.json");
  ASSIGN_OR_RETURN(const std::optional<int> recorded,
                   RecordedFirstFormat(ReadJsonObject(description), description));
  const std::string definition = absl::StrCat(directory, "/sweep.textproto");
  const auto text = ReadFile(definition);
  if (!text.ok()) return recorded;
  ASSIGN_OR_RETURN(const int format, FormatOfText(*text, definition));
  return recorded.value_or(format);
}

std::string WithFormat(absl::string_view text, int format) {
  return absl::StrCat("# ", kFormatKey, ": ", format, "\n", text);
}

absl::StatusOr<int> FormatOfText(absl::string_view text, const std::string& file) {
  absl::string_view head = text;
  absl::ConsumePrefix(&head, "\xEF\xBB\xBF");  // Editors on Windows add a byte order mark.
  for (absl::string_view line : absl::StrSplit(head, absl::ByAnyChar("\r\n"))) {
    line = absl::StripAsciiWhitespace(line);
    if (!absl::ConsumePrefix(&line, "#")) continue;
    line = absl::StripLeadingAsciiWhitespace(line);
    if (absl::ConsumePrefix(&line, absl::StrCat(kFormatKey, ":"))) {
      return ParseVersion(absl::StripLeadingAsciiWhitespace(line), file);
    }
  }
  if (const std::optional<int> format = FormatByDefaults(text)) return *format;
  // The config of a run with arms was stored without its defaults, so only its arms can tell.
  const fs::path path(file);
  if (path.filename() != "config.textproto") return kFormatVersion;
  ASSIGN_OR_RETURN(const std::optional<int> format,
                   FirstFormatOfRun(path.has_parent_path() ? path.parent_path().string() : "."));
  return format.value_or(kFormatVersion);
}

}  // namespace starling
