// comm/quantized_mean_test.cc has the guarantees, for two nodes and for more.
#include <cmath>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor.h"
#include "comm/testing/awkward_gradients.h"
#include "comm/testing/compressor_conformance.h"
#include "core/create_from_text.h"
#include "core/ops/testing.h"
#include "core/random/random.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using Matrix = std::vector<double>;

// The squared error of `hadamard` over the squared norm.
const std::map<int, double> kErrorOfWidth = {
    {1, 0.571}, {2, 0.135}, {3, 0.0389}, {4, 0.0117}, {8, 0.0000876}};

double SquaredNorm(const Matrix& values) {
  double sum = 0;
  for (const double value : values) sum += value * value;
  return sum;
}

Matrix NormalMatrix(int64_t count) {
  Random random(StreamKey(1, Purpose::kTest, 0, count));
  Matrix values(count);
  for (double& value : values) value = random.Normal();
  return values;
}

Matrix ErrorOf(int bits, const Matrix& values, int64_t rows, uint64_t stream = 0) {
  const std::vector<int64_t> shape = {rows, static_cast<int64_t>(values.size()) / rows};
  Matrix error =
      SentAndReceived("tiled_hadamard", absl::StrCat("bits: ", bits), values, stream, shape);
  for (size_t i = 0; i < values.size(); ++i) error[i] -= values[i];
  return error;
}

class CodecWithBits {
 public:
  explicit CodecWithBits(int bits)
      : compressor_(
            CreateFromText<Compressor>("tiled_hadamard", absl::StrCat("bits: ", bits)).value()) {}

  const BlockwiseCompressor* operator->() const {
    return dynamic_cast<const BlockwiseCompressor*>(compressor_.get());
  }

  BlockLayout LayoutOf(absl::Span<const FlatMatrix> tensors) const {
    return {operator->(), tensors, DType::kF32};
  }

 private:
  const std::unique_ptr<Compressor> compressor_;
};

std::string BytesIn(const Arena& arena) {
  return {static_cast<const char*>(arena.buffer().data),
          static_cast<size_t>(arena.buffer().bytes())};
}

std::vector<CompressorCase> TiledCases() {
  std::vector<CompressorCase> cases;
  for (const auto& [bits, error] : kErrorOfWidth) {
    // In these small matrices, the scales follow the entries' chance sizes.
    const auto bound = [share = 1.25 * error](const Matrix& v) { return share * SquaredNorm(v); };
    cases.push_back(
        {absl::StrCat("Bits", bits), "tiled_hadamard", absl::StrCat("bits: ", bits), bound});
  }
  return cases;
}

INSTANTIATE_TEST_SUITE_P(TiledHadamard, CompressorConformanceTest, testing::ValuesIn(TiledCases()),
                         CompressorCaseName);

TEST(TiledHadamardTest, EqualScalesCostAlmostNoPrecision) {
  const Matrix values = NormalMatrix(int64_t{256} * 256);
  for (const auto& [bits, expected] : kErrorOfWidth) {
    const double error = SquaredNorm(ErrorOf(bits, values, 256)) / SquaredNorm(values);
    EXPECT_NEAR(error / expected, 1.03, 0.07) << bits;
  }
}

TEST(TiledHadamardTest, ScalesThatFitBadlyDoNotSwampAGradientAtFourBits) {
  for (int seed = 0; seed < 100; ++seed) {
    const Matrix values = SaturatedGradient(seed, 64);
    EXPECT_LT(SquaredNorm(ErrorOf(4, values, 64)), SquaredNorm(values)) << seed;
  }
}

TEST(TiledHadamardTest, AMatrixOf512By512TakesUnder4Point3Bits) {
  const int64_t bytes = CodecWithBits(4).LayoutOf({{0, 512, 512}}).bytes();
  EXPECT_EQ(bytes, 16 * (4 + 128 + 128 + 64 * (4 + 128)));
  EXPECT_LT(8.0 * static_cast<double>(bytes) / (512 * 512), 4.3);
}

TEST(TiledHadamardTest, ItsErrorsAverageOutOverStreams) {
  constexpr int kDraws = 400;
  Matrix values = NormalMatrix(int64_t{32} * 32);
  for (size_t i = 0; i < values.size() / 2; i += 7) values[i] = 0;
  Matrix mean(values.size());
  double of_one_draw = 0;
  for (int draw = 0; draw < kDraws; ++draw) {
    const Matrix error = ErrorOf(2, values, 32, draw);
    for (size_t i = 0; i < values.size(); ++i) mean[i] += error[i] / kDraws;
    of_one_draw += SquaredNorm(error) / kDraws;
  }
  EXPECT_LT(SquaredNorm(mean), 1.3 * of_one_draw / kDraws);
}

