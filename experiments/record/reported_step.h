// What a worker reports after each step. With train.sync_seconds it makes one report of all its
// steps in a lap.
#ifndef EXPERIMENTS_RECORD_REPORTED_STEP_H_
#define EXPERIMENTS_RECORD_REPORTED_STEP_H_

#include <cstdint>

#include "comm/recorder.h"
#include "experiments/record/digest_trail.h"
#include "experiments/record/logged_values.h"

namespace starling {

struct StepReport {
  double loss = 0;      // the mean over the targets of the worker's batch
  int64_t targets = 1;  // how many these are; without any, `loss` means nothing
  double lr = 0;
  double seconds = 0;      // how long the step took, without measurements after it
  int64_t bytes_sent = 0;  // by this worker since the run began, without measurements
  PhaseSeconds phase_seconds{};
  TensorDigests digests;  // of the worker's state after the step; empty if none are to be recorded
  int64_t steps = 1;      // how many steps these are
  bool sits_out = false;  // whether client sampling has left the worker out
  LoggedSums logged = {};

  // Adds the worker's next step. Times are summed, and the loss is the mean over all targets.
  void Add(const StepReport& next);
};

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_REPORTED_STEP_H_
