// Stochastic gradient descent, with momentum (Polyak 1964) or Nesterov's (Sutskever et al., "On
// the importance of initialization and momentum in deep learning", ICML 2013), as in PyTorch:
//
//   g <- g + lambda x                 x already mixed
//   u <- mu u + g                     velocity, 0 at the start; no dampening
//   x <- x - lr u                     or x - lr (g + mu u) with nesterov
//
// State: u, in parameter layout; none with mu = 0.
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/registry.h"
#include "optim/optimizers/fused_optimizer.h"
#include "optim/optimizers/sgd/sgd.pb.h"
#include "optim/optimizers/sgd/sgd_kernel.h"

namespace starling {
namespace {

class Sgd final : public FusedOptimizer {
 public:
  static absl::StatusOr<std::unique_ptr<Optimizer>> Create(const SgdConfig& config,
                                                           const Optimizer::Context&) {
    if (config.nesterov() && config.momentum() == 0) {
      return absl::InvalidArgumentError(
          "optimizer \"sgd\": nesterov is true and momentum is 0; nesterov needs a momentum "
          "greater than 0");
    }
    return std::make_unique<Sgd>(config);
  }

  explicit Sgd(const SgdConfig& config)
      : FusedOptimizer(SettingsOf(config), StateNames(config)),
        momentum_(config.momentum()),
        nesterov_(config.nesterov()) {}

  bool is_plain() const override { return momentum_ == 0; }

 private:
  static std::vector<std::string> StateNames(const SgdConfig& config) {
    if (config.momentum() == 0) return {};
    return {"momentum"};
  }

  static void Run(const ops::FusedPass& pass, const SgdStep& step) {
    if (step.momentum == 0) {
      SgdPass(pass, step);
    } else {
      SgdMomentumPass(pass, step);
    }
  }

  void RunPass(const ops::FusedPass& pass, double lr, double weight_decay) override {
    Run(pass, {lr, weight_decay, momentum_, nesterov_});
  }

  void RunRuleOnHost(const ops::FusedPass& pass, const double* numbers) const override {
    Run(pass, SgdStepOf(numbers));
  }

  std::optional<NamedRule> RuleOf(double lr, double weight_decay) const override {
    return NamedRule{"sgd", {lr, weight_decay, momentum_, nesterov_ ? 1.0 : 0.0}};
  }

  const double momentum_;
  const bool nesterov_;
};

STARLING_REGISTER_PLUGIN(Optimizer, Sgd, SgdConfig,
                         PluginFacts{
                             "sgd",
                             "stochastic gradient descent, optionally with (Nesterov) momentum",
                             "Sutskever et al., ICML 2013; as in PyTorch"});

}  // namespace
}  // namespace starling
