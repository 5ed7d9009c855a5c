// The model that one worker trains, ready for its first step: the whole model, one pipeline stage
// of it (pipeline/pipelined_model.h), or a subnetwork (AlgorithmFacts::deals_units).
#ifndef EXPERIMENTS_TRAINING_WORKER_MODEL_H_
#define EXPERIMENTS_TRAINING_WORKER_MODEL_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "comm/sub_communicator.h"
#include "core/buffer.h"
#include "experiments/plan/plan.h"
#include "experiments/training/collectives.h"
#include "optim/engine.h"

namespace starling {

using SumOverShards = decltype(Worker::sum_over_shards);

struct WorkerModel {
  // Null without stages. A stage mixes with the workers that have the same stage, as if they were
  // all there are.
  std::unique_ptr<SubCommunicator> stage_comm;
  std::unique_ptr<Collectives> same_stage;

  Collectives* replicas = nullptr;  // the members that have the same part of the model
  WorkerParts parts;
  Buffer x, g;     // parts.model is bound to them
  Buffer whole_x;  // of parts.evaluated(): x, unless this worker trains a subnetwork
  MeanClipping clipping;
  SumOverShards sum_over_stages;  // null unless Plan::keeps_stages_tied

  // Returns what the engine is made of, and gives up parts.algorithm and parts.optimizer to it.
  Engine::Parts TakeEngineParts(const MixingPlan& plan);
};

// Makes the model of the worker that `all` belongs to, with its starting values. All workers call
// this together. The run continues at `first_step`. Unless it `resumes`, train.init_from is loaded.
absl::StatusOr<WorkerModel> MakeWorkerModel(const Plan& plan, Collectives* all, int64_t first_step,
                                            bool resumes);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_WORKER_MODEL_H_
