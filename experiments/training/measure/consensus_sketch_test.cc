#include "experiments/training/measure/consensus_sketch.h"

#include <cmath>
#include <numeric>
#include <vector>

#include "core/buffer.h"
#include "core/layout.h"
#include "core/random/random.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

Layout TwoTensors(int64_t bucket_bytes) {
  std::vector<TensorInfo> tensors(2);
  tensors[0].name = "a";
  tensors[0].shape = {20000};
  tensors[1].name = "b";
  tensors[1].shape = {3, 1001};
  return MakeLayout(tensors, bucket_bytes, sizeof(float));
}

template <typename Value>
std::vector<float> Filled(const Layout& layout, const Value& value) {
  std::vector<float> values(layout.size, 0);
  for (const TensorInfo& tensor : layout.tensors) {
    for (int64_t i = 0; i < tensor.count; ++i) values[tensor.offset + i] = value(i);
  }
  return values;
}

std::vector<double> SketchOf(const Layout& layout, std::vector<float> values, uint64_t seed) {
  return Sketch(layout, AsBuffer(absl::MakeSpan(values)), seed).value();
}

template <typename T>
double Norm(const std::vector<T>& values) {
  return std::sqrt(std::inner_product(values.begin(), values.end(), values.begin(), 0.0));
}

TEST(ConsensusSketchTest, TheErrorOfANormIsAsStated) {
  const Layout layout = TwoTensors(1 << 20);
  Random random(1);
  // Constant and periodic vectors would defeat a sketch with too little randomness.
  for (const std::vector<float>& values :
       {Filled(layout, [&](int64_t) { return static_cast<float>(random.Normal()); }),
        Filled(layout, [](int64_t) { return 1.0F; }),
        Filled(layout, [](int64_t i) { return i % kSketchSize < 8 ? 1.0F : 0.0F; })}) {
    constexpr int kSeeds = 400;
    double sum = 0, squares = 0;
    for (int seed = 0; seed < kSeeds; ++seed) {
      const double error = Norm(SketchOf(layout, values, seed)) / Norm(values) - 1;
      sum += error;
      squares += error * error;
    }
    // Three standard errors of each estimate.
    EXPECT_LT(std::abs(sum / kSeeds), 3 * 0.022 / std::sqrt(kSeeds));
    EXPECT_LT(std::sqrt(squares / kSeeds), 0.022 * (1 + 3 / std::sqrt(2.0 * kSeeds)));
  }
}

TEST(ConsensusSketchTest, SeesADifferenceInTheLastBitsWhateverTheBuckets) {
  const Layout layout = TwoTensors(1 << 20);
  const auto base = [](int64_t i) { return 1 + static_cast<float>(i % 97) / 128; };
  const auto step = [](int64_t i) { return i % 3 == 0 ? 0x1p-23F : 0; };
  const auto a = SketchOf(layout, Filled(layout, base), 5);
  const auto b =
      SketchOf(TwoTensors(1), Filled(layout, [&](int64_t i) { return base(i) + step(i); }), 5);
  const auto difference = SketchOf(layout, Filled(layout, step), 5);
  ASSERT_EQ(static_cast<int64_t>(a.size()), kSketchSize);
  for (int64_t i = 0; i < kSketchSize; ++i) EXPECT_EQ(b[i] - a[i], difference[i]);
}

}  // namespace
}  // namespace starling
