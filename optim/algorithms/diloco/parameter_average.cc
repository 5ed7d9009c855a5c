#include "optim/algorithms/diloco/parameter_average.h"

#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/exact_average.h"
#include "optim/server_state.h"

namespace starling {
namespace {

class ParameterAverage final : public AlgorithmBase, public ServerState {
 public:
  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};
    facts.takes_compressor = false;  // Error feedback needs values that add up over time.
    facts.needs_topology = false;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.takes_conditions = true;
    facts.usual_every_steps = "4 or more";
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(worker, x.type));
    x_ = x;
    return AlgorithmBase::Start(worker, x, g);
  }

  Arrays server_state() override { return Arrays{{"parameters", x_}}; }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    return info.mixes ? average_->Begin(info.step, b, x(b)) : absl::OkStatus();
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!info.mixes) return absl::OkStatus();
    for (int b = 0; b < buckets(); ++b) RETURN_IF_ERROR(average_->End(b));
    return absl::OkStatus();
  }

  absl::Status OnMembership(const Membership& membership) override {
    average_->SetMembers(membership);
    return absl::OkStatus();
  }

 private:
  Buffer x_;
  std::unique_ptr<ExactAverage> average_;
};

}  // namespace

std::unique_ptr<Algorithm> CreateParameterAverage() { return std::make_unique<ParameterAverage>(); }

}  // namespace starling
