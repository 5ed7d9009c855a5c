// Turns what a net computes in evaluation into what Model::Evaluate reports.
#ifndef MODELS_TORCH_BATCH_METRICS_H_
#define MODELS_TORCH_BATCH_METRICS_H_

#include <cstdint>

#include "models/model.h"
#include "models/torch/torch_net.h"

namespace starling {

// Adds a batch of so many examples to `sums`. `uneven_targets` is as in ModelTraits. Throws
// std::invalid_argument if its predictions cannot be appended.
void AddBatchMetrics(const TorchOutput& output, int64_t examples, bool uneven_targets,
                     MetricSums* sums);

}  // namespace starling

#endif  // MODELS_TORCH_BATCH_METRICS_H_
