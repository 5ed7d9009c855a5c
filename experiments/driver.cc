#include "experiments/driver.h"

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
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

// Returns all verbs that exist, in the order in which a newcomer needs them. A program may have
// been built without some of them.
const std::vector<std::string>& Verbs() {
  static const auto* const verbs =
      new std::vector<std::string>{"train",     "fetch",   "sweep", "verify", "predict",  "advise",
                                   "calibrate", "compare", "fit",   "report", "export",   "replay",
                                   "sites",     "store",   "check", "list",   "describe", "doctor"};
  return *verbs;
}

int Usage(FILE* out) {
  std::fprintf(out, "usage: starling COMMAND [flags]\n\n");
  for (const std::string& name : Verbs()) {
    const auto found = LinkedCommands().find(name);
    if (found == LinkedCommands().end()) continue;
    std::fprintf(out, "  %-10s %s\n", name.c_str(), found->second.verb.summary.c_str());
  }
  // The installed command has this verb itself.
  if (IsInstalled()) std::fprintf(out, "  %-10s compile optional parts beforehand\n", "build");
  std::fprintf(out,
               "\n`starling COMMAND --help` prints its flags; `starling --version` the build.\n"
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
  const std::vector<std::string>& verbs = Verbs();
  if (std::find(verbs.begin(), verbs.end(), name) != verbs.end()) {
    return absl::InvalidArgumentError(
        absl::StrCat("this program was built without the command \"", name,
                     "\"; //experiments:starling has all, and `verbs` of a starling_experiment "
                     "says which it has"));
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
  if (name == "help") return Usage(stdout);
  const auto found = LinkedCommands().find(name);
  if (found == LinkedCommands().end()) return Complain(UnknownVerb(name));
  const absl::StatusOr<int> code = found->second.run(args, std::move(call));
  return code.ok() ? *code : Complain(ExplainOutOfMemory(code.status()));
}

}  // namespace starling
