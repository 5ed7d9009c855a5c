// Works through the runs of a sweep: it starts those that nobody has run yet, some at a time.
//
// Any number of queues may work on the same sweep directory. A queue claims a run before it starts
// it, and then looks once more whether the run is over. So every run comes to its end exactly once,
// whichever queues die meanwhile. Each run is a process of its own. If that process dies, the queue
// goes on.
#ifndef EXPERIMENTS_SWEEP_QUEUE_RUN_QUEUE_H_
#define EXPERIMENTS_SWEEP_QUEUE_RUN_QUEUE_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/files/file_lock.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/queue/child_process.h"
#include "experiments/sweep/queue/live_view.h"
#include "experiments/sweep/sweep_directory.h"

namespace starling {

struct QueueOptions {
  int jobs = 1;               // how many runs go on at the same time
  bool resume = false;        // whether to continue runs that were interrupted
  bool retry_failed = false;  // whether to run once more what had failed before
  bool fail_fast = false;     // whether to stop at the first failure

  // Returns the command for a run that may use so many cores.
  std::function<std::vector<std::string>(const SweepRun& run, int cores)> command;
  // Once this is true, runs finish their step, and then the queue ends.
  const std::atomic<bool>* stop = nullptr;
  std::function<void()>
      run_ended;                // called after each run, for instance to write tables; may be empty
  ForkServer* forks = nullptr;  // if not null, all commands are this program's, and are forked
  bool runs_trials = false;     // whose progress shows the metric that ranks them
};

enum class QueueEnd {
  kFinished,  // every run has a result
  kLeft,      // some runs have failed or are still interrupted
  kStopped    // QueueOptions::stop ended it
};

class RunQueue {
 public:
  // The sweep, the directory and the view must outlive the queue.
  RunQueue(const Sweep& sweep, const SweepDirectory& directory, QueueOptions options,
           LiveView* view);

  // Runs all runs of `expansion`. Returns when none is left to start and none goes on, here or
  // elsewhere. Errors are those of the sweep directory. A run that fails is no error.
  absl::StatusOr<QueueEnd> Run(const Expansion& expansion);

 private:
  const std::string& ShownMetric() const {
    return options_.runs_trials ? sweep_.tune_metric() : sweep_.metric();
  }

  struct Running {
    const SweepRun* run;
    std::unique_ptr<FileLock> claim;
    std::vector<std::unique_ptr<FileLock>> core_locks;
    std::unique_ptr<ChildProcess> process;
    double started = 0;
    int attempts = 1;
    std::string end_reason;  // why this queue has stopped the run; empty if it has not
    RunState end_state = RunState::kInterrupted;
    double kill_at = 0;     // when to kill it; 0 as long as it has not been asked to stop
    int64_t next_rung = 0;  // the next step at which it may be stopped early; 0 if there is none
    double looked_at = 0;   // when the queue last looked whether it has reached that step
  };

  // Starts what can be started. Returns false if nothing is left to do, here or elsewhere.
  absl::StatusOr<bool> StartMore();
  absl::Status Start(const SweepRun& run, std::unique_ptr<FileLock> claim, int attempts);
  bool MayStart(const SweepRun& run, RunState state);
  // Records the end of a run whose launcher died before it could do so. Returns false if the run
  // has not ended.
  absl::StatusOr<bool> RecordEnded(const SweepRun& run);

  absl::Status Reap();
  absl::Status Ended(Running* running, int wait_status);
  void Watch(Running* running);
  void StopEarly(Running* running);
  void AskToStop(Running* running, RunState state, std::string reason);

  // Locks processors of this machine for one run. Returns none if too few are free.
  std::vector<int> TakeCores(std::vector<std::unique_ptr<FileLock>>* locks);
  void Settle(const SweepRun& run, RunState state);
  void Show();
  std::string NameOf(const SweepRun& run) const;

  const Sweep& sweep_;
  const SweepDirectory& directory_;
  const QueueOptions options_;
  LiveView* const view_;
  std::vector<int> usable_cores_;
  int cores_per_run_ = 1;

  const Expansion* expansion_ = nullptr;
  std::vector<Running> running_;
  std::map<std::string, RunState> settled_;   // the runs that are over, by id
  std::map<std::string, int> failed_before_;  // attempts of runs that had failed before, by id
  std::set<std::string> tried_;               // the runs that this queue has started
  int failures_ = 0;                          // how many of them have failed
  double seconds_of_runs_ = 0;
  int timed_runs_ = 0;
  double shown_at_ = 0;
  std::string best_;
  std::optional<double> best_metric_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_QUEUE_RUN_QUEUE_H_
