// Adds up where the time of a run goes: how long each worker spends in each phase, how much of the
// communication is hidden behind computing, which worker is the slowest and what that costs the
// others. It also knows how many bytes went from whom to whom.
#ifndef EXPERIMENTS_MONITOR_TIME_LEDGER_H_
#define EXPERIMENTS_MONITOR_TIME_LEDGER_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "comm/recorder.h"
#include "core/state.h"
#include "experiments/record/run_result.h"

namespace starling {

// What each worker reports when it ends or leaves.
struct WorkerTotals {
  std::vector<int64_t> bytes_by_destination;  // by rank, without measurements
  double communication_seconds = 0;           // during which at least one exchange was under way
};

// Not thread-safe: the monitor uses it under its lock.
class TimeLedger {
 public:
  explicit TimeLedger(int workers)
      : phases_(workers), sat_out_(workers), totals_(workers), carried_(workers) {}

  // A step is added in two parts: first the phases of every worker that took part in it, then how
  // long it took them on average. Steps that a worker sits out say nothing about its speed.
  void AddStep(int worker, const PhaseSeconds& phases, bool sits_out = false);
  void EndStep(double seconds);

  void SetTotals(int worker, WorkerTotals totals) { totals_[worker] = std::move(totals); }

  // Keeps the worker's totals, and adds to them those that it reports from now on.
  void CarryOver(int worker);

  TimeSplit Split() const;

  // Saves or restores what the steps have added up to. Of the totals these are only those of
  // workers that have left, because the others save their own.
  absl::Status VisitState(StateVisitor* visitor);

 private:
  struct SatOut {
    double steps = 0, compute_seconds = 0;
  };

  std::vector<PhaseSeconds> phases_;  // by worker, added up over the steps
  std::vector<SatOut> sat_out_;       // by worker
  std::vector<float> step_ms_;
  std::vector<WorkerTotals> totals_, carried_;
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_TIME_LEDGER_H_
