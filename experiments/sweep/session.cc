#include "experiments/sweep/session.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/clock.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/sweep/results.h"

namespace starling {
namespace {

// So many values of each combination run with all seeds of tuning.
constexpr size_t kFinalists = 2;

}  // namespace

std::vector<std::string> SweepSession::TrainCommand(const SweepRun& run) const {
  return {options_.program,
          "train",
          absl::StrCat("--config=", directory_.ConfigPath(run.config_name())),
          absl::StrCat("--run_dir=", directory_.RunPath(run.id)),
          "--resume",
          absl::StrCat("--cpu=", options_.cpu)};
}

bool SweepSession::IsOver(const Expansion& stage) const {
  return std::all_of(stage.runs.begin(), stage.runs.end(), [&](const SweepRun& run) {
    const RunState state = directory_.StateOf(run.id);
    return IsFinished(state) || state == RunState::kFailed;
  });
}

absl::StatusOr<const Expansion*> SweepSession::Tuning() {
  if (sweep().tune_seeds() == 1 || !IsOver(first_)) return &first_;
  ASSIGN_OR_RETURN(const std::vector<int> chosen,
                   ChooseTuned(definition_, directory_, first_, kFinalists));
  if (!finalists_.stage || chosen != finalists_.chosen) {
    ASSIGN_OR_RETURN(finalists_.stage, ExpandFinalists(definition_, first_, chosen));
    finalists_.chosen = chosen;
  }
  return &*finalists_.stage;
}

absl::StatusOr<QueueEnd> SweepSession::Run(
    int jobs, const std::function<std::vector<std::string>(const SweepRun&, int cores)>& command) {
  QueueOptions options;
  options.jobs = jobs;
  options.resume = options_.resume;
  options.retry_failed = options_.retry_failed;
  options.fail_fast = options_.fail_fast;
  options.command = command;
  options.stop = &options_.stop;
  options.run_ended = [this] { WriteResultsNowAndThen(); };
  QueueEnd end = QueueEnd::kFinished;  // the worst of all stages
  // Runs a stage, and returns whether the next one may begin.
  const auto run = [&](const Expansion& stage) -> absl::StatusOr<bool> {
    RunQueue queue(sweep(), directory_, options, view_);
    ASSIGN_OR_RETURN(const QueueEnd stage_end, queue.Run(stage));
    end = std::max(end, stage_end);
    return stage_end == QueueEnd::kFinished ||
           (stage_end == QueueEnd::kLeft && !options_.fail_fast);
  };
  ASSIGN_OR_RETURN(bool goes_on, run(first_));
  if (!tunes() || !goes_on) return end;
  ASSIGN_OR_RETURN(const Expansion* tuning, Tuning());
  if (tuning != &first_) {
    view_->Line("the best values of each combination now run with more seeds");
    // A copy, because a failed run that succeeds now may change who the finalists are.
    ASSIGN_OR_RETURN(goes_on, run(Expansion(*tuning)));
    if (!goes_on) return end;
  }
  // If runs have failed, their values are simply not chosen. Interrupted ones might be the best.
  ASSIGN_OR_RETURN(const Expansion* last, Final());
  if (last == nullptr) {
    view_->Line(
        "tuning is not over: some of its runs were interrupted, and --resume goes on with them");
    return end;
  }
  view_->Line("tuning is over: the best values now run with all seeds");
  RETURN_IF_ERROR(run(*last).status());
  return end;
}

absl::StatusOr<QueueEnd> SweepSession::Watch(
    const std::function<absl::StatusOr<bool>()>& others_work) {
  while (!options_.stop) {
    ASSIGN_OR_RETURN(const bool working, others_work());
    ASSIGN_OR_RETURN(const Expansion* final, Final());
    ASSIGN_OR_RETURN(const Expansion* tuning, Tuning());
    SweepProgress progress;
    const std::vector<SweepRun>& runs = final == nullptr ? tuning->runs : final->runs;
    progress.total = static_cast<int>(runs.size());
    for (const SweepRun& run : runs) {
      const RunState state = directory_.StateOf(run.id);
      progress.done += IsFinished(state);
      progress.failed += state == RunState::kFailed;
      progress.running += state == RunState::kRunning;
    }
    if (!working) {
      const bool finished = final != nullptr && progress.done == progress.total;
      return finished ? QueueEnd::kFinished : QueueEnd::kLeft;
    }
    view_->Show(progress);
    absl::SleepFor(absl::Seconds(1));
  }
  return QueueEnd::kStopped;
}

absl::StatusOr<const Expansion*> SweepSession::Final() {
  if (!tunes()) return &first_;
  ASSIGN_OR_RETURN(const Expansion* tuning, Tuning());
  if (!IsOver(*tuning)) return nullptr;
  ASSIGN_OR_RETURN(const std::vector<int> chosen,
                   ChooseTuned(definition_, directory_, *tuning, /*count=*/1));
  if (!last_.stage || chosen != last_.chosen) {
    ASSIGN_OR_RETURN(last_.stage, ExpandChosen(definition_, *tuning, chosen));
    last_.chosen = chosen;
  }
  return &*last_.stage;
}

void SweepSession::WriteResultsNowAndThen() {
  // Each table is made from all runs. With many runs, writing it after each one would take too
  // long.
  const double start = WallClock().NowSeconds();
  if (start < next_results_) return;
  (void)WriteResults();  // If this fails, the tables at the end will report it.
  const double end = WallClock().NowSeconds();
  next_results_ = end + 20 * (end - start);
}

absl::Status SweepSession::WriteResults() {
  const auto write = [&](const char* name, const std::string& text) {
    return WriteFileAtomically(directory_.File(name), text, Until::kVisible);
  };
  if (tunes()) {
    // If there is nothing to choose from, the table shows why.
    const auto tuning = Tuning();
    const Expansion& stage = tuning.ok() ? **tuning : first_;
    const auto rows = ReadResults(directory_, stage, sweep().tune_metric());
    RETURN_IF_ERROR(write("tuning.csv", RunsCsv(stage, rows, sweep().tune_metric())));
  }
  ASSIGN_OR_RETURN(const Expansion* final, Final());
  if (final == nullptr) return absl::OkStatus();
  const auto rows = ReadResults(directory_, *final, sweep().metric());
  RETURN_IF_ERROR(write("runs.csv", RunsCsv(*final, rows, sweep().metric())));
  RETURN_IF_ERROR(write("summary.csv", SummaryCsv(sweep(), *final, rows)));
  return write("differences.csv", DifferencesCsv(sweep(), *final, rows));
}

}  // namespace starling
