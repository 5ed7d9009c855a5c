#include "experiments/prediction/checked_range.h"

#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "core/config/text.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

std::vector<std::string> RangeNotes(const std::string& text, int workers, bool is_pipeline) {
  ClusterSpec cluster;
  CHECK_OK(ParseText(text, "cluster", &cluster));
  CHECK_OK(CompleteCluster(&cluster));
  return BeyondCheckedRange(cluster, workers, is_pipeline);
}

TEST(CheckedRange, EndsAt64Workers) {
  EXPECT_THAT(RangeNotes("", 64, false), IsEmpty());
  EXPECT_THAT(RangeNotes("", 65, false), ElementsAre(HasSubstr("64 workers, and these are 65.")));
}

TEST(CheckedRange, HasLongerLinksForPipelines) {
  const std::string far = "site { name: 'a' nodes: 4 latency_us: 50000 }";
  EXPECT_THAT(RangeNotes(far + " tcp_initial_window_mb: 1", 4, true), IsEmpty());
  EXPECT_THAT(RangeNotes(far, 4, true), ElementsAre(HasSubstr("sets tcp_initial_window_mb")));
  EXPECT_THAT(RangeNotes(far, 4, false),
              ElementsAre(HasSubstr("delay of 50 ms, and predictions were checked up to 10 ms")));
}

TEST(CheckedRange, CountsOnlyTheLinksThatWorkersUse) {
  const std::string two = R"(workers_per_node: 2 site { name: "a" nodes: 3 } site { name: "b" }
                             site_link { a: "a" b: "b" gbps: 0.005 latency_us: 80000 })";
  EXPECT_THAT(RangeNotes(two, 6, true), IsEmpty());
  EXPECT_THAT(RangeNotes(two, 7, true),
              ElementsAre(HasSubstr("delay of 80 ms"), HasSubstr("slow start"),
                          HasSubstr("carries 5 Mbit/s"), HasSubstr("The links differ")));
  EXPECT_THAT(RangeNotes("workers_per_node: 2 nic_gbps: 0.001", 2, false), IsEmpty());
}

}  // namespace
}  // namespace starling
