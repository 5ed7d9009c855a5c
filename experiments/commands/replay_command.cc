// `starling replay` runs a recorded run again, or compares two recorded runs step by step.
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <system_error>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/cpu_level.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/launch/interrupt.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/options.h"
#include "experiments/launch/recorded_cpu.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/record/run_directory.h"
#include "experiments/replay/recorded_run.h"
#include "experiments/replay/replay_one.h"
#include "experiments/replay/replay_two.h"
#include "experiments/replay/replayer.h"
#include "experiments/replay/user_code.h"

namespace starling {
namespace {

struct ReplayFlags {
  WorkerOptions workers;
  std::vector<std::string> set;
  std::string run_dir;
  int64_t from_step = 0, until_step = INT64_MAX;
  double tolerance = 0.01;
  bool list_code = false;

  void AddTo(Flags* flags) {
    flags->Add("from_step", &from_step,
               "compare from this step on; a replay starts from the latest checkpoint up to it");
    flags->Add("until_step", &until_step, "replay and compare up to this step; default: all");
    flags->Add("set", &set, "override a config field; repeatable");
    flags->Add("run_dir", &run_dir, "directory of the replay; default: a temporary one");
    flags->Add("tolerance", &tolerance,
               "relative tolerance of metrics, if this CPU lacks the run's SIMD instruction set");
    flags->Add("list_code", &list_code,
               "name the Python and TorchScript of the run; execute nothing");
    workers.AddTo(flags);
  }
};

constexpr int kUnknown = 2;

// The directory into which replays write. It is the user's, or else a temporary one that is removed
// together with this object.
class Scratch {
 public:
  static absl::StatusOr<Scratch> Make(const std::string& run_dir) {
    if (!run_dir.empty()) return Scratch(UserPath(run_dir), "");
    std::error_code error;
    const auto base = std::filesystem::temp_directory_path(error);
    std::string path = (error ? "/tmp" : base.string()) + "/starling-replay-XXXXXX";
    if (mkdtemp(path.data()) == nullptr) return FileError(errno, "make", path);
    return Scratch(path + "/run", path);
  }

  Scratch(Scratch&& other) noexcept
      : directory_(std::move(other.directory_)), removed_(std::move(other.removed_)) {
    other.removed_.clear();
  }
  ~Scratch() { Remove(); }

  void Remove() {
    std::error_code error;
    if (!removed_.empty()) std::filesystem::remove_all(removed_, error);
  }
  const std::string& directory() const { return directory_; }

 private:
  Scratch(std::string directory, std::string removed)
      : directory_(std::move(directory)), removed_(std::move(removed)) {}

