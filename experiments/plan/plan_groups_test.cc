// A partition learns from the plan which group each example of the data set belongs to.
#include <memory>
#include <string>
#include <vector>

#include "core/config/text.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/dataset.h"
#include "experiments/plan/plan.h"
#include "experiments/plan/resolve_experiment.h"
#include "gmock/gmock.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::google::protobuf::Empty;
using ::testing::ElementsAre;

// Eight examples of four writers.
class Written final : public Dataset {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const Empty&, const Context&) {
    return std::make_unique<Written>();
  }
  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split) const override { return static_cast<int64_t>(writers_.size()); }
  uint64_t fingerprint() const override { return 0; }
  absl::Status Read(Split, absl::Span<const int64_t>, uint64_t, Batch*) const override {
    return absl::OkStatus();
  }
  absl::Span<const int32_t> labels(Split) const override { return {}; }
  absl::Span<const int64_t> groups() const override { return writers_; }

 private:
  const DataSpec spec_{};
  const std::vector<int64_t> writers_ = {9, 9, 5, 7, 7, 7, 6, 5};
};
STARLING_REGISTER_PLUGIN(Dataset, Written, Empty, PluginFacts{"written", "for tests"});

TEST(PlanGroupsTest, EachWorkerOwnsAWriter) {
  Experiment config;
  TextLocations locations;
  std::vector<std::string> notes;
  CHECK_OK(ParseText(R"(workers: 4
                         algorithm { name: "allreduce" }
                         model { name: "quadratic" }
                         dataset { name: "written" }
                         partition { name: "natural" }
                         train { global_batch_size: 4 epochs: 1 })",
                     "e.txt", &config, &locations));
  CHECK_OK(ResolveExperiment(locations, &config, &notes));
  const auto plan = MakePlan(config, locations);
  ASSERT_TRUE(plan.ok()) << plan.status();
  EXPECT_THAT((*plan)->assignment.owned, ElementsAre(ElementsAre(2, 7), ElementsAre(6),
                                                     ElementsAre(3, 4, 5), ElementsAre(0, 1)));
}

}  // namespace
}  // namespace starling