TEST(TiledHadamardTest, SparseEntriesOfVeryUnequalSizesEachKeepTheirPrecision) {
  Random random(StreamKey(2, Purpose::kTest, 0, 0));
  Matrix values = NormalMatrix(int64_t{300} * 200);
  for (double& value : values) {
    value = random.Uniform() < 0.05 ? std::copysign(std::pow(1e-5, random.Uniform()), value) : 0;
  }
  for (const auto& [bits, precision] : {std::pair(2, 0x1p-3), {4, 0x1p-3}, {8, 0x1p-10}}) {
    const Matrix error = ErrorOf(bits, values, 300);
    for (size_t i = 0; i < values.size(); ++i) {
      ASSERT_LE(std::abs(error[i]), precision * std::abs(values[i])) << bits << " bits, at " << i;
    }
  }
}

TEST(TiledHadamardTest, TakesTheWholeRangeOfFloats) {
  for (const double magnitude : {1e-36, 1e36}) {
    Matrix values = NormalMatrix(int64_t{64} * 64);
    for (double& value : values) value *= magnitude;
    EXPECT_LT(SquaredNorm(ErrorOf(4, values, 64)) / SquaredNorm(values), 0.014) << magnitude;
  }
}

TEST(TiledHadamardTest, EveryVectorUnitAndAnyCutGiveTheSameBits) {
  for (int seed = 0; seed < 20; ++seed) {
    const AwkwardGradients gradients(seed);
    const CodecWithBits codec(gradients.bits());
    const BlockLayout layout = codec.LayoutOf(gradients.tensors());
    const Arena values = ArenaOf(gradients.OfWorker(0, seed % 3 == 0), gradients.type());
    const auto sent_and_received = [&](int64_t cut) {
      const Arena message(layout.bytes(), DType::kByte);
      const Arena out(values.count(), gradients.type());
      for (const Range& bytes : {Range{0, cut}, Range{cut, layout.bytes() - cut}}) {
        const Buffer part = message.buffer().Slice(bytes.offset, bytes.count);
        codec->EncodeBlocks(layout.RunsIn(bytes), values.buffer(), seed, part);
        EXPECT_TRUE(codec->DecodeBlocks(layout.RunsIn(bytes), {{0.3, part}, {0.7, part}}, seed,
                                        /*adds=*/false, out.buffer()));
      }
      return BytesIn(message) + BytesIn(out);
    };
    const std::string expected = sent_and_received(0);
    int64_t cut = 0;
    ops::ForEachVectorUnit([&](const char* unit) {
      cut = (cut + layout.bytes() * 3 / 7) % layout.bytes();
      EXPECT_TRUE(sent_and_received(layout.BorderUpTo(cut)) == expected) << unit << ", " << seed;
    });
  }
}

// It is large enough to be divided among threads.
TEST(TiledHadamardTest, TheTilesOfALargeMatrixDoNotAffectEachOther) {
  constexpr int64_t kColumns = 1000;
  const Matrix values = NormalMatrix(700 * kColumns);
  const Matrix together = ErrorOf(3, values, 700);
  const Matrix last_band(values.begin() + 640 * kColumns, values.end());
  EXPECT_EQ(Matrix(together.begin() + 640 * kColumns, together.end()), ErrorOf(3, last_band, 60));
}

TEST(TiledHadamardTest, RefusesOtherWidthsAndAnExponentThatNoSenderWrites) {
  EXPECT_EQ(CreateFromText<Compressor>("tiled_hadamard", "bits: 6").status().code(),
            absl::StatusCode::kInvalidArgument);
  const CodecWithBits codec(4);
  const BlockLayout layout = codec.LayoutOf({{0, 16, 16}});
  const Arena message(layout.bytes(), DType::kByte);
  const Arena out(256, DType::kF32);
  const auto is_whole = [&] {
    return codec->DecodeBlocks(layout.RunsIn({0, layout.bytes()}), {{1, message.buffer()}}, 0,
                               /*adds=*/false, out.buffer());
  };
  EXPECT_TRUE(is_whole());
  message.buffer().as<uint8_t>()[1] = 1;
  EXPECT_FALSE(is_whole());
}

}  // namespace
}  // namespace starling
