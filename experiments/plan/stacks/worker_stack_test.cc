#include "experiments/plan/stacks/worker_stack.h"

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "comm/compute_pool.h"
#include "comm/compute_slots.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "models/model.h"

namespace starling {
namespace {

using ::testing::ElementsAre;

// A worker's loss and its one gradient are its stream. Each pass notes who has taken part.
class Noting final : public Model {
 public:
  const Layout& layout() const override { return layout_; }
  absl::Status Initialize(uint64_t, Buffer) override { return absl::OkStatus(); }
  absl::Status Bind(Buffer, Buffer) override { return absl::OkStatus(); }
  absl::StatusOr<Forwarded> Forward(const Batch&, Buffer, uint64_t, int) override {
    return absl::UnimplementedError("only stacked passes");
  }
  absl::StatusOr<Buffer> Backward(int, Buffer, const BucketReady&) override { return Buffer(); }
  absl::StatusOr<Buffer> Evaluate(const Batch&, Buffer, MetricSums*) override { return Buffer(); }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

  absl::Status StackedPass(absl::Span<StackedWorker> workers,
                           const StackedVectors& vectors) override {
    std::string& present = passes.emplace_back();
    for (size_t w = 0; w < workers.size(); ++w) {
      present += workers[w].model == nullptr ? '.' : 'x';
      if (workers[w].model == nullptr) continue;
      const auto value = static_cast<double>(workers[w].stream);
      vectors.g.as<double>()[w] = vectors.losses.as<double>()[w] = value;
      workers[w].forwarded.targets = 1;
    }
    return status;
  }

  std::vector<std::string> passes;
  absl::Status status;

 private:
  Layout layout_;
};

class WorkerStackTest : public testing::Test {
 protected:
  void Begin(int index, uint64_t stream) { stack_->Begin(index, &model_, &batch_, stream); }
  void ExpectEnd(int index, double stream) {
    EXPECT_EQ(stack_->End(index).value().values.as<double>()[0], stream);
    EXPECT_EQ(stack_->g(index).as<double>()[0], stream);
  }

  Noting model_;
  Batch batch_;
  std::unique_ptr<ComputePool> pool_ = std::make_unique<ComputePool>(2);
  const std::unique_ptr<WorkerStack> stack_ =
      WorkerStack::Create(3, 1, DType::kF64, Place::kHost, pool_.get()).value();

  void TearDown() override { pool_.reset(); }
};

TEST_F(WorkerStackTest, InASimulationAPassHasAllWhoHaveBegun) {
  for (const int index : {2, 0, 1}) Begin(index, 10 + index);
  for (const int index : {0, 1, 2}) ExpectEnd(index, 10 + index);
  Begin(0, 20);
  Begin(2, 22);
  ExpectEnd(2, 22);
  Begin(1, 21);
  ExpectEnd(0, 20);
  EXPECT_EQ(stack_->g(1).as<double>()[0], 11);
  ExpectEnd(1, 21);
  EXPECT_THAT(model_.passes, ElementsAre("xxx", "x.x", ".x."));
}

TEST_F(WorkerStackTest, ThreadsWaitForEachOtherButNotForOneThatHasEnded) {
  ComputeSlots slots(3);
  std::vector<std::thread> threads;
  threads.reserve(3);
  slots.Acquire();  // for a worker that still runs, so that nobody gives up
  std::vector<int> steps = {50, 50, 52};
  for (int index = 0; index < 3; ++index) {
    threads.emplace_back([&, index] {
      slots.Acquire();
      for (int step = 0; step < steps[index]; ++step) {
        Begin(index, 3 * step + index);
        ExpectEnd(index, 3 * step + index);
      }
      slots.Release();
    });
  }
  threads[0].join();
  threads[1].join();
  slots.Release();
  threads[2].join();
  std::vector<std::string> expected(50, "xxx");
  expected.resize(52, "..x");
  EXPECT_EQ(model_.passes, expected);
}

TEST_F(WorkerStackTest, AllWhoTakePartGetTheError) {
  model_.status = absl::InvalidArgumentError("no");
  Begin(0, 0);
  Begin(1, 1);
  EXPECT_EQ(stack_->End(0).status(), model_.status);
  EXPECT_EQ(stack_->End(1).status(), model_.status);
}

}  // namespace
}  // namespace starling
