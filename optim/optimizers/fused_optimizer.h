// The common part of optimizers whose rule is one fused pass over memory (core/ops/fused_pass.h).
// It keeps the state in parameter layout, counts the steps, and lets weight decay differ from
// tensor to tensor. A derived class supplies its rule as RunPass:
//
//   class Descent final : public FusedOptimizer {
//     Descent(const DescentConfig& config) : FusedOptimizer(SettingsOf(config), {"momentum"}) {}
//     void RunPass(const ops::FusedPass& pass, double lr, double weight_decay) override {
//       DescentPass(pass, {lr, weight_decay});
//     }
//   };
//
// Weight decay spares biases and norms, whose TensorInfo::decay is false, unless `decay_all` is
// set. Parameter groups override it and the learning rate. Both are constants of a pass, so there
// is one pass for each run of adjacent tensors that agree in them.
#ifndef OPTIM_OPTIMIZERS_FUSED_OPTIMIZER_H_
#define OPTIM_OPTIMIZERS_FUSED_OPTIMIZER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/device/extensions.h"
#include "core/layout.h"
#include "core/ops/fused_pass.h"
#include "core/state.h"
#include "optim/optimizer.h"

namespace starling {

class FusedOptimizer : public Optimizer {
 public:
  double lr() const final { return settings_.lr; }

  bool needs_no_kernels() const override { return RuleOf(lr(), 0).has_value(); }

  absl::Status SetGroups(absl::Span<const ParamGroup> groups) override;

  // Returns INVALID_ARGUMENT unless `type` is F32 or F64.
  absl::Status Start(const Layout& layout, DType type, Place place) final;

  void BeginStep() override { ++step_; }

  // Allocates nothing. CHECK-fails on buffers that do not fit the layout.
  absl::Status Update(const UpdateArgs& args) final;

  // Shows each state under its name, in x's type, and the number of steps begun as "step" (I64).
  absl::Status VisitState(StateVisitor* visitor) final;

  // These three are for a caller that keeps the state and counts the steps, as a torch optimizer
  // does. They need no Start, and an optimizer that needs_no_kernels.
  void BeginStepNumber(int64_t step) {
    step_ = step - 1;
    BeginStep();
  }
  std::vector<double> RuleNumbers(double lr, double weight_decay) const {
    return RuleOf(lr, weight_decay).value_or(NamedRule{}).numbers;
  }
  // Does what a script's kernel does with the `numbers` of any optimizer of this rule.
  virtual void RunRuleOnHost(const ops::FusedPass& /*pass*/, const double* /*numbers*/) const {}

 protected:
  struct Settings {
    double lr = 0;
    double weight_decay = 0;
    bool decay_all = false;
    bool has_weight_decay =
        false;  // whether RunPass heeds its weight_decay, even if that is 0 here
  };

  // Returns the settings of a resolved config that has these fields.
  template <typename Config>
  static Settings SettingsOf(const Config& config) {
    return {config.lr(), config.weight_decay(), config.decay_all(), /*has_weight_decay=*/true};
  }

  FusedOptimizer(const Settings& settings, std::vector<std::string> state_names)
      : settings_(settings), state_names_(std::move(state_names)) {}

  // Returns how many steps have begun. It is 1 during the first.
  int64_t step() const { return step_; }

 private:
  // Adjacent tensors of equal weight decay and learning rate.
  struct Segment {
    Range range;
    double weight_decay;
    double lr_factor;
  };

  // Runs the rule over `pass`, whose states are in the order of `state_names`.
  virtual void RunPass(const ops::FusedPass& pass, double lr, double weight_decay) = 0;

  // Returns whether RunPass shrinks x by its weight decay, and does not add that to the gradient.
  virtual bool decouples_decay() const { return false; }

  // Returns what RunPass does, if a script has a kernel for it (core/device/cuda/list_rules.cuh).
  virtual std::optional<NamedRule> RuleOf(double /*lr*/, double /*weight_decay*/) const {
    return std::nullopt;
  }

  double WeightDecayOf(const Segment& segment, const UpdateArgs& args) const {
    return decouples_decay() ? args.decay_scale * segment.weight_decay : segment.weight_decay;
  }
  void RunNamedRules(const UpdateArgs& args, RunsNamedRules* device) const;

  const Settings settings_;
  const std::vector<std::string> state_names_;
  std::vector<ParamGroup> groups_;
  std::vector<Arena> state_;
  std::vector<Segment> segments_;  // in order; they cover the layout
  int64_t size_ = 0;               // of the layout
  int64_t step_ = 0;
};

}  // namespace starling

#endif  // OPTIM_OPTIMIZERS_FUSED_OPTIMIZER_H_
