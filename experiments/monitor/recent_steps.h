// The steps since the last metric record, added up for the averages that the next record and the
// line on the screen show.
#ifndef EXPERIMENTS_MONITOR_RECENT_STEPS_H_
#define EXPERIMENTS_MONITOR_RECENT_STEPS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "comm/recorder.h"
#include "core/state.h"

namespace starling {

// One step, averaged over the workers that took part in it; or the mean of several such steps.
struct StepMeans {
  double loss = 0;
  double seconds = 0;
  double lr = 0;       // of the last step: learning rates are not averaged
  double workers = 0;  // that took part
  PhaseSeconds phase_seconds{};
  bool has_loss = true;  // A step without one is left out of the mean loss.
};

// Not thread-safe: the monitor uses it under its lock.
class RecentSteps {
 public:
  // Adds the mean of `steps` steps.
  void Add(const StepMeans& mean, int64_t steps = 1);

  // Whether no step has come since the last record.
  bool empty() const { return window_.steps == 0; }

  // The mean of the steps since the last record but one. A window that has just begun says little,
  // so what is shown while training counts the window before it, too. At least one step has come.
  StepMeans Shown() const;

  // The mean of the steps since the last record, for the next one. Then a new window begins. Not
  // to be called when empty.
  StepMeans EndWindow();

  // Saves or restores both windows, so that a resumed run goes on with the same averages.
  absl::Status VisitState(StateVisitor* visitor);

 private:
  struct Window {
    StepMeans sum;
    int64_t steps = 0;
    int64_t steps_without_loss = 0;

    // Adds `count` steps, which come to `weight` times `step`.
    void Add(const StepMeans& step, double weight, int64_t count);
    StepMeans Mean() const;
    absl::Status VisitState(StateVisitor* visitor);
  };

  Window window_, last_window_;
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_RECENT_STEPS_H_
