// The defaults of Model that adapt the deprecated interface.
#include "models/model.h"

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/config/plugin_ref.pb.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Has two buckets and overrides nothing that computes.
class Unfinished : public Model {
 public:
  const Layout& layout() const override { return layout_; }
  absl::Status Initialize(uint64_t /*stream*/, Buffer /*x*/) override { return absl::OkStatus(); }
  absl::Status Bind(Buffer /*x*/, Buffer /*g*/) override { return absl::OkStatus(); }
  absl::Status VisitState(StateVisitor* /*visitor*/) override { return absl::OkStatus(); }

 private:
  Layout layout_ = {64, {}, {{0, 32}, {32, 32}}};
};

// Its loss is its stream, and its gradient 3 times the loss scale.
class OnePass final : public Unfinished {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const google::protobuf::Empty& /*config*/,
                                                       const Context& /*context*/) {
    return std::make_unique<OnePass>();
  }

  absl::StatusOr<StepResult> ForwardBackward(const Batch& batch, uint64_t stream,
                                             const BucketReady& ready) override {
    ++passes;
    loss_ = static_cast<double>(stream);
    ForwardDone();
    gradient = 3 * loss_scale();
    for (int bucket : {0, 1}) RETURN_IF_ERROR(ready(bucket));
    StepResult result;
    result.loss = AsBuffer(absl::MakeSpan(&loss_, 1));
    result.examples = batch.size;
    return result;
  }

  absl::Status Evaluate(const Batch& batch, MetricSums* sums) override {
    sums->targets += batch.size;
    return absl::OkStatus();
  }

  int passes = 0;
  double gradient = 0;

 private:
  double loss_ = 0;
};

STARLING_REGISTER_PLUGIN(Model, OnePass, google::protobuf::Empty,
                         PluginFacts{"one_pass", "for this test"});

class DeprecatedModelTest : public testing::Test {
 protected:
  DeprecatedModelTest() { batch_.size = 5; }

  absl::Status Step(double scale) {
    RETURN_IF_ERROR(model_.Forward(batch_, {}, /*stream=*/7, /*pass=*/0).status());
    return model_.Backward(0, AsBuffer(absl::MakeSpan(&scale, 1)), ready_).status();
  }

  OnePass model_;
  Batch batch_;
  std::vector<int> reported_;
  BucketReady ready_ = [this](int bucket) {
    reported_.push_back(bucket);
    return absl::OkStatus();
  };
};

TEST_F(DeprecatedModelTest, ForwardHasTheLossAndBackwardReportsTheBuckets) {
  const Forwarded forwarded = model_.Forward(batch_, {}, /*stream=*/7, /*pass=*/0).value();
  EXPECT_EQ(forwarded.values.as<double>()[0], 7);
  EXPECT_EQ(forwarded.targets, 5);
  ASSERT_EQ(model_.Backward(0, {}, ready_).status(), absl::OkStatus());
  EXPECT_EQ(reported_, (std::vector<int>{0, 1}));
  EXPECT_EQ(model_.passes, 1);
  EXPECT_EQ(model_.Backward(0, {}, ready_).status().code(), absl::StatusCode::kFailedPrecondition);
}

TEST_F(DeprecatedModelTest, OnlyANewLossScaleCostsASecondPass) {
  for (int passes : {2, 3}) {
    ASSERT_EQ(Step(1024), absl::OkStatus());
    EXPECT_EQ(model_.gradient, 3 * 1024);
    EXPECT_EQ(model_.passes, passes);
  }
  EXPECT_EQ(reported_, (std::vector<int>{0, 1, 0, 1}));
}

TEST_F(DeprecatedModelTest, AnErrorOfTheAlgorithmEndsTheReports) {
  ready_ = [this](int bucket) {
    reported_.push_back(bucket);
    return absl::AbortedError("no");
  };
  EXPECT_EQ(Step(1), absl::AbortedError("no"));
  EXPECT_EQ(reported_, std::vector<int>{0});
}

TEST_F(DeprecatedModelTest, Evaluates) {
  MetricSums sums;
  ASSERT_EQ(static_cast<Model&>(model_).Evaluate(batch_, {}, &sums).status(), absl::OkStatus());
  EXPECT_EQ(sums.targets, 5);
}

TEST_F(DeprecatedModelTest, IsRefusedAsAStage) {
  PluginRef ref;
  ref.set_name("one_pass");
  Model::Context context;
  EXPECT_EQ(Registry<Model>::Global().Create(ref, context).status(), absl::OkStatus());
  context.stages = 2;
  EXPECT_EQ(Registry<Model>::Global().Create(ref, context).status(),
            absl::InvalidArgumentError(
                "model \"one_pass\" cannot be cut into stages; pipeline.stages must be 1"));
}

TEST_F(DeprecatedModelTest, AModelWithNeitherInterfaceIsToldSo) {
  Unfinished model;
  MetricSums sums;
  const absl::Status passes =
      absl::UnimplementedError("a model must override Forward and Backward");
  EXPECT_EQ(model.Forward(batch_, {}, 0, 0).status(), passes);
  EXPECT_EQ(model.ForwardBackward(batch_, 0, ready_).status(), passes);
  EXPECT_EQ(model.Evaluate(batch_, &sums),
            absl::UnimplementedError("a model must override Evaluate"));
}

}  // namespace
}  // namespace starling
