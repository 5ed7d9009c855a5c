#include "experiments/plan/simulated_parts.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "cluster/cluster.h"
#include "core/status.h"

namespace starling {
namespace {

class TimedOptimizer final : public Optimizer {
 public:
  TimedOptimizer(std::unique_ptr<Optimizer> optimizer, Communicator* comm)
      : optimizer_(std::move(optimizer)), numeric_(!comm->simulation()->time_only()), comm_(comm) {}

  double lr() const override { return optimizer_->lr(); }
  bool is_plain() const override { return optimizer_->is_plain(); }
  absl::Status SetGroups(absl::Span<const ParamGroup> groups) override {
    return optimizer_->SetGroups(groups);
  }
  absl::Status Start(const Layout& layout, DType type, Place place) override {
    return numeric_ ? optimizer_->Start(layout, type, place) : absl::OkStatus();
  }
  void BeginStep() override {
    if (numeric_) optimizer_->BeginStep();
  }
  absl::Status Update(const UpdateArgs& args) override {
    if (numeric_) RETURN_IF_ERROR(optimizer_->Update(args));
    Clock& clock = comm_->clock();
    clock.SleepUntil(clock.NowSeconds() + comm_->simulation()->UpdateSeconds(args.x.count));
    return absl::OkStatus();
  }
  absl::Status VisitState(StateVisitor* visitor) override {
    return numeric_ ? optimizer_->VisitState(visitor) : absl::OkStatus();
  }

 private:
  std::unique_ptr<Optimizer> optimizer_;
  const bool numeric_;
  Communicator* const comm_;
};

class SizesOnlyModel final : public Model {
 public:
  SizesOnlyModel(std::shared_ptr<const Layout> layout, DType type)
      : layout_(std::move(layout)), type_(type) {}

  const Layout& layout() const override { return *layout_; }
  absl::Status Initialize(uint64_t, Buffer) override { return absl::OkStatus(); }
  absl::Status Bind(Buffer, Buffer) override { return absl::OkStatus(); }
  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer, uint64_t, int) override {
    examples_ = batch.size;
    if (layout_->outputs > 0) return Forwarded{Numbers(layout_->outputs)};
    return Forwarded{AsBuffer(absl::MakeSpan(&loss_, 1)), /*targets=*/1};
  }
  absl::StatusOr<Buffer> Backward(int, Buffer, const BucketReady& ready) override {
    for (size_t b = 0; b < layout_->buckets.size(); ++b) {
      RETURN_IF_ERROR(ready(static_cast<int>(b)));
    }
    return Numbers(layout_->inputs);
  }
  absl::StatusOr<Buffer> Evaluate(const Batch&, Buffer, MetricSums*) override { return Buffer(); }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  // So many numbers for each example, which nobody has computed.
  Buffer Numbers(int64_t count) const {
    return {nullptr, count * examples_, type_, Place::kVirtual};
  }

  const std::shared_ptr<const Layout> layout_;
  const DType type_;
  int64_t examples_ = 0;  // of a batch; all are equally large
  double loss_ = 0;
};

}  // namespace

std::unique_ptr<Optimizer> MakeTimedOptimizer(std::unique_ptr<Optimizer> optimizer,
                                              Communicator* comm) {
  return std::make_unique<TimedOptimizer>(std::move(optimizer), comm);
}

std::unique_ptr<Model> MakeSizesOnlyModel(std::shared_ptr<const Layout> layout, DType type) {
  return std::make_unique<SizesOnlyModel>(std::move(layout), type);
}

namespace {

// Returns one of several stages of equal size that `whole` is cut into. Each tensor of `whole` is a
// bucket (LayoutOf in cluster/cluster.h), and so is each part of one.
Layout PartOf(const Layout& whole, int stage, int stages) {
  Layout layout;
  layout.size = std::max<int64_t>(1, whole.size / kTensorPadding / stages) * kTensorPadding;
  // The tensors are in backward order, so those of the last stage come first.
  const int64_t begin = layout.size * (stages - 1 - stage), end = begin + layout.size;
  for (const TensorInfo& tensor : whole.tensors) {
    // The last one reaches to the end, however small the model is.
    const bool last = &tensor == &whole.tensors.back();
    const int64_t from = std::max(tensor.offset, begin);
    const int64_t to = last ? end : std::min(tensor.offset + tensor.count, end);
    if (from >= to) continue;
    TensorInfo part = tensor;
    part.offset = from - begin;
    part.count = to - from;
    part.shape = {part.count};
    layout.buckets.push_back({part.offset, part.count});
    layout.tensors.push_back(std::move(part));
  }
  return layout;
}

}  // namespace

Layout StageLayout(const ModelProfile& profile, const Layout& first, int stage, int stages,
                   DType type, int64_t examples) {
  Layout layout = first;
  if (!profile.bucket().empty()) {
    const Layout whole = LayoutOf(profile);
    ModelProfile own;
    for (const double mb : StageOfProfile(profile, stage, stages).layer_mb) {
      own.add_bucket()->set_mb(mb);
    }
    layout = own.bucket().empty() ? PartOf(whole, stage, stages) : LayoutOf(own);
    layout.whole_size = whole.size;
  }
  for (TensorInfo& tensor : layout.tensors) tensor.stages.clear();  // Nobody shares what is alike.
  const auto outputs = [&](int of) {
    const double numbers = 1e6 * StageOfProfile(profile, of, stages).activation_mb / SizeOf(type);
    if (numbers == 0) return first.outputs;
    return std::max<int64_t>(1, std::llround(numbers / static_cast<double>(examples)));
  };
  layout.inputs = stage > 0 ? outputs(stage - 1) : 0;
  layout.outputs = stage + 1 < stages ? outputs(stage) : 0;
  return layout;
}

}  // namespace starling
