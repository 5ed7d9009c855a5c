// Adam (Kingma and Ba, "Adam: a method for stochastic optimization", ICLR 2015) and AdamW
// (Loshchilov and Hutter, "Decoupled weight decay regularization", ICLR 2019). Equations:
// optim/optimizers/adam_rule.h, with k the step from 1, and m', v' kept.
//
// With an algorithm that mixes, weight decay of either form sees the mixed parameters, while g is
// the gradient at the un-mixed ones. The moments are local: nobody communicates them.
//
// Without `bias_correction` the factors 1 / (1 - beta^k) are left out, as in D-Adam (Gao and Huang,
// "Adaptive serverless learning", arXiv 2008.10422).
//
// State: m, v in parameter layout.
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "core/registry.h"
#include "optim/optimizers/adam/adam.pb.h"
#include "optim/optimizers/adam/adam_kernel.h"
#include "optim/optimizers/adam_rule.h"
#include "optim/optimizers/fused_optimizer.h"

namespace starling {
namespace {

class Adam final : public FusedOptimizer {
 public:
  static absl::StatusOr<std::unique_ptr<Optimizer>> Create(const AdamConfig& config,
                                                           const Optimizer::Context&) {
    return std::make_unique<Adam>(config, /*decoupled=*/false);
  }

  static absl::StatusOr<std::unique_ptr<Optimizer>> Create(const AdamWConfig& config,
                                                           const Optimizer::Context&) {
    return std::make_unique<Adam>(config, /*decoupled=*/true);
  }

  template <typename Config>
  Adam(const Config& config, bool decoupled)
      : FusedOptimizer(SettingsOf(config), {"m", "v"}),
        constants_(AdamConstantsOf(config, decoupled)),
        bias_correction_(config.bias_correction()) {}

  void BeginStep() override {
    FusedOptimizer::BeginStep();
    if (bias_correction_) correction_ = CorrectionAt(constants_, step());
  }

 private:
  bool decouples_decay() const override { return constants_.decoupled; }

  void RunPass(const ops::FusedPass& pass, double lr, double weight_decay) override {
    AdamPass(pass, MakeAdamStep(constants_, correction_, lr, weight_decay));
  }

  void RunRuleOnHost(const ops::FusedPass& pass, const double* numbers) const override {
    AdamPass(pass, AdamStepOf(numbers));
  }

  std::optional<NamedRule> RuleOf(double lr, double weight_decay) const override {
    return NamedRule{"adam", NumbersOf(MakeAdamStep(constants_, correction_, lr, weight_decay))};
  }

  const AdamConstants constants_;
  const bool bias_correction_;
  AdamCorrection correction_;
};

using AdamW = Adam;

STARLING_REGISTER_PLUGIN(Optimizer, Adam, AdamConfig,
                         PluginFacts{"adam", "adaptive moments; weight decay as L2 penalty",
                                     "Kingma and Ba, ICLR 2015"});
STARLING_REGISTER_PLUGIN(Optimizer, AdamW, AdamWConfig,
                         PluginFacts{"adamw", "adaptive moments; decoupled weight decay",
                                     "Loshchilov and Hutter, ICLR 2019"});

}  // namespace
}  // namespace starling
