#include "experiments/training/layer_problems.h"

#include <algorithm>

#include "absl/types/span.h"
#include "core/layout.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr int64_t kBatch = 1000;  // examples that a model gets at a time

std::vector<int64_t> OwnExamples(const Plan& plan, int worker) {
  if (!plan.assignment.shared) return plan.assignment.owned[worker];
  std::vector<int64_t> own;
  const int64_t examples = plan.dataset->size(Split::kTrain);
  for (int64_t id = worker; id < examples; id += plan.config.workers()) own.push_back(id);
  return own;
}

}  // namespace

LayerProblems::LayerProblems(const Plan* plan, Communicator* comm, Model* model, Buffer x)
    : plan_(plan), comm_(comm), model_(model), x_(x), own_(OwnExamples(*plan, comm->rank())) {}

void LayerProblems::Serve(Worker* worker) {
  worker->layer = [this](int64_t layer) { return Make(layer); };
}

absl::StatusOr<LeastSquares*> LayerProblems::Make(int64_t layer) {
  problem_.reset();  // It may be large, and so may the next one.
  int64_t begin = 0;
  const auto next = [&]() -> absl::StatusOr<const Batch*> {
    const int64_t size = std::min(kBatch, examples() - begin);
    if (size == 0) return nullptr;
    const Phase before = comm_->recorder().Enter(Phase::kData);
    const absl::Status read = plan_->dataset->Read(
        Split::kTrain, absl::MakeConstSpan(own_).subspan(begin, size),
        StreamKey(plan_->config.seed(), Purpose::kAugmentation, comm_->rank(), begin), &batch_);
    comm_->recorder().Enter(before);
    RETURN_IF_ERROR(read);
    begin += size;
    return &batch_;
  };
  const Phase before = comm_->recorder().Enter(Phase::kForward);
  auto problem = model_->Layer(layer, next);
  comm_->recorder().Enter(before);
  RETURN_IF_ERROR(problem.status());
  problem_ = *std::move(problem);
  return problem_.get();
}

absl::StatusOr<double> LayerProblems::Loss(int64_t) const {
  const TensorInfo& tensor = model_->layout().tensors[problem_->tensor()];
  const Arena o(tensor.count, DType::kF64);
  ops::Convert(x_.Slice(tensor.offset, tensor.count), o.buffer());
  return problem_->Cost(o.buffer());
}

}  // namespace starling
