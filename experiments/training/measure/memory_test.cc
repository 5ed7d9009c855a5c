// Evaluations and checkpoints borrow the gradient's memory, and hold no copy of the model.
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "core/arena_meter.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/training/trainer.h"
#include "experiments/training/try_training.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"
#include "optim/algorithm_base.h"

namespace starling {
namespace {

using ::google::protobuf::Empty;

constexpr char kConfig[] = R"(
    workers: 2 algorithm { name: "late" } dataset { name: "no_data" }
    model { name: "quadratic" config { dimension: 64 } }
    train { local_batch_size: 1 max_steps: 3 eval_every_steps: 0 consensus_every_steps: 0 })";

// Applies each gradient when the next step begins, so with `keeps` it has state in g.
template <bool keeps>
class Late final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const Empty&, const Context&) {
    return std::make_unique<Late>();
  }
  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.needs_topology = false;
    return facts;
  }
  absl::Status OnStepBegin(const StepInfo& info) override {
    RETURN_IF_ERROR(AlgorithmBase::OnStepBegin(info));
    return keeps ? Update(info) : absl::OkStatus();
  }
  absl::Status OnBucketReady(const StepInfo&, int) override { return absl::OkStatus(); }
  absl::Status OnStepEnd(const StepInfo& info) override {
    return keeps ? absl::OkStatus() : Update(info);
  }
  absl::Status VisitState(StateVisitor* visitor) override {
    return keeps ? visitor->Visit("last_gradient", g(0)) : absl::OkStatus();
  }

 private:
  absl::Status Update(const StepInfo& info) {
    for (int b = 0; b < buckets(); ++b) {
      RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    }
    return absl::OkStatus();
  }
};
using Keeping = Late<true>;
using Alone = Late<false>;
STARLING_REGISTER_PLUGIN(Algorithm, Keeping, Empty, PluginFacts{"late", "for tests"});
STARLING_REGISTER_PLUGIN(Algorithm, Alone, Empty, PluginFacts{"alone", "for tests"});

// Returns the most bytes that worker 0 has held, beyond those of its model's own data.
int64_t PeakBytes(const std::string& algorithm, int64_t dimension) {
  const auto plan = TryPlan(kConfig, {absl::StrCat("algorithm.name=", algorithm),
                                      absl::StrCat("model.config.dimension=", dimension),
                                      "train.eval_every_steps=2", "train.consensus_every_steps=1",
                                      "checkpoint.every_steps=1"})
                        .value();
  const auto backend = Registry<Backend>::Global().Create(plan->config.backend(), {2, 2}).value();
  Progress progress(stderr, /*live=*/false);
  Monitor monitor(plan.get(), &progress, {});
  RunStart start;
  start.set_run_directory(absl::StrCat(testing::TempDir(), "/", algorithm, dimension));
  int64_t peak = 0;
  CHECK_OK(backend->Run([&](Communicator* comm) -> absl::Status {
    int64_t of_model = 0;
    {
      const ArenaMeter meter;
      RETURN_IF_ERROR(MakeWorkerParts(*plan, comm).status());
      of_model = meter.peak_bytes();
    }
    const ArenaMeter meter;
    RETURN_IF_ERROR(Trainer(plan.get(), comm, &monitor, start).Run().status());
    if (comm->rank() == 0) peak = meter.peak_bytes() - of_model;
    return absl::OkStatus();
  }));
  return peak;
}

double Copies(const std::string& algorithm) {
  constexpr int64_t kDimension = 1 << 15;
  const int64_t more = PeakBytes(algorithm, 2 * kDimension) - PeakBytes(algorithm, kDimension);
  return static_cast<double>(more) / (kDimension * sizeof(float));
}

TEST(MemoryTest, AWorkerHoldsNothingButParametersAndGradients) {
  EXPECT_NEAR(Copies("alone"), 2, 0.1);
}

TEST(MemoryTest, StateInTheGradientIsLeftAlone) {
  EXPECT_NEAR(Copies("late"), 3, 0.1);
  const auto digest = [](const std::string& setting) {
    return TryTraining(*TryPlan(kConfig, {setting}).value()).value().states[0].state_digest;
  };
  EXPECT_EQ(digest("train.eval_every_steps=1"), digest("train.eval_every_steps=0"));
}

}  // namespace
}  // namespace starling
