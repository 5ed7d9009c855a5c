// Keeps a model's frozen weights (Model::VisitFrozen) once for all workers and checkpoints of a
// run.
#ifndef EXPERIMENTS_TRAINING_CHECKPOINT_FROZEN_WEIGHTS_H_
#define EXPERIMENTS_TRAINING_CHECKPOINT_FROZEN_WEIGHTS_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "models/model.h"

namespace starling {

absl::StatusOr<int64_t> BytesOfFrozenWeights(Model* model);

// Returns the file's checksum. Without frozen weights it writes none and returns 0.
absl::StatusOr<uint64_t> WriteFrozenWeights(const std::string& path, Model* model);

// Gives `model` the frozen weights of the checkpoint that the run resumes from, if any. Formats 1
// and 2 have them in each worker's file. DATA_LOSS names a file that is damaged or does not fit.
absl::Status LoadFrozenWeights(const RunStart& start, int worker, Model* model);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_CHECKPOINT_FROZEN_WEIGHTS_H_
