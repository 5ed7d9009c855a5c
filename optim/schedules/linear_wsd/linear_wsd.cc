// Linear decay and warmup-stable-decay. After a linear warm-up (optim/schedules/warmup.h) the
// factor is 1 until step D, and then
//
//   factor(t) = f + (1 - f) s((t - D) / (T - D))       D <= t <= T
//
// with T the planned steps of the run and f the final factor, which also holds beyond T. s falls
// from 1 to 0. For "linear", D is the end of the warm-up.
#include <algorithm>
#include <cmath>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/schedule.h"
#include "optim/schedules/linear_wsd/linear_wsd.pb.h"
#include "optim/schedules/warmup.h"

namespace starling {
namespace {

using built_in::LinearConfig;
using built_in::WsdConfig;

class Decay final : public Schedule {
 public:
  static absl::StatusOr<std::unique_ptr<Schedule>> Create(const LinearConfig& config,
                                                          const Context& context) {
    WsdConfig whole_run;
    *whole_run.mutable_warmup() = config.warmup();
    whole_run.set_final_factor(config.final_factor());
    whole_run.set_decay_share(1);
    whole_run.set_shape(WsdConfig::LINEAR);
    return Create(whole_run, context, "linear");
  }

  static absl::StatusOr<std::unique_ptr<Schedule>> Create(const WsdConfig& config,
                                                          const Context& context,
                                                          const char* name = "wsd") {
    if (context.steps <= 0) {
      return absl::InvalidArgumentError(
          absl::StrCat("schedule \"", name,
                       "\" must know the length of the run; set train.epochs or train.max_steps"));
    }
    ASSIGN_OR_RETURN(const LinearWarmup warmup, LinearWarmup::Create(config.warmup(), context));
    return std::make_unique<Decay>(config, warmup, context.steps);
  }

  Decay(const WsdConfig& config, const LinearWarmup& warmup, int64_t steps)
      : warmup_(warmup), end_(steps), final_factor_(config.final_factor()), shape_(config.shape()) {
    const int64_t stable =
        config.has_decay_steps()
            ? steps - config.decay_steps()
            : std::llround((1 - config.decay_share()) * static_cast<double>(steps));
    begin_ = std::max<int64_t>(warmup.steps(), stable);
  }

  double Factor(int64_t step) const override {
    if (warmup_.Covers(step)) return warmup_.Factor(step);
    if (step >= end_) return final_factor_;
    if (step <= begin_) return 1;
    const double progress = static_cast<double>(step - begin_) / static_cast<double>(end_ - begin_);
    return final_factor_ + (1 - final_factor_) * Left(progress);
  }

 private:
  double Left(double progress) const {
    if (shape_ == WsdConfig::COSINE) return (1 + std::cos(M_PI * progress)) / 2;
    return 1 - (shape_ == WsdConfig::LINEAR ? progress : std::sqrt(progress));
  }

  const LinearWarmup warmup_;
  int64_t begin_;
  const int64_t end_;
  const double final_factor_;
  const WsdConfig::Shape shape_;
};

using Linear = Decay;
STARLING_REGISTER_PLUGIN(Schedule, Linear, LinearConfig,
                         PluginFacts{"linear", "linear decay to final_factor"});

using Wsd = Decay;
STARLING_REGISTER_PLUGIN(Schedule, Wsd, WsdConfig,
                         PluginFacts{"wsd",
                                     "warmup-stable-decay: constant, then a decay at the run's end",
                                     "",
                                     {"warmup_stable_decay"}});

}  // namespace
}  // namespace starling
