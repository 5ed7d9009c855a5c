#include "models/model.h"

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "core/config/plugin_ref.pb.h"
#include "core/registry.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Ignores Context::stages.
class AlwaysWhole final : public Model {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const google::protobuf::Empty& /*config*/,
                                                       const Context& /*context*/) {
    return std::make_unique<AlwaysWhole>();
  }

  const Layout& layout() const override { return layout_; }
  absl::Status Initialize(uint64_t, Buffer) override { return absl::OkStatus(); }
  absl::Status Bind(Buffer, Buffer) override { return absl::OkStatus(); }
  absl::StatusOr<Forwarded> Forward(const Batch&, Buffer, uint64_t, int) override {
    return Forwarded();
  }
  absl::StatusOr<Buffer> Backward(int, Buffer, const BucketReady&) override { return Buffer(); }
  absl::StatusOr<Buffer> Evaluate(const Batch&, Buffer, MetricSums*) override { return Buffer(); }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  Layout layout_;
};

STARLING_REGISTER_PLUGIN(Model, AlwaysWhole, google::protobuf::Empty,
                         PluginFacts{"always_whole", "for this test"});

TEST(ModelRegistry, RefusesAWholeModelAsAStage) {
  PluginRef ref;
  ref.set_name("always_whole");
  Model::Context context;
  EXPECT_EQ(Registry<Model>::Global().Create(ref, context).status(), absl::OkStatus());
  context.stages = 2;
  EXPECT_EQ(Registry<Model>::Global().Create(ref, context).status(),
            absl::InvalidArgumentError(
                "model \"always_whole\" cannot be cut into stages; pipeline.stages must be 1"));
}

}  // namespace
}  // namespace starling
