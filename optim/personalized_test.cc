#include "optim/personalized.h"

#include <string>
#include <vector>

#include "core/create_from_text.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/engine_run.h"

namespace starling {
namespace {

absl::StatusOr<TestRunResult> WithLocal(const TestRun& run, const std::vector<std::string>& local) {
  return TrainEngines(run, [&](Engine::Parts* parts) {
    parts->local_parameters = local;
    parts->local_optimizer = *CreateFromText<Optimizer>("sgd", run.optimizer_config);
  });
}

// The coordinates of the quadratics are independent, so each kind has a twin without the other.
TEST(PersonalizedTest, LocalTensorsTrainAloneAndTheOthersAsEver) {
  const Layout layout = TestLayout(1, DType::kF64);
  for (const char* algorithm : {"gossip", "allreduce", "diloco", "gradient_tracking", "sgp"}) {
    TestRun run = RunOver(TestTopology("ring", 4), algorithm, "");
    run.optimizer_config = "momentum: 0.5";
    TestRun alone = run;
    alone.algorithm = "gossip";
    alone.every_steps = run.steps + 2;
    const TestRunResult together = WithLocal(run, {}).value();
    const Matrix apart = WithLocal(alone, {}).value().x;
    Matrix expected = together.x;
    int64_t k = 0, local_size = 0;
    for (size_t t = 0; t < layout.tensors.size(); k += layout.tensors[t++].count) {
      if (t % 2 == 1) continue;
      local_size += layout.buckets[t].count;
      for (int rank = 0; rank < 4; ++rank) {
        std::copy_n(&apart[rank][k], layout.tensors[t].count, &expected[rank][k]);
      }
    }
    for (const int64_t bucket_bytes : {1, 600, 1 << 20}) {
      run.bucket_bytes = bucket_bytes;
      const auto result = WithLocal(run, {layout.tensors[0].name, layout.tensors[2].name}).value();
      EXPECT_TRUE(SameBits(result.x, expected)) << algorithm << ", buckets of " << bucket_bytes;
      EXPECT_EQ(result.bytes_sent * layout.size, together.bytes_sent * (layout.size - local_size))
          << algorithm;
    }
  }
}

TEST(PersonalizedTest, NeedsTensorsOfBothKinds) {
  const TestRun run = RunOver(TestTopology("ring", 2), "gossip", "");
  for (const char* pattern : {"*", "none"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(WithLocal(run, {pattern}).status())) << pattern;
  }
}

}  // namespace
}  // namespace starling
