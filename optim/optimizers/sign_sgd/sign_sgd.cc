// Descent by signs, with a momentum on demand (Bernstein, Wang, Azizzadenesheli and Anandkumar,
// "signSGD: compressed optimisation for non-convex problems", ICML 2018, where it is called Signum
// with a momentum):
//
//   m <- mu m + (1 - mu) g                     0 at the start; g itself with mu = 0
//   x <- (1 - lr lambda) x - lr sign(m)        x already mixed; sign(0) = 0
//
// State: m, in parameter layout; none with mu = 0.
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/registry.h"
#include "optim/optimizers/fused_optimizer.h"
#include "optim/optimizers/sign_sgd/sign_sgd.pb.h"
#include "optim/optimizers/sign_sgd/sign_sgd_kernel.h"

namespace starling {
namespace {

class SignSgd final : public FusedOptimizer {
 public:
  static absl::StatusOr<std::unique_ptr<Optimizer>> Create(const SignSgdConfig& config,
                                                           const Optimizer::Context&) {
    return std::make_unique<SignSgd>(config);
  }

  explicit SignSgd(const SignSgdConfig& config)
      : FusedOptimizer(SettingsOf(config), StateNames(config)), momentum_(config.momentum()) {}

 private:
  static std::vector<std::string> StateNames(const SignSgdConfig& config) {
    if (config.momentum() == 0) return {};
    return {"momentum"};
  }

  bool decouples_decay() const override { return true; }

  static void Run(const ops::FusedPass& pass, const SignSgdStep& step) {
    if (step.momentum > 0) {
      SignSgdMomentumPass(pass, step);
    } else {
      SignSgdPass(pass, step);
    }
  }

  void RunPass(const ops::FusedPass& pass, double lr, double weight_decay) override {
    Run(pass, {lr, weight_decay, momentum_});
  }

  void RunRuleOnHost(const ops::FusedPass& pass, const double* numbers) const override {
    Run(pass, SignSgdStepOf(numbers));
  }

  std::optional<NamedRule> RuleOf(double lr, double weight_decay) const override {
    return NamedRule{"sign_sgd", {lr, weight_decay, momentum_}};
  }

  const double momentum_;
};

STARLING_REGISTER_PLUGIN(Optimizer, SignSgd, SignSgdConfig,
                         PluginFacts{"sign_sgd", "signSGD: steps by the sign of the gradient",
                                     "Bernstein et al., ICML 2018"});

}  // namespace
}  // namespace starling
