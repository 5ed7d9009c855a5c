// The model of a worker whose time is simulated (comm/simulation.h).
//
// A simulation runs one worker at a time. So a pass is computed on another thread while its
// simulated time passes, and passes that overlap in simulated time overlap on the cores. The worker
// sleeps and hands over buckets at the same simulated times wherever the pass is computed.
#ifndef EXPERIMENTS_PLAN_TIMED_MODEL_H_
#define EXPERIMENTS_PLAN_TIMED_MODEL_H_

#include <memory>

#include "comm/communicator.h"
#include "experiments/plan/stacks/stacked_model.h"
#include "models/model.h"

namespace starling {

struct TimedPasses {
  // Whether each Forward is followed at once by its Backward, with no gradient given.
  bool back_to_back = false;
  StackedModel* stacked = nullptr;  // the model, if it is one
};

// Returns a model that computes the same as `model`, in simulated time. A step has `passes` forward
// and backward passes, which take equal parts of the step's time. If the model is a part of the one
// that the simulation knows, it takes that `share` of the time. If `model` waits on the clock
// itself, it does so within that time. `comm` must outlive the result.
std::unique_ptr<Model> MakeTimedModel(std::unique_ptr<Model> model, int passes, double share,
                                      Communicator* comm, TimedPasses how = {});

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_TIMED_MODEL_H_
