#include <cmath>
#include <vector>

#include "comm/testing/compressor_conformance.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using Vector = std::vector<double>;

double ErrorBound(const Vector& v) {
  double squares = 0, magnitudes = 0;
  for (double x : v) {
    squares += x * x;
    magnitudes += std::abs(x);
  }
  return squares - magnitudes * magnitudes / static_cast<double>(v.size());
}

INSTANTIATE_TEST_SUITE_P(Sign, CompressorConformanceTest,
                         testing::Values(CompressorCase{"Default", "sign", "", ErrorBound}),
                         CompressorCaseName);

TEST(SignTest, SendsTheMeanMagnitude) {
  EXPECT_EQ(SentAndReceived("sign", "", {3, -1, 0, -0.0, -4, 2, 1, 5, -2}),
            (Vector{2, -2, 2, 2, -2, 2, 2, 2, -2}));
}

TEST(SignTest, RefusesScalesThatNoSenderWrites) {
  const auto answer = [](double scale) {
    return AnswerTo("sign", "", 1, BytesOf({scale}) + BytesOf({'\1'})).code();
  };
  EXPECT_EQ(answer(1), absl::StatusCode::kOk);
  EXPECT_EQ(answer(-1), absl::StatusCode::kDataLoss);
  EXPECT_EQ(answer(NAN), absl::StatusCode::kDataLoss);
}

// It is a projection, times less than 2, so its error is at most the vector itself.
double SquaredLength(const Vector& v) {
  double squares = 0;
  for (double x : v) squares += x * x;
  return squares;
}

INSTANTIATE_TEST_SUITE_P(
    OneBit, CompressorConformanceTest,
    testing::Values(CompressorCase{"Default", "one_bit", "", SquaredLength},
                    CompressorCase{"Stretched", "one_bit", "stretch: true", SquaredLength},
                    CompressorCase{"OddChunks", "one_bit", "chunk: 13", SquaredLength}),
    CompressorCaseName);

TEST(OneBitTest, SendsTheMeanOfEachSideOfEachChunk) {
  EXPECT_EQ(SentAndReceived("one_bit", "chunk: 8", {9, 0, 1, 2, 7, 1, 2, 0, 5, -2}),
            (Vector{8, 1, 1, 1, 8, 1, 1, 1, 5, -2}));
}

TEST(OneBitTest, StretchesUntilTheErrorIsOrthogonalToTheChunk) {
  EXPECT_EQ(SentAndReceived("one_bit", "stretch: true", {13, 11, 9, 7}),
            (Vector{12.5, 12.5, 7.5, 7.5}));
  for (const Vector& exact : {Vector{3, 3, 3}, Vector{0, 0, -4, 0}}) {
    EXPECT_EQ(SentAndReceived("one_bit", "stretch: true", exact), exact);
  }
}

TEST(OneBitTest, KeepsALoneEntry) {
  const Vector sparse = {0, 0, 0, -4, 0, 0, 0, 0};
  EXPECT_EQ(SentAndReceived("one_bit", "", sparse), sparse);
}

TEST(OneBitTest, RefusesMeansThatNoSenderWrites) {
  const auto answer = [](double lower) {
    return AnswerTo("one_bit", "", 1, BytesOf({1.0, lower}) + BytesOf({'\1'})).code();
  };
  EXPECT_EQ(answer(-1), absl::StatusCode::kOk);
  EXPECT_EQ(answer(2), absl::StatusCode::kDataLoss);
  EXPECT_EQ(answer(-INFINITY), absl::StatusCode::kDataLoss);
  EXPECT_EQ(answer(NAN), absl::StatusCode::kDataLoss);
}

}  // namespace
}  // namespace starling
