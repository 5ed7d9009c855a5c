#include "experiments/sweep/session.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/clock.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/output/equivalents.h"
#include "experiments/sweep/expansion/search.h"
#include "experiments/sweep/notes.h"
#include "experiments/sweep/results.h"
#include "experiments/sweep/trials.h"

namespace starling {
namespace {

// So many values of each combination run with all seeds of tuning.
constexpr size_t kFinalists = 2;

// Leaves no file of an earlier definition.
absl::Status WriteUnlessEmpty(const std::string& path, const std::string& text) {
  if (!text.empty()) return WriteFileAtomically(path, text, Until::kVisible);
  std::error_code absent;
  std::filesystem::remove(path, absent);
  return absl::OkStatus();
}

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
  const Expansion* stage = &first_;
  for (int done = 0; done < SearchExtensions(sweep()); ++done) {
    if (!IsOver(*stage)) return stage;
    std::vector<int> winners;
    for (const auto& ranking :
         RankTrials(definition_, *stage, ReadResults(directory_, *stage, sweep().tune_metric()))) {
      winners.push_back(ranking[0].seeds > 0 ? ranking[0].combination : -1);
    }
    if (static_cast<int>(extensions_.size()) == done || extensions_[done].chosen != winners) {
      // A failed run that has succeeded since changes all that follows.
      extensions_.resize(done);
      finalists_ = last_ = {};
      ASSIGN_OR_RETURN(Expansion extended, ExtendTrials(definition_, *stage, winners, done + 1));
      extensions_.push_back({std::move(winners), std::move(extended)});
    }
    const Expansion* extended = &*extensions_[done].stage;
    if (extended->runs.size() == stage->runs.size()) break;
    stage = extended;
  }
  if (sweep().tune_seeds() == 1 || !IsOver(*stage)) return stage;
  ASSIGN_OR_RETURN(std::vector<int> chosen,
                   ChooseTuned(definition_, directory_, *stage, kFinalists));
  // The own setting is shown beside the winner, so it needs the same seeds.
  for (const SweepRun& run : stage->runs) {
    if (!stage->combinations[run.combination].is_own) continue;
    if (directory_.StateOf(run.id) == RunState::kDone) chosen.push_back(run.combination);
  }
  if (!finalists_.stage || chosen != finalists_.chosen) {
    ASSIGN_OR_RETURN(finalists_.stage, ExpandFinalists(definition_, *stage, chosen));
    finalists_.chosen = chosen;
  }
  return &*finalists_.stage;
}

absl::StatusOr<QueueEnd> SweepSession::Run(
    int jobs, const std::function<std::vector<std::string>(const SweepRun&, int cores)>& command) {
  QueueOptions options;
  options.jobs = jobs;
  options.runs_trials = tunes();
  options.resume = options_.resume;
  options.retry_failed = options_.retry_failed;
  options.fail_fast = options_.fail_fast;
  options.command = command;
  options.forks = options_.forks;
  options.stop = &options_.stop;
  options.run_ended = [this] { WriteResultsNowAndThen(); };
  QueueEnd end = QueueEnd::kFinished;  // the worst of all stages
  std::set<std::string> queued;        // the ids of the stages so far
  // Runs a stage, and returns whether the next one may begin. It works on a copy, because a failed
  // run that succeeds now may change the stages.
  const auto run = [&](Expansion stage) -> absl::StatusOr<bool> {
    std::vector<SweepRun> runs;
    for (SweepRun& one : stage.runs) {
      // Early stopping compares with the runs of earlier stages too.
      const bool is_new = queued.insert(one.id).second;
      if (is_new || IsFinished(directory_.StateOf(one.id))) runs.push_back(std::move(one));
    }
    stage.runs = std::move(runs);
    RunQueue queue(sweep(), directory_, options, view_);
    ASSIGN_OR_RETURN(const QueueEnd stage_end, queue.Run(stage));
    end = std::max(end, stage_end);
    return stage_end == QueueEnd::kFinished ||
           (stage_end == QueueEnd::kLeft && !options_.fail_fast);
  };
  ASSIGN_OR_RETURN(bool goes_on, run(first_));
  if (!tunes() || !goes_on) return end;
  while (true) {
    ASSIGN_OR_RETURN(const Expansion* tuning, Tuning());
    if (std::all_of(tuning->runs.begin(), tuning->runs.end(),
                    [&](const SweepRun& one) { return queued.count(one.id) > 0; })) {
      break;
    }
    view_->Line(tuning->runs.size() > tuning->combinations.size()
                    ? "the best values of each combination now run with more seeds"
                    : "the search continues beyond the winners that are at an edge");
    ASSIGN_OR_RETURN(goes_on, run(*tuning));
    if (!goes_on) return end;
  }
  // If runs have failed, their values are simply not chosen. Interrupted ones might be the best.
  ASSIGN_OR_RETURN(const Expansion* last, Final());
  if (last == nullptr) {
    view_->Line(
        "tuning is not over: some of its runs were interrupted, and --resume continues them");
    return end;
  }
  view_->Line("tuning is over: the best values now run with all seeds");
  options.runs_trials = false;
  RETURN_IF_ERROR(run(*last).status());
  return end;
}

absl::StatusOr<QueueEnd> SweepSession::Watch(
    const std::function<absl::StatusOr<bool>()>& others_work) {
  while (!options_.stop) {
    const absl::Time begin = absl::Now();
    ASSIGN_OR_RETURN(const bool working, others_work());
    ASSIGN_OR_RETURN(const Expansion* final, Final());
    ASSIGN_OR_RETURN(const Expansion* shown, final == nullptr ? Tuning() : final);
    SweepProgress progress;
    const std::vector<SweepRun>& runs = shown->runs;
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
    // A large sweep must not keep a shared file system busy.
    const absl::Time next =
        absl::Now() + std::clamp(10 * (absl::Now() - begin), absl::Seconds(1), absl::Seconds(30));
    while (!options_.stop && absl::Now() < next) absl::SleepFor(absl::Milliseconds(100));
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

absl::StatusOr<bool> SweepSession::IsComplete() {
  ASSIGN_OR_RETURN(const Expansion* final, Final());
  return final != nullptr &&
         std::all_of(final->runs.begin(), final->runs.end(),
                     [&](const SweepRun& run) { return IsFinished(directory_.StateOf(run.id)); });
}

absl::StatusOr<std::string> SweepSession::SearchText() {
  if (SearchTrials(sweep()) == 0) return "";
  ASSIGN_OR_RETURN(const Expansion* tuning, Tuning());
  if (!IsOver(*tuning)) return "";
  const Expansion shown = AsShown(*tuning);
  ASSIGN_OR_RETURN(const std::vector<int> chosen, ChooseTuned(definition_, directory_, shown, 1));
  return TrialsText(definition_, shown, ReadResults(directory_, shown, sweep().tune_metric()),
                    chosen);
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
    std::vector<int> chosen;
    if (IsOver(stage)) chosen = ChooseTuned(definition_, directory_, stage, 1).value_or(chosen);
    RETURN_IF_ERROR(write("trials.csv", TrialsCsv(definition_, stage, rows, chosen)));
  } else {
    std::error_code absent;  // The report would show the table of an earlier definition.
    std::filesystem::remove(directory_.File("trials.csv"), absent);
  }
  ASSIGN_OR_RETURN(const Expansion* final, Final());
  if (final == nullptr) return absl::OkStatus();
  RETURN_IF_ERROR(
      WriteUnlessEmpty(directory_.RefusalsPath(), definition_.preflight->RefusalsCsv()));
  const auto rows = ReadResults(directory_, *final, sweep().metric());
  RETURN_IF_ERROR(write("runs.csv", RunsCsv(*final, rows, sweep().metric())));
  RETURN_IF_ERROR(write("summary.csv", SummaryCsv(sweep(), *final, rows)));
  RETURN_IF_ERROR(WriteUnlessEmpty(directory_.File("equivalents.csv"),
                                   EquivalentsCsv(EquivalentsOf(sweep(), first_))));
  const Expansion shown = AsShown(*final);
  return write("differences.csv",
               DifferencesCsv(sweep(), shown, ReadResults(directory_, shown, sweep().metric())));
}

Expansion SweepSession::AsShown(const Expansion& stage) const {
  std::vector<std::vector<std::string>> rows;
  rows.reserve(stage.combinations.size());
  for (const SweepCombination& combination : stage.combinations) rows.push_back(combination.values);
  std::vector<std::vector<SweepRun>> runs(rows.size());
  for (const SweepRun& run : stage.runs) runs[run.combination].push_back(run);
  Expansion shown;
  shown.columns = stage.columns;
  for (ShownRow& row :
       ShownRows(stage.columns, rows, EquivalentsOf(sweep(), first_), PrintText(sweep()))) {
    for (const SweepRun& run : runs[row.source]) {
      shown.runs.emplace_back(run).combination = static_cast<int>(shown.combinations.size());
    }
    shown.combinations.emplace_back(stage.combinations[row.source]).values = std::move(row.values);
  }
  return shown;
}

absl::StatusOr<std::string> SweepSession::WriteNotes() {
  ASSIGN_OR_RETURN(const Expansion* final, Final());
  if (final == nullptr) return "";
  Expansion trials;
  std::string ties;
  if (tunes()) {
    ASSIGN_OR_RETURN(const Expansion* tuning, Tuning());
    trials = AsShown(*tuning);
    ties =
        WarningsOfTies(definition_, trials, ReadResults(directory_, trials, sweep().tune_metric()));
  }
  const Expansion shown = AsShown(*final);
  const std::string text = NotesOfRuns(directory_, {&shown, &trials}) + ties;
  RETURN_IF_ERROR(WriteUnlessEmpty(directory_.File("logs/notes.txt"), text));
  return text;
}

}  // namespace starling
