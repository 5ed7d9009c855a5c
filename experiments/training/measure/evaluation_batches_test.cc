#include "experiments/training/measure/evaluation_batches.h"

#include <cmath>
#include <set>
#include <utility>
#include <vector>

#include "data/dataset.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;

class Shaped final : public Dataset {
 public:
  explicit Shaped(std::vector<int64_t> shape, int64_t vocabulary = 0) {
    spec_.fields = {{"x", std::move(shape), vocabulary > 0 ? DType::kI64 : DType::kF32}};
    spec_.vocabulary = vocabulary;
  }
  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split) const override { return 0; }
  uint64_t fingerprint() const override { return 0; }
  absl::Status Read(Split, absl::Span<const int64_t>, uint64_t, Batch*) const override {
    return absl::OkStatus();
  }
  absl::Span<const int32_t> labels(Split) const override { return {}; }

 private:
  DataSpec spec_;
};

EvaluationBatches Following(int64_t examples, bool users_own = false) {
  EvaluationBatches batches;
  batches.size = std::nullopt;
  batches.training_examples = examples;
  batches.users_own = users_own;
  return batches;
}

std::vector<int64_t> Sizes(const EvaluationBatches& batches, const Dataset& dataset, int64_t all) {
  const std::vector<int64_t> ids = ShareOfSplit(all, 0, 1);
  std::vector<int64_t> sizes;
  for (absl::Span<const int64_t> left = ids; !left.empty(); left.remove_prefix(sizes.back())) {
    sizes.push_back(batches.SizeOfNext(dataset, Split::kTest, left));
  }
  return sizes;
}

TEST(EvaluationBatchesTest, OnlySmallExamplesExceedAMicroBatch) {
  EXPECT_THAT(Sizes(Following(2), Shaped({3, 32, 32}), 501), ElementsAre(250, 250, 1));
  EXPECT_THAT(Sizes(Following(2), Shaped({3, 224, 224}), 14), ElementsAre(6, 6, 2));
  EXPECT_THAT(Sizes(Following(8), Shaped({3, 224, 224}), 14), ElementsAre(8, 6));
  EXPECT_THAT(Sizes(Following(2), Shaped({64}, 100), 40), ElementsAre(32, 8));
  EXPECT_THAT(Sizes(Following(2), Shaped({64}, 50257), 6), ElementsAre(2, 2, 2));
  EXPECT_THAT(Sizes(Following(4, /*users_own=*/true), Shaped({1}), 10), ElementsAre(4, 4, 2));
  EvaluationBatches by_tokens = Following(0);
  by_tokens.training_tokens = 200;
  EXPECT_THAT(Sizes(by_tokens, Shaped({64}, 50257), 8), ElementsAre(3, 3, 2));
}

TEST(EvaluationBatchesTest, NoExampleIsLeftAloneUnlessTrainingHasSuch) {
  const Shaped data({1});
  EXPECT_THAT(Sizes(Following(4, true), data, 9), ElementsAre(4, 3, 2));
  EXPECT_THAT(Sizes(Following(2, true), data, 5), ElementsAre(2, 3));
  EXPECT_THAT(Sizes(Following(1, true), data, 3), ElementsAre(1, 1, 1));
}

TEST(EvaluationBatchesTest, TheConfigDecidesIfItSaysSo) {
  EvaluationBatches batches = Following(2, true);
  batches.size = 300;
  EXPECT_THAT(Sizes(batches, Shaped({64}, 50257), 301), ElementsAre(300, 1));
  batches.size = 0;
  EXPECT_THAT(Sizes(batches, Shaped({3, 224, 224}), 301), ElementsAre(250, 51));
  EXPECT_THAT(Sizes(batches, Shaped({64}, 50257), 40), ElementsAre(32, 8));
}

TEST(EvaluationBatchesTest, TheBudgetDoesNotGrowWithTheWorkers) {
  for (const int64_t size : {0, 1, 300, 10000}) {
    for (const int64_t workers : {1, 2, 8, 32, 1000, 65536}) {
      const WorkerSample sample = BudgetedSample(size, workers, /*seed=*/1);
      const auto examples = static_cast<int64_t>(sample.examples.size());
      const auto chosen = static_cast<int64_t>(sample.workers.size());
      EXPECT_LE(examples * chosen, std::max<int64_t>(2 * size, 2048));
      EXPECT_GE(examples, workers <= 2 ? size : std::min<int64_t>(size, 256));
      EXPECT_GE(chosen, std::min<int64_t>(workers, 8));
      EXPECT_EQ(std::set(sample.examples.begin(), sample.examples.end()).size(), examples);
      EXPECT_LT(sample.workers.back(), workers);
    }
  }
}

TEST(EvaluationBatchesTest, SharesOfASampleAreWholeBatches) {
  const std::vector<int64_t> ids = ShareOfSplit(600, 0, 1);
  std::vector<size_t> sizes(4);
  for (int worker = 0; worker < 4; ++worker) {
    sizes[worker] = EvaluationBatches().ShareOf(Shaped({1}), Split::kTest, ids, worker, 4).size();
  }
  EXPECT_THAT(sizes, ElementsAre(0, 250, 250, 100));
}

TEST(EvaluationBatchesTest, TheAveragesSamplingErrorIsTakenOutWithinTheRange) {
  EXPECT_EQ(WithoutSamplingError(0.8936, 0.8936, 0.8986, 1), 0.8986);
  EXPECT_EQ(WithoutSamplingError(0.25, 0.5, 0.75, 1), 0.375);
  EXPECT_EQ(WithoutSamplingError(0.75, 0.5, 0.75, 1), 0.875);
  EXPECT_EQ(WithoutSamplingError(1, 0.5, 0.75, 1), 1);
  EXPECT_EQ(WithoutSamplingError(0, 2, 1, INFINITY), 0);
  EXPECT_EQ(WithoutSamplingError(5, 2, 1, INFINITY), 4);
  EXPECT_EQ(WithoutSamplingError(-3, -2, -1, INFINITY), -2);
  EXPECT_EQ(WithoutSamplingError(3, NAN, 1, INFINITY), 3);
}

TEST(EvaluationBatchesTest, ASampleHasAllClassesThatTakeTurns) {
  std::vector<int> counts(10);
  for (const int64_t id : BudgetedSample(10000, 20, /*seed=*/1).examples) ++counts[id % 10];
  for (const int count : counts) EXPECT_NEAR(count, 100, 35);
}

}  // namespace
}  // namespace starling
