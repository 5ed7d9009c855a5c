#include "core/random/normal_values.h"

#include <utility>
#include <vector>

#include "core/ops/testing.h"
#include "core/random/random.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(NormalValuesTest, AreThoseOfRandomOnEveryVectorUnit) {
  for (const std::pair<double, double>& shape : {std::pair(0.0, 0.02), std::pair(1.0, 3.0)}) {
    std::vector<float> expected(300001);
    Random random(7);
    for (float& value : expected) {
      value = static_cast<float>(shape.first + shape.second * random.Normal());
    }
    ops::ForEachVectorUnit([&](const char* unit) {
      std::vector<float> values(expected.size());
      FillNormalValues(7, shape.first, shape.second, absl::MakeSpan(values));
      EXPECT_TRUE(values == expected) << unit;
    });
  }
}

}  // namespace
}  // namespace starling
