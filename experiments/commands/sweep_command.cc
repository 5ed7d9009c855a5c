// `starling sweep` runs an experiment many times, with some fields varied.
#include <signal.h>
#include <unistd.h>

#include <cstdio>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/config/nearest.h"
#include "core/config/text.h"
#include "core/events.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/part_loader.h"
#include "core/python/warm_up.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/launch/interrupt.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/options.h"
#include "experiments/recipes/recipes.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/record/run_directory.h"
#include "experiments/report/report.h"
#include "experiments/report/sweep_input.h"
#include "experiments/sweep/continuation.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/launcher.h"
#include "experiments/sweep/queue/fork_server.h"
#include "experiments/sweep/results.h"
#include "experiments/sweep/session.h"

namespace starling {
namespace {

struct SweepOptions {
  ConfigOptions config;
  CpuOption cpu;
  std::string sweep_dir, resume, launcher;
  int jobs = 0;
  bool retry_failed = false, fail_fast = false, dry_run = false, accept_build = false;

  void AddTo(Flags* flags) {
    config.AddTo(flags, "the file that defines the sweep");
    flags->Add("sweep_dir", &sweep_dir,
               "sweep directory; default: sweeps/<name>-<hash of the definition>, so a repeated "
               "command continues");
    flags->Add("jobs", &jobs, "concurrent runs; default: the launcher's, one per core for local");
    flags->Add("resume", &resume, "resume interrupted runs", "auto");
    flags->Add("retry_failed", &retry_failed, "rerun failed runs");
    flags->Add("fail_fast", &fail_fast, "stop at the first failure");
    flags->Add("dry_run", &dry_run, "print and check the runs; do not train");
    flags->Add("launcher", &launcher, "override the sweep's launcher: local, slurm, ...");
    flags->Add("accept_build", &accept_build, "continue a sweep that another build started");
    cpu.AddTo(flags);
  }
};

std::string Hash(const std::string& text) {
  Crc64 hash;
  hash.Add(text);
  return absl::StrFormat("%016x", hash.value());
}

// Returns a name that differs between builds. It is the commit. If there were changes besides the
// commit, or the commit is unknown, the name also has a checksum of the program.
absl::StatusOr<std::string> BuildName(const std::string& program) {
  if (!BuildCommit().empty() && !BuildIsDirty()) return BuildCommit();
  ASSIGN_OR_RETURN(const std::string bytes, ReadFile(program));
  return absl::StrCat(BuildCommit().empty() ? "unknown" : BuildCommit(), "+", Hash(bytes));
}

absl::StatusOr<SweepSource> LoadSource(const ConfigOptions& options,
                                       const BuiltInConfig& built_in) {
  if (options.config.empty()) {
    if (!built_in.is_sweep) {
      return absl::InvalidArgumentError(
          "--config=FILE is missing; `starling describe sweep` prints its fields");
    }
    return SweepSource{built_in.text, built_in.file, options.set};
  }
  const std::string path = UserPath(options.config);
  const auto text = ReadFile(path);
  if (text.ok()) return SweepSource{*text, path, options.set};
  std::vector<std::string> names;
  for (const Recipe& recipe : Recipes()) names.push_back(recipe.name);
  const std::string recipe = absl::IsNotFound(text.status()) ? Nearest(options.config, names) : "";
  if (recipe.empty()) return absl::InvalidArgumentError(text.status().message());
  return absl::InvalidArgumentError(
      absl::StrCat(text.status().message(), ". To vary the recipe \"", recipe,
                   "\", write a sweep's file with base_file: \"", recipe,
                   "\"; `starling describe sweep` prints its other fields"));
}

// Prints each note on recipes, replaced blocks and edited modules once.
// --dry_run shows all other notes.
void PrintUpgradeNotes(const PlacedSweep& placed, const Expansion& expansion) {
  std::set<std::string> notes(placed.notes.begin(), placed.notes.end());
  const auto add = [&](const std::vector<std::string>& some) {
    notes.insert(some.begin(), some.end());
  };
  add(placed.definition.upgrade_notes);
  for (const SweepCombination& combination : expansion.combinations) add(combination.upgrade_notes);
  for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
}

absl::StatusOr<std::unique_ptr<Launcher>> MakeLauncher(const Sweep& sweep,
                                                       const std::string& instead) {
  PluginRef launcher = sweep.launcher();
  if (!instead.empty() && instead != launcher.name()) {
    launcher.Clear();
    launcher.set_name(instead);
  }
  return Registry<Launcher>::Global().Create(launcher, {});
}

// Loads what runs will need, and keeps a copy of the process. Checking the runs comes later, since
// it executes the user's files, which may start threads or CUDA. Returns null if there is no copy.
std::unique_ptr<ForkServer> StartForkServer(const Sweep& sweep, const ForkServer::Main& main) {
  LoadPart("torch", /*may_build=*/false).IgnoreError();  // a run that needs it will say so
  if (absl::StrContains(PrintText(sweep), "python")) WarmUpPython();
  absl::StatusOr<std::unique_ptr<ForkServer>> server = ForkServer::Start(main);
  return server.ok() ? *std::move(server) : nullptr;
}

absl::Status Check(const SweepOptions& options) {
  if (options.jobs < 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("--jobs=", options.jobs, ": it must be at least 1"));
  }
  if (!options.resume.empty() && options.resume != "auto") {
    return absl::InvalidArgumentError(
        absl::StrCat("--resume=", options.resume,
                     ": a sweep resumes in its --sweep_dir; --resume stands alone"));
  }
  return absl::OkStatus();
}

// Returns the exit code, or nothing if the sweep was stopped.
absl::StatusOr<std::optional<int>> RunSweep(const SweepOptions& options, const Call& call,
                                            SessionOptions* session_options) {
  RETURN_IF_ERROR(Check(options));
  ASSIGN_OR_RETURN(const SweepSource source, LoadSource(options.config, call.built_in));
  ASSIGN_OR_RETURN(const PlacedSweep placed,
                   PlaceSweep(source, options.sweep_dir.empty() ? "" : UserPath(options.sweep_dir),
                              UserPath("sweeps")));
  const SweepDefinition& definition = placed.definition;
  const SweepDirectory& directory = placed.directory;
  const Sweep& sweep = definition.sweep;
  ASSIGN_OR_RETURN(const auto launcher, MakeLauncher(sweep, options.launcher));
  std::string build;
  if (!options.dry_run) {
    ASSIGN_OR_RETURN(build, BuildName(ProgramFile()));
    RETURN_IF_ERROR(directory.CheckMayBegin(sweep, build, options.accept_build));
  }
  if (!options.accept_build && !options.retry_failed) {
    definition.preflight->RecallRefusals(ReadFile(directory.RefusalsPath()).value_or(""));
  }
  const bool forks = launcher->forks_runs() && call.main && !options.dry_run;
  const std::unique_ptr<ForkServer> server = forks ? StartForkServer(sweep, call.main) : nullptr;
  session_options->forks = server.get();
  ASSIGN_OR_RETURN(Expansion first, ExpandSweep(definition));
  PrintUpgradeNotes(placed, first);
  if (options.dry_run) {
    std::printf("%s", ExpansionText(first).c_str());
    if (SearchExtensions(sweep) > 0) {
      std::printf("then, up to %d times, %d trials beyond each winner that is at an edge\n",
                  SearchExtensions(sweep), ExtensionTrials(sweep));
    }
    if (Tunes(sweep) && sweep.tune_seeds() > 1) {
      std::printf("then the best values of each with %d more seeds\n",
                  static_cast<int>(sweep.tune_seeds()) - 1);
    }
    if (Tunes(sweep)) {
      std::printf("then, with what is best by %s, %d seeds of each of %d combinations\n",
                  sweep.tune_metric().c_str(), static_cast<int>(sweep.seeds()),
                  static_cast<int>(TuningGroups(definition, first).size()));
    }
    return 0;
  }

  session_options->program = ProgramFile();
  session_options->cpu = options.cpu.level;
  session_options->jobs = options.jobs;
  session_options->resume = !options.resume.empty();
  session_options->retry_failed = options.retry_failed;
  session_options->fail_fast = options.fail_fast;
  RETURN_IF_ERROR(directory.Begin(sweep, build, options.accept_build, definition.origin));

  LiveView view(stderr, isatty(STDERR_FILENO) != 0);
  const size_t dropped = first.dropped.size();
  view.Line(absl::StrCat("sweep ", sweep.name(), ": ", first.runs.size(), " runs in ",
                         directory.path(),
                         dropped == 0 ? "" : absl::StrCat(", ", dropped, " combinations dropped")));
  SweepSession session(definition, std::move(first), directory, *session_options, &view);
  ASSIGN_OR_RETURN(const QueueEnd end, launcher->Launch(&session));
  view.Clear();
  RETURN_IF_ERROR(session.WriteResults());
  ASSIGN_OR_RETURN(const std::string search, session.SearchText());
  ASSIGN_OR_RETURN(const Expansion* final, session.Final());
  if (final != nullptr) {
    ASSIGN_OR_RETURN(const std::string notes, session.WriteNotes());
    std::fputs(notes.c_str(), stderr);
    const auto rows = ReadResults(directory, *final, sweep.metric());
    const Expansion shown = session.AsShown(*final);
    const std::string table =
        ResultsText(sweep, shown, ReadResults(directory, shown, sweep.metric()));
    std::printf("%s%s%s", search.c_str(), table.c_str(), LeftText(rows).c_str());
    ASSIGN_OR_RETURN(const ReportInput report, ReadSweep(directory.path()));
    RETURN_IF_ERROR(WriteReport(report, directory.path()));
  }
  std::printf("results: %s%s\n", directory.path().c_str(), final == nullptr ? "" : "/report.html");
  SendResultsEvent(directory.path());
  if (end == QueueEnd::kStopped) return std::nullopt;
  return end == QueueEnd::kFinished ? 0 : 1;
}

// Returns 0 only if every run has a result.
absl::StatusOr<int> RunUntilStopped(const SweepOptions& options, const Call& call) {
  RETURN_IF_ERROR(options.cpu.Fix(call.argv));
  SessionOptions session_options;
  int stopped_code = kResumableExitCode;
  // The watcher must exist before any library starts threads of its own. Its second Ctrl-C only
  // ends this process, because the runs end with it.
  InterruptWatcher watcher({[&](int signal) {
                              if (signal == SIGINT) stopped_code = kCtrlCExitCode;
                              std::fprintf(stderr,
                                           "\nstopping: runs finish their step and can resume "
                                           "later; Ctrl-C now stops at once\n");
                              session_options.stop = true;
                            },
                            [] {}, [&] { _exit(stopped_code); }, [] {}});
  ASSIGN_OR_RETURN(const std::optional<int> code, RunSweep(options, call, &session_options));
  return code.value_or(stopped_code);
}

const bool registered = RegisterVerb(
    {"sweep", "sweep [SWEEP_DIR] --config=FILE [--set PATH=VALUE]... [flags]",
     "run a config over a grid of settings and seeds", "the definition is --config=FILE"},
    RunUntilStopped);

}  // namespace
}  // namespace starling
