#include "models/torch/batch_metrics.h"

#include <stdexcept>
#include <string>

#include "models/predictions.h"

namespace starling {
namespace {

void AppendPredicted(torch::Tensor batch, const torch::Tensor& places, PredictedArray* array) {
  if (batch.is_complex()) batch = torch::view_as_real(batch);
  if (places.defined()) batch = batch.index_select(0, places);
  const DType type = !batch.is_floating_point()               ? DType::kI64
                     : batch.scalar_type() == torch::kFloat64 ? DType::kF64
                                                              : DType::kF32;
  const absl::Status extended = array->Extend(type, batch.sizes().vec());
  if (!extended.ok()) throw std::invalid_argument(std::string(extended.message()));
  batch = batch.to(torch::kCPU, torch::kFloat64).contiguous();
  const double* const values = batch.data_ptr<double>();
  array->values.insert(array->values.end(), values, values + batch.numel());
}

}  // namespace

void AddBatchMetrics(const TorchOutput& output, int64_t examples, bool uneven_targets,
                     MetricSums* sums) {
  MetricSums batch;
  batch.loss = output.losses.sum(torch::kFloat64).item<double>();
  if (output.correct.defined()) batch.correct = output.correct.sum().item<double>();
  if (output.rank.defined()) {
    batch.reciprocal_ranks = output.rank.reciprocal().sum().item<double>();
    batch.hits_at_10 = output.rank.le(10).sum().item<double>();
  }
  batch.targets = output.weight > 0 ? examples : output.losses.numel();
  if (output.weight > 0) batch.loss *= output.weight;
  if (uneven_targets) {
    batch.weight = output.weight > 0 ? output.weight : static_cast<double>(batch.targets);
  }
  if (output.judges) batch.judged = output.correct.numel();
  sums->Add(batch);
  if (sums->predictions == nullptr || !output.outputs.defined()) return;
  AppendPredicted(output.outputs, output.places, &sums->predictions->outputs);
  AppendPredicted(output.targets, output.places, &sums->predictions->targets);
}

}  // namespace starling
