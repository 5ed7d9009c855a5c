#include "experiments/training/gradient/gradient_norm.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <vector>

#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"
#include "optim/item_visitor.h"

namespace starling {
namespace {

// The examples are spread over the dataset. All members get equally many, since a model such as
// "quadratic" has another loss in each.
std::vector<int64_t> ExamplesForNorm(const Plan& plan, const Collectives& replicas) {
  const int64_t size = plan.dataset->size(Split::kTrain);
  const auto members = static_cast<int64_t>(replicas.members().size());
  const int64_t wanted = std::min(size, plan.config.train().gradient_norm_examples());
  const int64_t count = std::max<int64_t>(wanted / members, 1) * members;
  const double stride = static_cast<double>(size) / static_cast<double>(count);
  std::vector<int64_t> examples;
  for (int64_t i = replicas.position(); i < count; i += members) {
    examples.push_back(static_cast<int64_t>(stride * static_cast<double>(i)));
  }
  return examples;
}

}  // namespace

absl::StatusOr<double> GradientNorm(const Plan& plan, Collectives* replicas, Model* model,
                                    Buffer average) {
  ASSIGN_OR_RETURN(Arena of_batch, MakeArena(average.count, average.type, average.place));
  ASSIGN_OR_RETURN(Arena sum, MakeArena(average.count, average.type, average.place));
  ItemVisitor saved('s');  // Batch norm must not count these batches.
  RETURN_IF_ERROR(model->VisitState(&saved));
  RETURN_IF_ERROR(model->Bind(average, of_batch.buffer()));

  const std::vector<int64_t> examples = ExamplesForNorm(plan, *replicas);
  const auto batch_size = static_cast<size_t>(
      std::max<int64_t>(plan.batches.local_examples / plan.config.train().micro_batches(), 1));
  // The batches are equally large, because batch norm fails on a last one of a single example.
  const size_t batches = (examples.size() + batch_size - 1) / batch_size;
  double targets = 0;
  Batch batch;
  for (size_t b = 0; b < batches; ++b) {
    const size_t begin = b * examples.size() / batches;
    const size_t end = (b + 1) * examples.size() / batches;
    const uint64_t stream =
        StreamKey(plan.config.seed(), Purpose::kDropout, /*worker=*/-1, examples[begin]);
    RETURN_IF_ERROR(plan.dataset->Read(
        Split::kTrain, absl::MakeConstSpan(examples).subspan(begin, end - begin), stream, &batch));
    ASSIGN_OR_RETURN(const Forwarded result,
                     model->ForwardBackward(batch, stream, [](int) { return absl::OkStatus(); }));
    ops::Axpy(static_cast<double>(result.targets), of_batch.buffer(), sum.buffer());
    targets += static_cast<double>(result.targets);
  }
  RETURN_IF_ERROR(model->Bind(average, Buffer()));
  ItemVisitor restored(saved.Release());
  RETURN_IF_ERROR(model->VisitState(&restored));

  RETURN_IF_ERROR(replicas->SumBuckets(model->layout(), sum.buffer()));
  RETURN_IF_ERROR(replicas->Sum(AsBuffer(absl::MakeSpan(&targets, 1))));
  return std::sqrt(ops::Dot(sum.buffer(), sum.buffer())) / targets;
}

}  // namespace starling
