#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor.h"
#include "comm/testing/compressor_conformance.h"
#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using Vector = std::vector<double>;

// The share D of a Gaussian's variance that the best even levels lose (Max, 1960).
const std::map<int, double> kDistortion = {
    {1, 0.3634}, {2, 0.1188}, {3, 0.03744}, {4, 0.01154}, {8, 0.0000876}};

double Dot(const Vector& a, const Vector& b) {
  double sum = 0;
  for (size_t i = 0; i < a.size(); ++i) sum += a[i] * b[i];
  return sum;
}

Vector Normal(int64_t count) {
  Random random(StreamKey(1, Purpose::kTest, 0, count));
  Vector values(count);
  for (double& value : values) value = random.Normal();
  return values;
}

Vector Received(int bits, const Vector& values, uint64_t stream = 0) {
  return SentAndReceived("hadamard", absl::StrCat("bits: ", bits), values, stream);
}

std::vector<CompressorCase> Cases() {
  std::vector<CompressorCase> cases;
  for (const auto& [bits, distortion] : kDistortion) {
    const auto bound = [share = distortion / (1 - distortion)](const Vector& v) {
      return share * Dot(v, v);
    };
    cases.push_back({absl::StrCat("Bits", bits), "hadamard", absl::StrCat("bits: ", bits), bound});
  }
  return cases;
}

INSTANTIATE_TEST_SUITE_P(Hadamard, CompressorConformanceTest, testing::ValuesIn(Cases()),
                         CompressorCaseName);

TEST(HadamardTest, FollowsItsEquations) {
  constexpr int kBlock = 256;
  constexpr uint64_t kDraw = 3;
  const Vector x = Normal(kBlock);
  Random random(StreamKey(kDraw, Purpose::kCompression, 0, 0));
  Vector signs;
  while (signs.size() < kBlock) {
    const uint32_t word = random.Next32();
    for (int bit = 0; bit < 32; ++bit) signs.push_back((word >> bit & 1) != 0 ? -1 : 1);
  }
  const auto entry = [&](int row, int column) {
    return (__builtin_parity(row & column) != 0 ? -1 : 1) * signs[column];
  };
  for (const auto& [bits, distance] : {std::pair(1, 1.596), {3, 0.586}, {8, 0.0308}}) {
    const double top = (1 << (bits - 1)) - 0.5;
    Vector expected(kBlock);
    for (int row = 0; row < kBlock; ++row) {
      double y = 0;
      for (int i = 0; i < kBlock; ++i)
        y += entry(row, i) * x[i] / (distance * std::sqrt(Dot(x, x)));
      const double level = std::clamp(std::floor(y) + 0.5, -top, top);
      for (int i = 0; i < kBlock; ++i) expected[i] += entry(row, i) * level;
    }
    const double scale = Dot(x, x) / Dot(x, expected);
    const Vector received = Received(bits, x, kDraw);
    for (int i = 0; i < kBlock; ++i) ASSERT_NEAR(received[i], scale * expected[i], 1e-12) << bits;
  }
}

TEST(HadamardTest, ItsErrorsAverageOutOverStreams) {
  constexpr int kDraws = 400;
  const Vector x = Normal(256);
  Vector error(x.size());
  for (int draw = 0; draw < kDraws; ++draw) {
    const Vector received = Received(1, x, draw);
    for (size_t i = 0; i < x.size(); ++i) error[i] += (received[i] - x[i]) / kDraws;
  }
  const double of_one_draw = kDistortion.at(1) / (1 - kDistortion.at(1)) * Dot(x, x);
  EXPECT_LT(Dot(error, error), 1.3 * of_one_draw / kDraws);
}

TEST(HadamardTest, ALoneEntryArrivesAsItWas) {
  for (const auto& [bits, distortion] : kDistortion) {
    for (const double value : {3.0, -1e-280, 1e300}) {
      EXPECT_NEAR(Received(bits, {value})[0] / value, 1, 1e-12) << bits;
    }
  }
}

TEST(HadamardTest, KeepsZerosAndInfinitiesInTheirBlocks) {
  Vector values = Normal(3 * 256);
  std::fill_n(values.begin(), 256, 0);
  values[300] = INFINITY;
  const Vector received = Received(2, values);
  for (int i = 0; i < 256; ++i) {
    ASSERT_EQ(received[i], 0);
    ASSERT_FALSE(std::isfinite(received[256 + i]));
    ASSERT_TRUE(std::isfinite(received[512 + i]));
  }
}

// Returns what arrives of `tensors`, which are encoded together in `type`.
Vector ReceivedTogether(Vector values, const std::vector<Range>& tensors, DType type) {
  const auto compressor = CreateFromText<Compressor>("hadamard", "").value();
  const auto& codec = dynamic_cast<const BlockwiseCompressor&>(*compressor);
  const Buffer wide = AsBuffer(absl::MakeSpan(values));
  const Arena typed(wide.count, type);
  const Arena message(wide.count + 256 * static_cast<int64_t>(tensors.size()), DType::kByte);
  std::vector<FlatMatrix> vectors;
  vectors.reserve(tensors.size());
  for (const Range& tensor : tensors) vectors.push_back({tensor.offset, 1, tensor.count});
  const BlockLayout layout(&codec, vectors, type);
  const std::vector<BlockRun> runs = layout.RunsIn({0, layout.bytes()});
  ops::Convert(wide, typed.buffer());
  codec.EncodeBlocks(runs, typed.buffer(), 7, message.buffer());
  EXPECT_TRUE(codec.DecodeBlocks(runs, {{1, message.buffer()}}, 7, /*adds=*/false, typed.buffer()));
  ops::Convert(typed.buffer(), wide);
  return values;
}

// The large one is divided among threads.
TEST(HadamardTest, TensorsOfOneCallDoNotAffectEachOther) {
  const std::vector<Range> tensors = {{0, 5}, {32, 600'001}, {600'033, 256}};
  Vector expected = Normal(600'300);
  const Vector together = ReceivedTogether(expected, tensors, DType::kF64);
  for (const Range& tensor : tensors) expected = ReceivedTogether(expected, {tensor}, DType::kF64);
  EXPECT_EQ(together, expected);
}

TEST(HadamardTest, TakesNarrowTypesAndAnyMagnitude) {
  for (const auto& [type, magnitude] : {std::pair(DType::kF32, 1e-30),
                                        {DType::kF32, 1e35},
                                        {DType::kBF16, 1e-30},
                                        {DType::kF16, 1e4}}) {
    Vector values = Normal(1000);
    for (double& value : values) value *= magnitude;
    Vector error = ReceivedTogether(values, {{0, 1000}}, type);
    for (size_t i = 0; i < values.size(); ++i) error[i] -= values[i];
    EXPECT_NEAR(Dot(error, error) / Dot(values, values), kDistortion.at(4), 0.002) << magnitude;
  }
}

TEST(HadamardTest, RefusesOtherWidths) {
  EXPECT_EQ(CreateFromText<Compressor>("hadamard", "bits: 6").status().code(),
            absl::StatusCode::kInvalidArgument);
}

TEST(HadamardTest, RefusesWhatNoSenderWrites) {
  const auto answer = [](double scale) {
    return AnswerTo("hadamard", "bits: 1", 1, BytesOf({scale}) + std::string(32, 'x')).code();
  };
  EXPECT_EQ(answer(1), absl::StatusCode::kOk);
  EXPECT_EQ(answer(-1), absl::StatusCode::kDataLoss);
  EXPECT_EQ(answer(NAN), absl::StatusCode::kDataLoss);
}

}  // namespace
}  // namespace starling