  std::string directory_, removed_;
};

absl::Status Check(const ReplayFlags& flags, size_t runs) {
  if (runs == 0) {
    return absl::InvalidArgumentError(
        "replay takes one run's directory, to run it again, or two, to compare them; 0 were given");
  }
  if (flags.from_step < 0 || flags.until_step <= flags.from_step) {
    return absl::InvalidArgumentError(
        absl::StrCat("--from_step is ", flags.from_step, " and --until_step ", flags.until_step,
                     "; there must be steps after the first and not after the second"));
  }
  RETURN_IF_ERROR(flags.workers.Check());
  if (!(flags.tolerance >= 0)) {
    return absl::InvalidArgumentError(
        absl::StrCat("--tolerance=", flags.tolerance, ": it must be at least 0"));
  }
  RETURN_IF_ERROR(Launch().status());
  if (runs == 2 && (flags.workers.StartsProcesses() || Launch()->size > 1)) {
    return absl::InvalidArgumentError(
        "two runs are compared in one process, whatever they were made by; leave mpirun out");
  }
  return absl::OkStatus();
}

// Has this process use the vector level that the run had. Returns why a replay cannot reproduce the
// run's bits on this machine. The text is empty if it can.
absl::StatusOr<std::string> FixLevelOf(const RecordedRun& run, char** argv) {
  KeepMklBranchOf(run.path);
  const bool fixable = !run.cpu.empty() && run.cpu != "baseline";
  if (fixable && CpuOption{run.cpu}.Fix(argv).ok()) return "";
  RETURN_IF_ERROR(CpuOption().Fix(argv));
  if (run.cpu == CpuLevel()) return "";
  return absl::StrCat(run.path, " was made at vector level ", run.cpu.empty() ? "unknown" : run.cpu,
                      ", which this processor does not offer; here it is ", CpuLevel());
}

void PrintNotes(const RecordedRun& run) {
  if (!IsLead()) return;
  if (run.commit != BuildCommit()) {
    std::fprintf(stderr, "note: %s was made by commit %s%s, this program is of %s\n",
                 run.path.c_str(), run.commit.empty() ? "unknown" : run.commit.c_str(),
                 run.dirty ? " with source.patch" : "",
                 BuildCommit().empty() ? "unknown" : BuildCommit().c_str());
  } else if (run.dirty || BuildIsDirty()) {
    const auto patch = ReadFile(run.File("source.patch"));
    if (!patch.ok() || *patch != BuildPatch()) {
      std::fprintf(stderr,
                   "note: uncommitted changes of %s (source.patch) are not this program's\n",
                   run.path.c_str());
    }
  }
  if (run.uses_kept_python) {
    std::fprintf(
        stderr,
        "note: the original Python files have changed or are gone, so the copies in %s are used\n",
        run.File("python").c_str());
  }
  if (run.status != "done") {
    std::fprintf(stderr, "note: the status of %s is %s\n", run.path.c_str(), run.status.c_str());
  }
}

// Returns 0 if everything is equal, and 1 if not.
absl::StatusOr<int> Replay(const ReplayFlags& flags, const Call& call) {
  RETURN_IF_ERROR(Check(flags, call.words.size()));
  ASSIGN_OR_RETURN(const RecordedRun run, ReadRecordedRun(UserPath(call.words[0])));
  std::optional<RecordedRun> other;
  if (call.words.size() == 2) {
    ASSIGN_OR_RETURN(other, ReadRecordedRun(UserPath(call.words[1])));
  }
  const auto name_code = [&](std::FILE* stream) {
    const auto notes = [&](const RecordedRun& one) {
      return UserCodeNotes(one, ConfigOptionsOf(one, flags.set, flags.workers));
    };
    std::fputs((notes(run) + (other ? notes(*other) : "")).c_str(), stream);
  };
  if (flags.list_code) {
    name_code(stdout);
    return 0;
  }
  ASSIGN_OR_RETURN(const std::string obstacle, FixLevelOf(run, call.argv));
  // Every process says it, because none waits for the lead before it imports.
  name_code(stderr);
  if (flags.workers.StartsProcesses()) {
    ASSIGN_OR_RETURN(const ProcessStart start, flags.workers.StartOf(call.command_line));
    ConfigOptions config = ConfigOptionsOf(run, flags.set, flags.workers);
    config.set.push_back(start.world_setting);
    ASSIGN_OR_RETURN(const Jobs jobs, PlanJobs(config, ConfigOf(run)));
    RETURN_IF_ERROR(CheckData(run, jobs));
    return RunProcesses(start.command);
  }
  ASSIGN_OR_RETURN(Scratch scratch, Scratch::Make(flags.run_dir));
  // When a replay is stopped, none of its files are worth keeping.
  const auto stop = [&] {
    scratch.Remove();
    _exit(kCtrlCExitCode);
  };
  const InterruptWatcher watcher({[&](int) { stop(); }, [] {}, stop, [] {}});
  PrintNotes(run);
  if (other) PrintNotes(*other);
  ReplayOptions options;
  options.directory = scratch.directory();
  options.from_step = flags.from_step;
  options.until_step = flags.until_step;
  options.set = flags.set;
  options.workers = flags.workers;
  options.command_line = call.command_line;
  const auto equal = other ? ReplayTwo(run, *other, options, obstacle)
                           : ReplayOne(run, options, {obstacle, flags.tolerance});
  RETURN_IF_ERROR(equal.status());
  return *equal ? 0 : 1;
}

// Replays as the user asks, which needs only the run's directory and its data. The replay uses the
// vector level that the run had. If this processor does not offer it, the run's metrics are
// compared within --tolerance. Every error that leaves open whether runs are equal has the same
// exit code.
absl::StatusOr<int> ReplayOrSayWhyNot(const ReplayFlags& flags, const Call& call) {
  const absl::StatusOr<int> code = Replay(flags, call);
  if (code.ok()) return *code;
  Complain(code.status());
  return kUnknown;
}

const bool registered =
    RegisterVerb({"replay", "replay RUN [OTHER] [--from_step=N] [--until_step=N] [flags]",
                  "reproduce a recorded run, or find where two runs diverge",
                  "it runs one run again, or compares two", 2},
                 ReplayOrSayWhyNot);

}  // namespace
}  // namespace starling
