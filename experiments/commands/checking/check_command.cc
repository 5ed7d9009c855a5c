// `starling check` holds an algorithm, a topology or a compressor to its kind's conformance suite.
#include <algorithm>
#include <cstdio>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "comm/compressor.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/python/part_names.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/commands/checking/suites.h"
#include "experiments/commands/commands.h"
#include "experiments/record/record_files.h"
#include "google/protobuf/text_format.h"
#include "optim/algorithm.h"
#include "topology/topology.h"

namespace starling {
namespace {

constexpr char kUsage[] = "check FILE.py EXPRESSION | KIND NAME [flags]";

struct CheckOptions {
  std::vector<std::string> set;
  bool unbiased = false;
  std::string outcomes;

  void AddTo(Flags* flags) {
    flags->Add("set", &set, "set a field of the plug-in's config; repeatable");
    flags->Add("unbiased", &unbiased,
               "test that a compressor is unbiased, instead of that its error is at most the "
               "length of its input");
    flags->Add("outcomes", &outcomes, "also write the outcome of each test to this JSON file");
  }
};

absl::StatusOr<CheckedPlugin> Configured(const std::string& kind, const std::string& name,
                                         const std::vector<std::string>& assignments) {
  ASSIGN_OR_RETURN(const PluginInfo* info, PluginTable::Global().Get(kind, name));
  CheckedPlugin plugin;
  plugin.kind = kind;
  plugin.ref.set_name(info->facts.name);
  ASSIGN_OR_RETURN(const auto config, UnpackedConfig(*info, plugin.ref));
  for (const std::string& assignment : assignments) {
    std::vector<std::string> notes;
    RETURN_IF_ERROR(WithContext(SetField(config.get(), assignment, &notes), "--set"));
  }
  plugin.ref.mutable_config()->PackFrom(*config);
  RETURN_IF_ERROR(ResolvedConfig(*info, plugin.ref).status());
  google::protobuf::TextFormat::PrintToString(*config, &plugin.config);
  return plugin;
}

// Returns why the suite could not even begin. It finds out itself which worlds a topology serves.
absl::Status TryToMake(const CheckedPlugin& plugin) {
  if (plugin.kind == Algorithm::kKind) {
    return Registry<Algorithm>::Global().Create(plugin.ref, {}).status();
  }
  if (plugin.kind == Compressor::kKind) {
    return Registry<Compressor>::Global().Create(plugin.ref, {}).status();
  }
  return absl::OkStatus();
}

absl::Status NoSuiteForPartitions() {
  return absl::InvalidArgumentError(
      "check has no suite for partitions, whose results depend on the data; to check and see one, "
      "run `starling describe partition python --set file=mine.py --set 'make=Mine()' "
      "--dataset=NAME --workers=N`");
}

absl::StatusOr<CheckedPlugin> PluginOf(const std::vector<std::string>& words,
                                       std::vector<std::string> assignments) {
  const std::vector<std::string> kinds = {Algorithm::kKind, Topology::kKind, Compressor::kKind};
  const bool names_kind = !words.empty() && std::count(kinds.begin(), kinds.end(), words[0]) > 0;
  if (!words.empty() && words[0] == "partition") return NoSuiteForPartitions();
  if (words.size() != 2 || !(names_kind || words[0].empty() || absl::EndsWith(words[0], ".py"))) {
    return absl::InvalidArgumentError(
        absl::StrCat("usage: starling ", kUsage,
                     ", as in check mine.py 'Mine(beta=0.9)' or check topology ring; the kinds "
                     "are algorithm, topology and compressor"));
  }
  if (names_kind) return Configured(words[0], words[1], assignments);
  assignments.insert(assignments.begin(), {absl::StrCat("file=\"", absl::CEscape(words[0]), "\""),
                                           absl::StrCat("make=\"", absl::CEscape(words[1]), "\"")});
  ASSIGN_OR_RETURN(const CheckedPlugin guess,
                   Configured(Algorithm::kKind, kPythonPart, assignments));
  const absl::Status made = TryToMake(guess);
  if (const auto kind = made.GetPayload(kPartKindPayload)) {
    if (*kind == "partition") return NoSuiteForPartitions();
    return Configured(std::string(*kind), kPythonPart, assignments);
  }
  RETURN_IF_ERROR(made);
  return guess;
}

void Print(const TestVerdict& verdict) {
  constexpr size_t kMostLines = 8, kLongestLine = 400;  // GoogleTest prints whole vectors.
  std::printf("%-8s %s\n", std::string(verdict.outcome).c_str(), verdict.test.c_str());
  const std::vector<std::string> lines = absl::StrSplit(verdict.reason, '\n', absl::SkipEmpty());
  for (size_t i = 0; i < std::min(lines.size(), kMostLines); ++i) {
    std::printf("           %s\n", lines[i].substr(0, kLongestLine).c_str());
  }
  std::fflush(stdout);
}

// The exit code is 1 if a test fails.
absl::StatusOr<int> Check(const CheckOptions& options, const Call& call) {
  RETURN_IF_ERROR(CheckMayReplace("--outcomes", options.outcomes, call.words));
  ASSIGN_OR_RETURN(CheckedPlugin plugin, PluginOf(call.words, options.set));
  RETURN_IF_ERROR(TryToMake(plugin));
  if (options.unbiased && plugin.kind != Compressor::kKind) {
    return absl::InvalidArgumentError("--unbiased is for compressors");
  }
  if (plugin.kind == Algorithm::kKind) {
    RETURN_IF_ERROR(WithContext(PluginTable::Global().Get("backend", "threads").status(),
                                "the suite of algorithms runs on threads"));
  }
  plugin.unbiased = options.unbiased;
  std::printf("%s %s\n", plugin.kind.c_str(), ShownName(plugin.ref).c_str());
  Json outcomes = Json::object();
  std::map<absl::string_view, int> counts;
  RunSuite(plugin, [&](const TestVerdict& verdict) {
    Print(verdict);
    outcomes[verdict.test] = std::string(verdict.outcome);
    ++counts[verdict.outcome];
  });
  std::printf("%d passed, %d skipped, %d failed\n", counts[TestVerdict::kOk],
              counts[TestVerdict::kSkipped], counts[TestVerdict::kFailed]);
  if (!options.outcomes.empty()) {
    RETURN_IF_ERROR(WriteFileAtomically(UserPath(options.outcomes), JsonText(outcomes) + "\n"));
  }
  return counts[TestVerdict::kFailed] > 0 ? 1 : 0;
}

const bool registered = RegisterVerb(
    {"check", kUsage, "run the conformance suite on an algorithm, topology or compressor",
     "quote the expression, as in 'Mine(a=1, b=2)'", 2},
    Check);

}  // namespace
}  // namespace starling
