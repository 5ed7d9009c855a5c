#include "core/random/normal_values.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "core/random/random_words.h"

// Highway compiles this file once per vector unit.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "core/random/normal_values.cc"
#include "hwy/foreach_target.h"  // IWYU pragma: keep
// These must follow foreach_target.h.
#include "hwy/contrib/math/math-inl.h"
#include "hwy/highway.h"

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

// The Box-Muller transform, within a few units in the last place. `count` fills whole vectors.
void ApproximateNormals(const double* uniform, const double* angle, size_t count, double* normal) {
  namespace hn = hwy::HWY_NAMESPACE;
  const hn::CappedTag<double, 8> d;
  for (size_t i = 0; i < count; i += hn::Lanes(d)) {
    const auto logarithm = hn::Log1p(d, hn::Neg(hn::LoadU(d, uniform + i)));
    const auto radius = hn::Sqrt(hn::Mul(hn::Set(d, -2.0), logarithm));
    hn::StoreU(hn::Mul(radius, hn::Cos(d, hn::LoadU(d, angle + i))), d, normal + i);
  }
}

}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace starling {
namespace {

HWY_EXPORT(ApproximateNormals);

double UniformOf(const uint32_t* words) {
  return static_cast<double>(static_cast<int64_t>((words[0] | uint64_t{words[1]} << 32) >> 11)) *
         0x1.0p-53;
}

}  // namespace

void FillNormalValues(uint64_t stream, double mean, double deviation, absl::Span<float> values) {
  // Highway's functions differ from libm's in the last bits of a double. That matters only next to
  // a point where rounding to float turns, so libm decides there (Ziv's rounding test).
  const double margin = 1e-12 * (std::abs(mean) + std::abs(deviation));
  constexpr size_t kChunk = 512;
  std::array<uint32_t, 4 * kChunk> words{};  // one block of the stream per value
  std::array<double, kChunk> uniform{}, angle{}, normal{};
  for (size_t first = 0; first < values.size(); first += kChunk) {
    FillRandomWords(stream, first, absl::MakeSpan(words));
    for (size_t i = 0; i < kChunk; ++i) {
      uniform[i] = UniformOf(&words[4 * i]);
      angle[i] = 6.283185307179586477 * UniformOf(&words[4 * i + 2]);
    }
    HWY_DYNAMIC_DISPATCH(ApproximateNormals)(uniform.data(), angle.data(), kChunk, normal.data());
    for (size_t i = 0; i < std::min(kChunk, values.size() - first); ++i) {
      double value = mean + deviation * normal[i];
      if (static_cast<float>(value - margin) != static_cast<float>(value + margin)) {
        value = mean + deviation * (std::sqrt(-2.0 * std::log1p(-uniform[i])) * std::cos(angle[i]));
      }
      values[first + i] = static_cast<float>(value);
    }
  }
}

}  // namespace starling
#endif  // HWY_ONCE
