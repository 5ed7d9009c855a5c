// What a run comes to: the monitor adds up here what the workers report of their steps, and the
// result that the run's summary shows is computed from these sums.
#ifndef EXPERIMENTS_MONITOR_OUTCOME_H_
#define EXPERIMENTS_MONITOR_OUTCOME_H_

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/state.h"
#include "experiments/monitor/step_report.h"
#include "experiments/monitor/stop_agreement.h"
#include "experiments/monitor/time_ledger.h"
#include "experiments/record/run_result.h"

namespace starling {

// Not thread-safe: the monitor uses it under its lock.
class Outcome {
 public:
  // `steps` is how many steps the run shall make, `steps_per_epoch` over how many of the last ones
  // the training loss is averaged.
  Outcome(int workers, int64_t steps, int64_t steps_per_epoch)
      : planned_steps_(steps),
        steps_per_epoch_(steps_per_epoch),
        times_(workers),
        bytes_sent_(workers),
        carried_bytes_(workers) {}

  // Looks at the loss of one worker as soon as it is reported, when others may still be at earlier
  // steps. Returns true for the first loss of the run that is not finite.
  bool Diverges(int worker, int64_t step, double loss);

  // Each step is added in two parts: what every worker that took part in it has reported, and then
  // the means over these workers. The loss is NaN if there was none, because no worker had a
  // target. With train.sync_seconds a whole lap is added so, by which the run gets `steps` further.
  void AddReport(int worker, const StepReport& report);
  void AddSleptStep(int worker) { times_.AddStep(worker, {}, /*sits_out=*/true); }
  void EndStep(double loss, double seconds, int64_t steps = 1);

  // The loss of the last step that had one, or NaN.
  double last_loss() const;

  // Adds a validation of the average model that was made after `step` steps. The reports of these
  // steps may still be on their way from other processes.
  void AddValidation(int64_t step, double seconds, const Evaluation& evaluation);

  void SetConsensusDistance(double distance) { consensus_distance_ = distance; }
  void SetTotals(int worker, WorkerTotals totals) { times_.SetTotals(worker, std::move(totals)); }
  void AddOverhead(const OverheadBytes& overhead) { overhead_.Add(overhead); }

  // Keeps what `worker` has sent so far, and adds to it what the worker reports from now on.
  void CarryOver(int worker);

  int64_t steps() const { return steps_; }  // that have ended
  int64_t bytes_sent() const;               // by all workers
  double consensus_distance() const { return consensus_distance_; }

  // `stop` is why the run was stopped, if it was. The evaluation, the digest of the state and the
  // run's duration are left for others to fill in.
  RunResult Result(std::optional<StopReason> stop) const;

  // Saves or restores the sums and the validations, so that a resumed run goes on with them.
  // A checkpoint without validations is an error if the run needs them.
  absl::Status VisitState(bool needs_validations, StateVisitor* visitor);

 private:
  struct Divergence {
    int worker = 0;
    int64_t step = 0;
    double loss = 0;
  };

  const int64_t planned_steps_, steps_per_epoch_;
  int64_t steps_ = 0;
  std::vector<double> step_loss_;  // mean over the workers, of the last epoch's steps at least
  TimeLedger times_;
  std::vector<int64_t> bytes_sent_;     // by worker
  std::vector<int64_t> carried_bytes_;  // the part of these that a worker's own count lacks
  OverheadBytes overhead_;
  double consensus_distance_ = 0;
  std::vector<Validation> validations_;
  std::optional<Divergence> divergence_;
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_OUTCOME_H_
