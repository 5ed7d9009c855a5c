// The work of one `starling sweep` command: it runs the stages of the sweep, one after the other,
// and writes the tables.
#ifndef EXPERIMENTS_SWEEP_SESSION_H_
#define EXPERIMENTS_SWEEP_SESSION_H_

#include <atomic>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/queue/live_view.h"
#include "experiments/sweep/queue/run_queue.h"
#include "experiments/sweep/sweep_directory.h"

namespace starling {

struct SessionOptions {
  std::string program;  // the file of this program, which also trains the runs
  std::string cpu;      // the flag --cpu of every run
  int jobs = 0;         // how many runs go on at the same time; 0 lets the launcher choose
  bool resume = false, retry_failed = false, fail_fast = false;  // as in QueueOptions
  std::atomic<bool> stop{false};  // another thread sets it to end the session early
  ForkServer* forks = nullptr;    // for Launcher::forks_runs; not owned
};

class SweepSession {
 public:
  // `first` is what ExpandSweep returns for the definition. The definition, the options and the
  // view must outlive the session.
  SweepSession(const SweepDefinition& definition, Expansion first, SweepDirectory directory,
               const SessionOptions& options, LiveView* view)
      : definition_(definition),
        first_(std::move(first)),
        directory_(std::move(directory)),
        options_(options),
        view_(view) {}

  const Sweep& sweep() const { return definition_.sweep; }
  const SweepDirectory& directory() const { return directory_; }
  const SessionOptions& options() const { return options_; }
  LiveView* view() { return view_; }
  int num_runs() const { return static_cast<int>(first_.runs.size()); }

  // Returns the command that trains a run. It continues where an earlier part of the run stopped.
  std::vector<std::string> TrainCommand(const SweepRun& run) const;

  // Runs the whole sweep on this machine, `jobs` runs at a time. `command` returns the command for
  // a run that may use so many cores.
  absl::StatusOr<QueueEnd> Run(
      int jobs, const std::function<std::vector<std::string>(const SweepRun&, int cores)>& command);

  // Shows the progress of other launchers until `others_work` returns false.
  absl::StatusOr<QueueEnd> Watch(const std::function<absl::StatusOr<bool>()>& others_work);

  // Returns the runs whose results count. Returns null as long as tuning has not chosen them.
  absl::StatusOr<const Expansion*> Final();

  // Writes runs.csv, summary.csv and differences.csv about the runs whose results count, and
  // tuning.csv and trials.csv about those that chose them, if there are any.
  absl::Status WriteResults();

  // Writes logs/notes.txt (notes.h) once the final runs are known, and returns its text.
  absl::StatusOr<std::string> WriteNotes();

  // Returns a stage with its combinations as comparisons show them (ShownRows).
  Expansion AsShown(const Expansion& stage) const;

  // Returns whether every run that counts has a result.
  absl::StatusOr<bool> IsComplete();

  // Returns what a search has chosen (trials.h), and "" before its end and for other sweeps.
  absl::StatusOr<std::string> SearchText();

 private:
  // A stage that is made of combinations that an earlier one has chosen.
  struct Later {
    std::vector<int> chosen;
    std::optional<Expansion> stage;
  };

  bool tunes() const { return Tunes(sweep()); }
  bool IsOver(const Expansion& stage) const;
  void WriteResultsNowAndThen();

  // Returns the runs that choose the best values. Each stage holds all runs of the one before: the
  // first trials, the extensions of a search, and more seeds for the finalists. This is the first
  // stage that is not over, or the last. It follows from the results alone, so all launchers agree.
  absl::StatusOr<const Expansion*> Tuning();

  const SweepDefinition& definition_;
  const Expansion first_;
  const SweepDirectory directory_;
  const SessionOptions& options_;
  LiveView* const view_;
  std::deque<Later> extensions_;
  Later finalists_, last_;
  double next_results_ = 0;  // the time from which the tables may be written again
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_SESSION_H_
