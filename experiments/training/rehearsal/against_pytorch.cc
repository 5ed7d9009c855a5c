#include "experiments/training/rehearsal/against_pytorch.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "data/first_examples.h"
#include "data/parts/joined.h"
#include "experiments/plan/make_plugin.h"
#include "models/plain_module.h"

namespace starling {
namespace {

constexpr int kSteps = 4;
constexpr int kEvaluatedAfter = 2;  // steps, so that training after an evaluation is compared too

class ModuleComparison {
 public:
  explicit ModuleComparison(const Plan& plan) : plan_(plan), sampler_(MakeSampler(plan, 0)) {}

  absl::StatusOr<std::string> Run() {
    Model::Context context;
    context.data = &plan_.dataset->spec();
    context.dtype = plan_.dtype;
    context.seed = plan_.config.seed();
    context.pass_examples = plan_.batches.local_examples / plan_.config.train().micro_batches();
    context.read_examples = FirstExamplesOf(ExamplesAt(0, *plan_.dataset));
    ASSIGN_OR_RETURN(plain_, PlainModule::Create(plan_.config.model(), context));
    ASSIGN_OR_RETURN(model_, MakePlugin<Model>(plan_.config.model(), context, {}));
    x_ = Arena(model_->layout().size, plan_.dtype);
    g_ = Arena(model_->layout().size, plan_.dtype);
    RETURN_IF_ERROR(model_->Initialize(/*stream=*/0, x_.buffer()));
    RETURN_IF_ERROR(model_->Bind(x_.buffer(), g_.buffer()));
    for (int step = 0; step < kSteps; ++step) {
      RETURN_IF_ERROR(WithContext(Step(step), absl::StrCat("step ", step + 1)));
    }
    return absl::StrCat("losses, gradients and state_dict() agree with plain PyTorch in ", kSteps,
                        " steps and an evaluation, to ", plain_->tolerance());
  }

 private:
  // The two sides read for themselves, since a module may change its batch in place.
  absl::Status Read(int step) {
    const absl::Span<const int64_t> ids = sampler_->Next(step);
    return plan_.dataset->Read(
        Split::kTrain, ids.subspan(0, ids.size() / plan_.config.train().micro_batches()),
        StreamKey(plan_.config.seed(), Purpose::kAugmentation, /*worker=*/0, step), &batch_);
  }

  absl::Status Step(int step) {
    const uint64_t stream = StreamKey(plan_.config.seed(), Purpose::kDropout, /*worker=*/0, step);
    RETURN_IF_ERROR(Read(step));
    ASSIGN_OR_RETURN(const Forwarded result,
                     model_->ForwardBackward(batch_, stream, [](int) { return absl::OkStatus(); }));
    double loss = 0;
    ops::Convert(result.values, AsBuffer(absl::MakeSpan(&loss, 1)));
    RETURN_IF_ERROR(Read(step));
    const absl::StatusOr<double> theirs = plain_->Backward(batch_, stream);
    RETURN_IF_ERROR(WithContext(theirs.status(), "the PyTorch loop fails"));
    if (result.targets == 0) return absl::OkStatus();  // PyTorch has 0 / 0
    if (step == 0) RETURN_IF_ERROR(CompareState("ahead of the update"));
    RETURN_IF_ERROR(Compare(PlainModule::Part::kGradients, "the gradient of ", TensorsIn(g_)));
    RETURN_IF_ERROR(CompareLosses("training", loss, *theirs));
    const double slope = std::sqrt(ops::Dot(g_.buffer(), g_.buffer()));
    const double size = std::max(std::sqrt(ops::Dot(x_.buffer(), x_.buffer())), 1.0);
    const double lr = slope > 0 ? 0.01 * size / slope : 0;
    ops::Axpy(-lr, g_.buffer(), x_.buffer());
    RETURN_IF_ERROR(plain_->Descend(lr));
    RETURN_IF_ERROR(CompareState("after the update"));
    return step + 1 == kEvaluatedAfter ? Evaluate(step) : absl::OkStatus();
  }

  absl::Status Evaluate(int step) {
    MetricSums sums;
    RETURN_IF_ERROR(Read(step));
    RETURN_IF_ERROR(model_->Evaluate(batch_, &sums));
    RETURN_IF_ERROR(Read(step));
    const absl::StatusOr<double> theirs = plain_->Evaluate(batch_);
    RETURN_IF_ERROR(WithContext(theirs.status(), "the PyTorch loop fails to evaluate"));
    RETURN_IF_ERROR(CompareState("after an evaluation"));
    const double loss = model_->traits().loss_is_sum ? sums.loss : sums.loss / sums.denominator();
    return CompareLosses("evaluation", loss, *theirs);
  }

  TensorMap TensorsIn(const Arena& arena) const {
    TensorMap tensors;
    for (const TensorInfo& tensor : model_->layout().tensors) {
      tensors[tensor.name] = {tensor.shape, arena.buffer().Slice(tensor.offset, tensor.count)};
    }
    return tensors;
  }

  absl::Status CompareState(absl::string_view when) {
    TensorSaver saver(/*layout=*/nullptr);
    RETURN_IF_ERROR(model_->VisitState(&saver));
    RETURN_IF_ERROR(model_->VisitFrozen(&saver));
    TensorMap tensors = TensorsIn(x_);
    tensors.insert(saver.tensors().begin(), saver.tensors().end());
    return Compare(PlainModule::Part::kStateDict, absl::StrCat(when, ", "), std::move(tensors));
  }

  absl::Status Compare(PlainModule::Part part, absl::string_view lead, TensorMap ours) {
    for (const auto& [other, name] : model_->other_names()) {
      if (const auto found = ours.find(name); found != ours.end()) ours[other] = found->second;
    }
    ASSIGN_OR_RETURN(const std::string difference, plain_->FirstDifference(part, ours));
    if (difference.empty()) return absl::OkStatus();
    return absl::InvalidArgumentError(absl::StrCat(lead, difference));
  }

  absl::Status CompareLosses(absl::string_view kind, double ours, double theirs) const {
    if (std::abs(ours - theirs) <= plain_->tolerance() * std::max(std::abs(theirs), 1e-2)) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(
        absl::StrCat("the ", kind, " loss is ", ours, " in Starling and ", theirs, " in PyTorch"));
  }

  const Plan& plan_;
  const std::unique_ptr<Sampler> sampler_;
  std::unique_ptr<PlainModule> plain_;
  std::unique_ptr<Model> model_;
  Arena x_, g_;
  Batch batch_;
};

}  // namespace

absl::StatusOr<std::string> CompareWithPytorch(const Plan& plan) {
  RETURN_IF_ERROR(plan.dataset->Available());
  return ModuleComparison(plan).Run();
}

}  // namespace starling
