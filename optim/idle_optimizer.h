// Under client sampling, a worker that is not sampled makes no local update.
#ifndef OPTIM_IDLE_OPTIMIZER_H_
#define OPTIM_IDLE_OPTIMIZER_H_

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "core/ops/ops.h"
#include "optim/optimizer.h"

namespace starling {

// Keeps updates with UpdateArgs::idle from `optimizer`, so that its momentum, its weight decay and
// its count of steps all wait.
class IdleOptimizer final : public Optimizer {
 public:
  explicit IdleOptimizer(std::unique_ptr<Optimizer> optimizer) : optimizer_(std::move(optimizer)) {}

  double lr() const override { return optimizer_->lr(); }
  bool is_plain() const override { return optimizer_->is_plain(); }
  absl::Status SetGroups(absl::Span<const ParamGroup> groups) override {
    return optimizer_->SetGroups(groups);
  }
  absl::Status Start(const Layout& layout, DType type, Place place) override {
    return optimizer_->Start(layout, type, place);
  }
  absl::Status VisitState(StateVisitor* visitor) override {
    return optimizer_->VisitState(visitor);
  }

  void BeginStep() override { has_begun_ = false; }

  absl::Status Update(const UpdateArgs& args) override {
    if (!args.idle) {
      if (!std::exchange(has_begun_, true)) optimizer_->BeginStep();
      return optimizer_->Update(args);
    }
    if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
    if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
    return absl::OkStatus();
  }

 private:
  const std::unique_ptr<Optimizer> optimizer_;
  bool has_begun_ = false;
};

}  // namespace starling

#endif  // OPTIM_IDLE_OPTIMIZER_H_
