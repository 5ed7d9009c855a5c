#include <cstdint>
#include <vector>

#include "core/config/plugin_ref.pb.h"
#include "data/partitions/size_skew/size_skew.pb.h"
#include "data/testing/partition_conformance.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

PluginRef Skew(double alpha, int64_t min_examples = 1) {
  built_in::SizeSkewConfig config;
  config.set_alpha(alpha);
  config.set_min_examples(min_examples);
  PluginRef ref;
  ref.set_name("size_skew");
  ref.mutable_config()->PackFrom(config);
  return ref;
}

std::vector<int64_t> Sizes(const PluginRef& ref, int workers, uint64_t seed, int64_t examples) {
  const Assignment assignment = Assign(ref, workers, seed, examples, {}, 0).value();
  std::vector<int64_t> sizes;
  sizes.reserve(assignment.owned.size());
  for (const auto& owned : assignment.owned) sizes.push_back(static_cast<int64_t>(owned.size()));
  return sizes;
}

INSTANTIATE_TEST_SUITE_P(Extreme, PartitionConformance, testing::Values(Skew(0.001)),
                         PartitionCaseName);

// The expected sum of the squares of Dirichlet(alpha) over n workers is (alpha + 1) / (n alpha +
// 1).
TEST(SizeSkewTest, SharesHaveTheSecondMomentOfDirichlet) {
  constexpr int kSeeds = 400;
  for (const double alpha : {0.5, 4.0}) {
    double squares = 0;
    for (int seed = 0; seed < kSeeds; ++seed) {
      for (const int64_t size : Sizes(Skew(alpha), 4, seed, 504)) {
        squares += static_cast<double>((size - 1) * (size - 1)) / (500 * 500);
      }
    }
    EXPECT_NEAR(squares / kSeeds, (alpha + 1) / (4 * alpha + 1), 0.025);  // 3 standard errors
  }
}

TEST(SizeSkewTest, EveryWorkerGetsTheMinimum) {
  EXPECT_THAT(Sizes(Skew(0.001, 10), 3, 1, 100), testing::UnorderedElementsAre(10, 10, 80));
  EXPECT_THAT(Sizes(Skew(1e9, 10), 4, 1, 100), testing::Each(25));
  EXPECT_EQ(Assign(Skew(1, 40), 3, 1, 100, {}, 0).status().message(),
            "partition \"size_skew\": 100 examples are too few to give each of 3 workers 40; "
            "min_examples can be 33 at most");
}

}  // namespace
}  // namespace starling
