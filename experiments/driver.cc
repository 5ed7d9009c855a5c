#include "experiments/driver.h"

#include <algorithm>
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/config/nearest.h"
#include "core/events.h"
#include "core/installed.h"
#include "core/memory/exhaustion.h"
#include "core/version.h"
#include "experiments/commands/commands.h"
#include "experiments/launch/launch.h"
#include "experiments/record/origin/build_stamp.h"

namespace starling {
namespace {

struct VerbGroup {
  std::string title;
  std::vector<std::string> verbs;
};

// Returns all verbs that exist, in the order in which a newcomer needs them. A program may have
// been built without some of them.
std::vector<VerbGroup> VerbGroups() {
  return {{"Train from a config", {"train", "sweep", "verify", "fetch"}},
          {"Use the results", {"report", "export", "replay"}},
          {"Train across sites", {"sites", "status", "store"}},
          {"Predict speed", {"predict", "advise", "calibrate", "compare", "fit"}},
          {"Look up and check", {"list", "describe", "check", "doctor"}}};
}

// The installed command runs these itself (python/starling/_cli/_launcher.py).
constexpr std::pair<const char*, const char*> kInstalledVerbs[] = {
    {"run", "run a DDP or HSDP script, unedited, with quantized gradients"},
    {"examples", "copy the scripts and configs of the manual into a folder"},
    {"build", "compile optional parts beforehand"}};

int Usage(FILE* out) {
  const auto row = [](const std::string& name, const std::string& summary) {
    return absl::StrFormat("  %-10s %s\n", name, summary);
  };
  std::fprintf(out, "usage: starling COMMAND [flags]\n");
  for (const VerbGroup& group : VerbGroups()) {
    std::string rows;
    for (const std::string& name : group.verbs) {
      const auto found = LinkedCommands().find(name);
      if (found != LinkedCommands().end()) rows += row(name, found->second.verb.summary);
    }
    if (!rows.empty()) std::fprintf(out, "\n%s:\n%s", group.title.c_str(), rows.c_str());
  }
  if (IsInstalled()) {
    std::fprintf(out, "\nUse with your own scripts:\n");
    for (const auto& [name, summary] : kInstalledVerbs) std::fputs(row(name, summary).c_str(), out);
  }
  std::fprintf(out,
               "\n`starling help COMMAND` prints its flags, and `starling --version` the build.\n"
               "Start with: starling train --config=quickstart_synthetic\n");
  return out == stdout ? 0 : 2;
}

// Scripts take the second word for the commit, so the version comes last.
int Version() {
  std::printf("starling %s%s version %s\n",
              BuildCommit().empty() ? "unknown" : BuildCommit().c_str(),
              BuildIsDirty() ? " (dirty)" : "", kStarlingVersion);
  return 0;
}

absl::Status UnknownVerb(const std::string& name) {
  std::vector<std::string> verbs;
  for (const VerbGroup& group : VerbGroups()) {
    verbs.insert(verbs.end(), group.verbs.begin(), group.verbs.end());
  }
  if (std::find(verbs.begin(), verbs.end(), name) != verbs.end()) {
    return absl::InvalidArgumentError(
        absl::StrCat("this program was built without the command \"", name,
                     "\"; //experiments:starling has all, and `verbs` of a starling_experiment "
                     "says which it has"));
  }
  for (const auto& [installed, summary] : kInstalledVerbs) {
    verbs.emplace_back(installed);
    if (name != installed) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "only an installation by pip has the command \"", name,
        "\"; a clone has the examples in docs/, builds with ./bazelw, and runs scripts with "
        "`python -m starling run`"));
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "no command \"", name, "\"", DidYouMean(name, verbs), " `starling help` lists them"));
}

}  // namespace

int RunDriver(char** argv, const BuiltInConfig& built_in) {
  ExitCleanlyWhenOutOfMemory();
  Call call{{}, {}, built_in, argv};
  call.main = [built_in](char** other) { return RunDriver(other, built_in); };
  for (char** word = argv; *word != nullptr; ++word) call.command_line.emplace_back(*word);
  std::vector<std::string> args(call.command_line.begin() + 1, call.command_line.end());
  std::string name = args.empty() ? "" : args[0];
  if (name == "--version" || name == "version") return Version();
  if (!name.empty() && !absl::StartsWith(name, "-")) {
    args.erase(args.begin());
  } else if (!built_in.text.empty()) {
    name = built_in.is_sweep ? "sweep" : "train";
  } else {
    return Usage(name == "--help" || name == "-h" ? stdout : stderr);
  }
  OpenEvents(/*may_be_worker=*/name == "train");
  if (name == "help") {
    name = args.empty() ? "help" : args[0];
    if (name == "help" || name == "version" || absl::StartsWith(name, "-")) return Usage(stdout);
    if (LinkedCommands().count(name) == 0) {
      Complain(UnknownVerb(name));
      return Usage(stdout);  // Any word after `help` gives exit code 0.
    }
    args = {"--help"};
  }
  const auto found = LinkedCommands().find(name);
  if (found == LinkedCommands().end()) return Complain(UnknownVerb(name));
  const absl::StatusOr<int> code = found->second.run(args, std::move(call));
  return code.ok() ? *code : Complain(ExplainOutOfMemory(code.status()));
}

}  // namespace starling
