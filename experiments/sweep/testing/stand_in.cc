#include "experiments/sweep/testing/stand_in.h"

#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/sweep/expansion/definition.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/session.h"

namespace starling {
namespace {

using StandInFlags = std::map<std::string, std::string>;

absl::Status StandInForTrain(StandInFlags flags, const std::string& arguments) {
  const std::string run = flags["--run_dir"];
  RETURN_IF_ERROR(ReadFile(flags["--config"]).status());
  if (run.empty()) return absl::InvalidArgumentError("--run_dir is missing");
  std::ofstream(run + kCommandsSuffix, std::ios::app) << arguments << "\n";
  if (std::filesystem::exists(run + kFailsSuffix)) return absl::AbortedError("planted failure");
  std::error_code reported_below;
  std::filesystem::create_directory(run, reported_below);
  if (std::filesystem::exists(run + kWaitsSuffix)) {
    RETURN_IF_ERROR(WriteFileAtomically(run + "/STATUS", "running\n", Until::kVisible));
    alarm(600);  // A job of a cluster would outlive a test that has crashed.
    while (std::filesystem::exists(run + kWaitsSuffix)) absl::SleepFor(absl::Milliseconds(10));
  }
  RETURN_IF_ERROR(WriteFileAtomically(run + "/summary.json", "{}\n", Until::kVisible));
  return WriteFileAtomically(run + "/STATUS", "done\n", Until::kVisible);
}

absl::Status StandInForSweep(StandInFlags flags, const std::string& program) {
  ASSIGN_OR_RETURN(const std::string text, ReadFile(flags["--config"]));
  ASSIGN_OR_RETURN(const SweepDefinition definition, ParseSweep(text, flags["--config"], {}));
  ASSIGN_OR_RETURN(Expansion runs, ExpandSweep(definition));
  SessionOptions options;
  options.program = program;
  options.cpu = flags["--cpu"];
  options.resume = flags.count("--resume") > 0;
  options.retry_failed = flags.count("--retry_failed") > 0;
  options.fail_fast = flags.count("--fail_fast") > 0;
  // As on a machine with a core for every run.
  if (!absl::SimpleAtoi(flags["--jobs"], &options.jobs) || options.jobs < 1) {
    options.jobs = static_cast<int>(runs.runs.size());
  }
  LiveView view(stderr, /*live=*/false);
  SweepSession session(definition, std::move(runs), SweepDirectory(flags["--sweep_dir"]), options,
                       &view);
  const auto command = [&](const SweepRun& run, int) { return session.TrainCommand(run); };
  ASSIGN_OR_RETURN(const QueueEnd end, session.Run(options.jobs, command));
  return end == QueueEnd::kFinished ? absl::OkStatus() : absl::AbortedError("runs are left");
}

}  // namespace

std::optional<int> RunStandIn(char** argv) {
  const std::string verb = argv[1] == nullptr ? "" : argv[1];
  if (verb != "train" && verb != "sweep") return std::nullopt;
  StandInFlags flags;
  std::string arguments;
  for (char** word = argv + 1; *word != nullptr; ++word) {
    absl::StrAppend(&arguments, *word, "\t");
    std::pair<std::string, std::string> flag = absl::StrSplit(*word, absl::MaxSplits('=', 1));
    flags[flag.first] = std::move(flag.second);
  }
  const absl::Status status =
      verb == "train" ? StandInForTrain(flags, arguments) : StandInForSweep(flags, argv[0]);
  if (status.ok()) return 0;
  std::fprintf(stderr, "%s\n", std::string(status.message()).c_str());
  return 1;
}

}  // namespace starling
