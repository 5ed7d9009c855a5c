#include "optim/gatherer.h"

#include <memory>
#include <vector>

#include "core/ops/ops.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/algorithm_base.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/engine_run.h"

namespace starling {
namespace {

// Gossip in order ATC, or without a topology local SGD, from the single messages.
class SumOfMessages final : public AlgorithmBase {
 public:
  explicit SumOfMessages(bool needs_topology) : needs_topology_(needs_topology) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.needs_topology = needs_topology_;
    facts.takes_conditions = true;
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(gatherer_, Gatherer::Create(worker, x.type));
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    return gatherer_->Begin(info.round, b, x(b));
  }

  absl::Status OnStepEnd(const StepInfo&) override {
    for (int b = 0; b < buckets(); ++b) {
      RETURN_IF_ERROR(gatherer_->End(b));
      std::vector<Source> sources;
      int last = -1;
      for (const Gatherer::Message& message : gatherer_->messages(b)) {
        EXPECT_GT(message.sender, std::exchange(last, message.sender));
        sources.push_back({message.weight, message.values});
      }
      ops::WeightedSum(sources, x(b));
    }
    return absl::OkStatus();
  }

 private:
  const bool needs_topology_;
  std::unique_ptr<Gatherer> gatherer_;
};

absl::StatusOr<TestRunResult> Gathered(const TestRun& run, const ConditionOptions& conditions) {
  return TrainEngines(run, [&](Engine::Parts* parts) {
    parts->conditions = conditions;
    parts->algorithm = std::make_unique<SumOfMessages>(run.algorithm == "gossip");
  });
}

TEST(GathererTest, TheWeightedSumOfItsMessagesIsWhatMixersAndAveragesGive) {
  const std::vector<ConditionOptions> all = {
      {}, {3, 0.3}, {4, 0.3, {1}, Forgery::kALittleIsEnough}};
  for (const ConditionOptions& conditions : all) {
    std::vector<TestRun> runs = {
        RunOver(TestTopology("complete", 5), "local_sgd", "average_parameters: true")};
    for (const char* topology : {"ring", "directed_ring", "pairs"}) {
      runs.push_back(RunOver(TestTopology(topology, 5), "gossip", "order: ATC"));
      runs.back().mixing.gamma = 0.6;
    }
    for (TestRun& run : runs) {
      run.bucket_bytes = 1;
      const auto expected =
          TrainEngines(run, [&](Engine::Parts* parts) { parts->conditions = conditions; });
      EXPECT_LE(RelativeDifference(Gathered(run, conditions).value().x, expected.value().x), 1e-12);
    }
  }
}

TEST(GathererTest, SendsOneMessageForEachEdgeInTheMixingPrecision) {
  TestRun run = RunOver(TestTopology("complete", 4), "gossip", "");
  run.mixing.precision = DType::kBF16;
  EXPECT_EQ(Gathered(run, {}).value().bytes_sent,
            4 * 3 * run.steps * 2 * TestLayout(1, DType::kF64).size);
  run.mixing.rounds = 2;
  EXPECT_TRUE(absl::IsFailedPrecondition(Gathered(run, {}).status()));
}

}  // namespace
}  // namespace starling
