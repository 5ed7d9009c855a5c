#include "optim/engine.h"

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/create_from_text.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

using ::testing::Each;
using ::testing::HasSubstr;

class EngineTest : public testing::Test {
 protected:
  // Gossip over all workers, after an SGD update with momentum 1/2.
  Engine::Parts PartsOf(Communicator* comm) {
    Engine::Parts parts;
    parts.worker.comm = comm;
    parts.worker.layout = &layout_;
    parts.worker.topology = comm->size() == 1 ? alone_.get() : pair_.get();
    parts.algorithm = *CreateFromText<Algorithm>("gossip", "order: ATC");
    parts.optimizer = *CreateFromText<Optimizer>("sgd", "momentum: 0.5");
    parts.dtype = DType::kF64;
    return parts;
  }

  // A step with learning rate 1 whose gradient is `value` everywhere.
  static absl::Status StepWith(double value, int64_t step, Engine* engine) {
    StepInfo info;
    info.step = info.round = step;
    info.lr = info.lr_max = 1;
    RETURN_IF_ERROR(engine->BeginStep(info));
    for (double& g : engine->g().as<double>()) g = value;
    for (int b = 0; b < engine->buckets(); ++b) RETURN_IF_ERROR(engine->BucketReady(b));
    return engine->EndStep();
  }

  // Returns why an engine does not start once `spoil` has changed its parts.
  std::string Refusal(const std::function<void(Engine::Parts*)>& spoil) {
    const absl::Status status = RunWorkers(1, 1, [&](Communicator* comm) {
      Engine::Parts parts = PartsOf(comm);
      spoil(&parts);
      return Engine::Start(std::move(parts)).status();
    });
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << status;
    return std::string(status.message());
  }

  static Layout TwoBuckets() {
    std::vector<TensorInfo> tensors(2);
    tensors[0].name = "a";
    tensors[1].name = "b";
    tensors[0].shape = tensors[1].shape = {kTensorPadding};
    return MakeLayout(std::move(tensors), /*bucket_bytes=*/1, SizeOf(DType::kF64));
  }

  const Layout layout_ = TwoBuckets();
  const std::shared_ptr<const Topology> alone_ = TestTopology("complete", 1);
  const std::shared_ptr<const Topology> pair_ = TestTopology("complete", 2);
};

TEST_F(EngineTest, ACallersLoopTrainsTheCallersParameters) {
  const auto worker = [&](Communicator* comm) -> absl::Status {
    std::vector<double> x(layout_.size, 10);
    Engine::Parts parts = PartsOf(comm);
    parts.x = AsBuffer(absl::MakeSpan(x));
    ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));
    // The mean gradient is 2, so the updates are 2 and 2 + 1.
    for (int step = 0; step < 2; ++step) {
      RETURN_IF_ERROR(StepWith(1 + 2 * comm->rank(), step, engine.get()));
    }
    EXPECT_THAT(x, Each(5));
    return engine->Quiesce();
  };
  EXPECT_EQ(RunWorkers(2, 2, worker), absl::OkStatus());
}

TEST_F(EngineTest, AFreshEngineResumesFromTheState) {
  const auto worker = [&](Communicator* comm) -> absl::Status {
    ASSIGN_OR_RETURN(const auto first, Engine::Start(PartsOf(comm)));
    RETURN_IF_ERROR(StepWith(2, 0, first.get()));
    RETURN_IF_ERROR(first->Quiesce());
    TensorSaver saver(&layout_);
    RETURN_IF_ERROR(first->VisitState(&saver));

    ASSIGN_OR_RETURN(const auto second, Engine::Start(PartsOf(comm)));
    TensorLoader loader(&layout_, &saver.tensors());
    RETURN_IF_ERROR(second->VisitState(&loader));
    RETURN_IF_ERROR(StepWith(2, 1, second.get()));
    EXPECT_THAT(second->x().as<double>(), Each(-5));
    return loader.CheckAllUsed();
  };
  EXPECT_EQ(RunWorkers(1, 1, worker), absl::OkStatus());
}

TEST_F(EngineTest, ACallOutOfOrderIsRefusedAndChangesNothing) {
  const auto worker = [&](Communicator* comm) -> absl::Status {
    ASSIGN_OR_RETURN(const auto engine, Engine::Start(PartsOf(comm)));
    EXPECT_EQ(engine->BucketReady(0).message(), "BucketReady was called before BeginStep");
    EXPECT_EQ(engine->EndStep().message(), "EndStep was called before BeginStep");
    StepInfo info;
    info.lr = 1;
    RETURN_IF_ERROR(engine->BeginStep(info));
    for (double& g : engine->g().as<double>()) g = 1;
    EXPECT_EQ(engine->BeginStep(info).message(), "BeginStep was called in step 0, before EndStep");
    EXPECT_EQ(engine->Quiesce().message(), "Quiesce was called in step 0, before EndStep");
    EXPECT_EQ(engine->BucketReady(1).message(),
              "bucket 1 was handed over after 0 of 2 buckets; each comes once, in order");
    RETURN_IF_ERROR(engine->BucketReady(0));
    EXPECT_EQ(engine->EndStep().message(), "the step ends after 1 of 2 buckets were handed over");
    RETURN_IF_ERROR(engine->BucketReady(1));
    EXPECT_TRUE(absl::IsFailedPrecondition(engine->BucketReady(2)));
    RETURN_IF_ERROR(engine->EndStep());
    EXPECT_THAT(engine->x().as<double>(), Each(-1));
    return engine->Quiesce();
  };
  EXPECT_EQ(RunWorkers(1, 1, worker), absl::OkStatus());
}

TEST_F(EngineTest, PartsThatDoNotFitAreNamed) {
  EXPECT_THAT(Refusal([](Engine::Parts* parts) { parts->optimizer.reset(); }),
              HasSubstr("needs a communicator, a layout, an algorithm and an optimizer"));
  EXPECT_THAT(Refusal([](Engine::Parts* parts) { parts->worker.topology = nullptr; }),
              HasSubstr("the algorithm needs a topology"));
  EXPECT_THAT(Refusal([&](Engine::Parts* parts) { parts->worker.topology = pair_.get(); }),
              HasSubstr("the topology has 2 workers, and the communicator has 1"));
  std::vector<float> few(3);
  EXPECT_THAT(Refusal([&](Engine::Parts* parts) { parts->g = AsBuffer(absl::MakeSpan(few)); }),
              HasSubstr("g has 3 elements of F32; it must have 64 of F64"));
}

}  // namespace
}  // namespace starling
