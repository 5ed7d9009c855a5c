// The optimizer that algorithms see in a user's loop. Behind it is the user's torch optimizer, or
// one of Starling's with a learning rate for each parameter group, which may change in every step.
#ifndef PYTHON_LOOP_LOOP_OPTIMIZER_H_
#define PYTHON_LOOP_LOOP_OPTIMIZER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "optim/optimizer.h"
#include "python/loop/loop_plan.h"

namespace starling {

// Has the torch optimizer update `x`, a range of whole tensors that begins at `offset`, with its
// learning rates multiplied by `lr_scale`, and decoupled weight decay by `decay_scale`.
using InnerStep = std::function<absl::Status(int64_t offset, Buffer x, Buffer gradient,
                                             double lr_scale, double decay_scale)>;

// An Optimizer that delegates to the user's torch optimizer or to a built-in one.
class LoopOptimizer final : public Optimizer {
 public:
  // `own` is the config's optimizer, and `inner` replaces it if the plan says so. `x` and `g`
  // are the whole model's.
  LoopOptimizer(const LoopPlan* plan, std::unique_ptr<Optimizer> own, InnerStep inner, Buffer x,
                Buffer g)
      : plan_(*plan), own_(std::move(own)), inner_(std::move(inner)), x_(x), g_(g) {}

  // Makes the last bucket's update that of the whole model, and the others' only mix, unless their
  // results are sent at once. Each call of a torch optimizer has a high fixed cost.
  void set_joins_updates(bool joins) { joins_updates_ = joins; }

  void set_lrs(std::vector<double> by_group) { lrs_ = std::move(by_group); }

  // Performs the update, even if the plan defers it.
  absl::Status Apply(const UpdateArgs& args);

  // Lets the step that has begun count, if no update has. Until then it may be begun again, skipped
  // after an overflow, or saved as if it had not begun.
  void CountStep();

  double lr() const override { return own_->lr(); }
  bool is_plain() const override { return !plan_.has_inner && own_->is_plain(); }
  absl::Status SetGroups(absl::Span<const ParamGroup> groups) override;
  absl::Status Start(const Layout& layout, DType type, Place place) override;
  void BeginStep() override { uncounted_ = true; }
  absl::Status Update(const UpdateArgs& args) override;
  absl::Status VisitState(StateVisitor* visitor) override;

 private:
  // Adjacent tensors of one group.
  struct Run {
    int64_t begin;
    int64_t end;
    int group;
  };

  double LrScaleOf(const UpdateArgs& args) const;
  absl::Status ApplyInner(const UpdateArgs& args);

  const LoopPlan& plan_;
  const std::unique_ptr<Optimizer> own_;
  const InnerStep inner_;
  const Buffer x_;
  const Buffer g_;
  bool joins_updates_ = false;
  std::vector<double> lrs_;
  std::vector<Run> runs_;
  std::vector<Source> mix_;  // scratch
  bool uncounted_ = false;
};

}  // namespace starling

#endif  // PYTHON_LOOP_LOOP_OPTIMIZER_H_
