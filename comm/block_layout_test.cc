#include "comm/block_layout.h"

#include <cstdint>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace starling {
namespace {

std::pair<int64_t, int64_t> SidesOf(const std::vector<int64_t>& shape) {
  const FlatMatrix matrix = AsMatrix(0, shape);
  return {matrix.rows, matrix.columns};
}

TEST(AsMatrix, FindsTheRowsOfEachKindOfLayer) {
  using Sides = std::pair<int64_t, int64_t>;
  EXPECT_EQ(SidesOf({}), Sides(1, 1));
  EXPECT_EQ(SidesOf({7}), Sides(1, 7));
  EXPECT_EQ(SidesOf({500, 1}), Sides(1, 500));
  EXPECT_EQ(SidesOf({3, 0, 5}), Sides(0, 0));
  EXPECT_EQ(SidesOf({1000, 8}), Sides(1000, 8));
  EXPECT_EQ(SidesOf({1, 197, 768}), Sides(197, 768));
  EXPECT_EQ(SidesOf({64, 32, 3, 3}), Sides(64, 288));
  EXPECT_EQ(SidesOf({64, 32, 5}), Sides(64, 160));
  EXPECT_EQ(SidesOf({8, 512, 256}), Sides(4096, 256));
}

}  // namespace
}  // namespace starling
