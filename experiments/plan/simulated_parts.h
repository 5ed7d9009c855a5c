// The model and the optimizer of a worker whose time is simulated (comm/simulation.h). Whatever
// they compute takes as long on the worker's clock as the simulation says.
#ifndef EXPERIMENTS_PLAN_SIMULATED_PARTS_H_
#define EXPERIMENTS_PLAN_SIMULATED_PARTS_H_

#include <memory>

#include "cluster/cluster.pb.h"
#include "comm/communicator.h"
#include "comm/simulation.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "experiments/plan/timed_model.h"
#include "models/model.h"
#include "optim/optimizer.h"

namespace starling {

// Returns an optimizer that computes the same as `optimizer`, in simulated time. `comm` must
// outlive the result.
std::unique_ptr<Optimizer> MakeTimedOptimizer(std::unique_ptr<Optimizer> optimizer,
                                              Communicator* comm);

// Returns a model that has this layout but computes nothing. Its loss is 0.
std::unique_ptr<Model> MakeSizesOnlyModel(std::shared_ptr<const Layout> layout, DType type);

// Where only time is simulated: returns the layout of one of several stages. They share the layers
// of the profile, or else are equal parts of its buckets. If it has neither, all are taken to be
// like `first`, the first stage of the trained model. A worker's batch has so many `examples`.
Layout StageLayout(const ModelProfile& profile, const Layout& first, int stage, int stages,
                   DType type, int64_t examples);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_SIMULATED_PARTS_H_
