#include "data/own_examples.h"

#include <array>
#include <cstdint>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;
using testing::UnorderedElementsAre;
using By = DealtExamples::By;

// Its validation split is its test split.
struct LabelsAndGroups final : Dataset {
  const DataSpec& spec() const override { return no_fields; }
  int64_t size(Split split) const override { return sizes[split != Split::kTrain]; }
  uint64_t fingerprint() const override { return 0; }
  absl::Status Read(Split, absl::Span<const int64_t>, uint64_t, Batch*) const override {
    return absl::UnimplementedError("no example is read");
  }
  absl::Span<const int32_t> labels(Split split) const override {
    return classes[split != Split::kTrain];
  }
  absl::Span<const int64_t> groups() const override { return users[0]; }
  absl::Span<const int64_t> groups_in(Split split) const override {
    return users[split != Split::kTrain];
  }

  DataSpec no_fields;
  std::array<int64_t, 2> sizes = {4, 6};
  std::array<std::vector<int32_t>, 2> classes = {{{0, 0, 0, 1}, {0, 0, 0, 1, 1, 2}}};
  std::array<std::vector<int64_t>, 2> users = {{{70, 70, -3, -3}, {-3, 70, 5, 70, -3, -3}}};
};

DealtExamples Deal(const Dataset& data, const Assignment& assignment, bool by_group = false,
                   uint64_t seed = 1) {
  return DealOwnExamples(data, Split::kTest, assignment, /*workers=*/2, by_group, seed);
}

TEST(OwnExamplesTest, WorkersWithWholeGroupsGetTheirGroups) {
  for (const bool by_group : {true, false}) {
    const DealtExamples own = Deal(LabelsAndGroups(), {false, {{0, 1}, {2, 3}}}, by_group);
    EXPECT_EQ(own.by, By::kGroup);
    EXPECT_THAT(own.of_worker, ElementsAre(ElementsAre(1, 3), ElementsAre(0, 4, 5)));
  }
}

TEST(OwnExamplesTest, ClassesAreSharedAsInTraining) {
  const DealtExamples own = Deal(LabelsAndGroups(), {false, {{0, 2}, {1, 3}}});
  EXPECT_EQ(own.by, By::kClass);
  ASSERT_THAT(own.of_worker, ElementsAre(SizeIs(2), ElementsAre(testing::Lt(3), 3, 4)));
  EXPECT_THAT((std::vector{own.of_worker[0][0], own.of_worker[0][1], own.of_worker[1][0]}),
              UnorderedElementsAre(0, 1, 2));
}

TEST(OwnExamplesTest, UnknownAndHeldOutGroups) {
  const Assignment whole = {false, {{0, 1}, {2, 3}}};
  LabelsAndGroups data;
  data.users[1].assign(6, 5);
  EXPECT_THAT(Deal(data, whole, /*by_group=*/true).of_worker, ElementsAre(IsEmpty(), IsEmpty()));
  EXPECT_EQ(Deal(data, whole).by, By::kClass);
  data.users[1].clear();
  EXPECT_EQ(Deal(data, whole, /*by_group=*/true).by, By::kClass);
}

TEST(OwnExamplesTest, SharedExamplesAreDealtEvenlyByTheSeed) {
  LabelsAndGroups data;
  data.sizes[1] = 100;
  const DealtExamples own = Deal(data, {true, {}}, /*by_group=*/true);
  EXPECT_EQ(own.by, By::kNothing);
  EXPECT_THAT(own.of_worker, ElementsAre(SizeIs(50), SizeIs(50)));
  EXPECT_EQ(Deal(data, {true, {}}).of_worker, own.of_worker);
  EXPECT_NE(Deal(data, {true, {}}, false, /*seed=*/2).of_worker, own.of_worker);
}

TEST(OwnExamplesTest, RoundingFavoursNoWorker) {
  LabelsAndGroups data;
  data.sizes[1] = 1;
  data.classes = {};
  data.users = {};
  int first = 0;
  for (uint64_t seed = 0; seed < 4000; ++seed) {
    const DealtExamples own = Deal(data, {false, {{0}, {1, 2, 3}}}, false, seed);
    ASSERT_THAT(own.of_worker, UnorderedElementsAre(IsEmpty(), ElementsAre(0)));
    first += own.of_worker[1].empty() ? 1 : 0;
  }
  EXPECT_NEAR(first, 1000, 137);  // five standard deviations
}

}  // namespace
}  // namespace starling
