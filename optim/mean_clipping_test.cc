#include "optim/mean_clipping.h"

#include <cmath>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "comm/sub_communicator.h"
#include "core/create_from_text.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/engine.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

using ::testing::DoubleEq;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

// Two tensors of one element, each in a bucket of its own.
Layout TwoNumbers() {
  std::vector<TensorInfo> tensors(2);
  tensors[0].name = "a";
  tensors[1].name = "b";
  tensors[0].shape = tensors[1].shape = {1};
  return MakeLayout(std::move(tensors), /*bucket_bytes=*/1, SizeOf(DType::kF64));
}

Engine::Parts PartsOf(Communicator* comm, const Layout* layout, const std::string& algorithm,
                      double max_norm) {
  Engine::Parts parts;
  parts.worker.comm = comm;
  parts.worker.layout = layout;
  parts.algorithm = *CreateFromText<Algorithm>(algorithm, "");
  parts.optimizer = *CreateFromText<Optimizer>("sgd", "");
  parts.dtype = DType::kF64;
  parts.clipping.max_norm = max_norm;
  return parts;
}

// Returns what the optimizer makes of this worker's gradient (a, b): the step of SGD with rate -1.
absl::StatusOr<std::vector<double>> Applied(Engine::Parts parts, double a, double b) {
  ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));
  StepInfo info;
  info.lr = -1;
  RETURN_IF_ERROR(engine->BeginStep(info));
  engine->g().as<double>()[0] = a;
  engine->g().as<double>()[kTensorPadding] = b;
  for (const int bucket : {0, 1}) RETURN_IF_ERROR(engine->BucketReady(bucket));
  RETURN_IF_ERROR(engine->EndStep());
  const auto x = engine->x().as<double>();
  return std::vector<double>{x[0], x[kTensorPadding]};
}

// The workers have (106, 0) and (-100, 8). Their mean (3, 4) has the norm 5.
TEST(MeanClippingTest, ScalesTheMeanAndOnlyIfThatIsTooLong) {
  const Layout layout = TwoNumbers();
  for (const std::string algorithm : {"allreduce", "powersgd"}) {
    for (const double max_norm : {0.0, 1.0, 6.0}) {
      const auto body = [&](Communicator* comm) -> absl::Status {
        const bool first = comm->rank() == 0;
        ASSIGN_OR_RETURN(const auto g, Applied(PartsOf(comm, &layout, algorithm, max_norm),
                                               first ? 106 : -100, first ? 0 : 8));
        const double factor = max_norm == 1 ? 0.2 : 1;
        EXPECT_THAT(g, ElementsAre(DoubleEq(3 * factor), DoubleEq(4 * factor)));
        return absl::OkStatus();
      };
      EXPECT_EQ(RunWorkers(2, 1, body), absl::OkStatus()) << algorithm << " " << max_norm;
    }
  }
}

// Two replicas of two stages, which are placed in opposite orders. The stages have the means (3, 4)
// and (12, 4), where 4 belongs to a tied tensor. So the norm is 13.
TEST(MeanClippingTest, APipelineHasOneNormInWhichTiedWeightsCountOnce) {
  const std::vector<std::vector<int>> replicas = {{0, 1}, {3, 2}};
  const auto body = [&](Communicator* comm) -> absl::Status {
    const int replica = comm->rank() / 2, stage = replicas[replica][0] == comm->rank() ? 0 : 1;
    Layout layout = TwoNumbers();
    layout.stage = stage;
    layout.tensors[1].stages = {0, 1};
    SubCommunicator peers(comm, replica, {replicas[0][stage], replicas[1][stage]});
    Engine::Parts parts = PartsOf(&peers, &layout, "allreduce", 6.5);
    parts.clipping.stages = replicas[replica];
    parts.clipping.world = comm;
    const double mean = stage == 0 ? 3 : 12, noise = replica == 0 ? 50 : -50;
    ASSIGN_OR_RETURN(const auto g, Applied(std::move(parts), mean + noise, 4 - noise));
    EXPECT_THAT(g, ElementsAre(mean / 2, 2));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(4, 1, body), absl::OkStatus());
}

TEST(MeanClippingTest, IsRefusedWhereItWouldBeWrong) {
  const auto refusal = [](const Layout& layout, const std::string& algorithm, double max_norm) {
    return RunWorkers(1, 1,
                      [&](Communicator* comm) {
                        return Engine::Start(PartsOf(comm, &layout, algorithm, max_norm)).status();
                      })
        .ToString();
  };
  Layout layout = TwoNumbers();
  EXPECT_THAT(refusal(layout, "diloco", 1), HasSubstr("forms no mean gradient"));
  EXPECT_THAT(refusal(layout, "allreduce", -1), HasSubstr("must be at least 0"));
  EXPECT_THAT(refusal(layout, "allreduce", NAN), HasSubstr("must be at least 0"));
  layout.outputs = 8;
  EXPECT_THAT(refusal(layout, "allreduce", 1), HasSubstr("the ranks of the replica's stages"));
}

}  // namespace
}  // namespace starling
