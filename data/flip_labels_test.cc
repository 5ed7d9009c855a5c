#include "data/flip_labels.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;

DataSpec Spec(std::vector<FieldSpec> fields, int64_t classes = 5) {
  DataSpec spec;
  spec.fields = std::move(fields);
  spec.classes = classes;
  return spec;
}

TEST(FlipLabelsTest, TheFieldIsCalledLabelOrIsTheLast) {
  const FieldSpec label = {"label", {}, DType::kI64}, ids = {"ids", {}, DType::kI64};
  const FieldSpec numbers = {"x", {}, DType::kF32};
  EXPECT_EQ(LabelFieldOf(Spec({label, ids})), 0u);
  EXPECT_EQ(LabelFieldOf(Spec({numbers, ids})), 1u);
  EXPECT_EQ(LabelFieldOf(Spec({ids, numbers})), std::nullopt);
  EXPECT_EQ(LabelFieldOf(Spec({numbers, label}, /*classes=*/1)), std::nullopt);
  EXPECT_EQ(LabelFieldOf(Spec({})), std::nullopt);
}

TEST(FlipLabelsTest, ReversesTheClassesAndNothingElse) {
  const std::vector<int64_t> values = {0, 1, 2, kNoTarget, 4};
  Batch batch;
  for (const int field : {0, 1}) {
    const auto to = ReserveField(&batch, field, 5, {}, DType::kI64).as<int64_t>();
    std::copy(values.begin(), values.end(), to.begin());
  }
  FlipLabels(Spec({{"label", {}, DType::kI64}, {"ids", {}, DType::kI64}}), &batch);
  EXPECT_THAT(batch.fields[0].buffer().as<int64_t>(), ElementsAre(4, 3, 2, kNoTarget, 0));
  EXPECT_THAT(batch.fields[1].buffer().as<int64_t>(), testing::ElementsAreArray(values));
}

}  // namespace
}  // namespace starling
