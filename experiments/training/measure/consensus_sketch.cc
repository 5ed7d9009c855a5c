#include "experiments/training/measure/consensus_sketch.h"

#include <algorithm>
#include <array>

#include "absl/types/span.h"
#include "core/random/random.h"
#include "core/status.h"
#include "experiments/training/measure/on_host.h"

namespace starling {
namespace {

// The signs that the bits of a byte stand for. A table lets the loop below be vectorized.
constexpr std::array<std::array<double, 8>, 256> kSigns = [] {
  std::array<std::array<double, 8>, 256> signs{};
  for (int byte = 0; byte < 256; ++byte) {
    for (int bit = 0; bit < 8; ++bit) signs[byte][bit] = (byte >> bit & 1) != 0 ? -1 : 1;
  }
  return signs;
}();

// Each block of kSketchSize elements goes to consecutive counters from a random one on. Two
// elements then share a counter with a probability of at most 1 / kSketchSize, which is all that
// the bound on the variance needs. `counters` has twice the sketch's size and is folded later.
template <typename T>
void AddBlocks(absl::Span<T> values, Random* random, double* counters) {
  for (size_t block = 0; block < values.size(); block += kSketchSize) {
    const size_t count = std::min<size_t>(kSketchSize, values.size() - block);
    const T* const in = values.data() + block;
    double* const out = counters + random->Below(kSketchSize);
    uint64_t bits = 0;
    for (size_t i = 0; i < count; i += 8, bits >>= 8) {
      if (i % 64 == 0) bits = random->Next64();
      const std::array<double, 8>& signs = kSigns[bits & 255];
      const size_t width = std::min<size_t>(8, count - i);
      for (size_t k = 0; k < width; ++k) out[i + k] += signs[k] * in[i + k];
    }
  }
}

}  // namespace

absl::StatusOr<std::vector<double>> Sketch(const Layout& layout, Buffer values, uint64_t seed) {
  // Sums are doubles, because workers may differ in the last bits of their floats only.
  std::vector<double> counters(2 * kSketchSize, 0.0);
  Random random(StreamKey(seed, Purpose::kMeasurement, /*worker=*/0, /*step=*/0));
  for (const TensorInfo& tensor : layout.tensors) {
    if (!layout.Counts(tensor)) continue;
    RETURN_IF_ERROR(ReadOnHost(values.Slice(tensor.offset, tensor.count), [&](Buffer piece) {
      if (piece.type == DType::kF64) return AddBlocks(piece.as<double>(), &random, counters.data());
      AddBlocks(piece.as<float>(), &random, counters.data());
    }));
  }
  for (int64_t i = 0; i < kSketchSize; ++i) counters[i] += counters[kSketchSize + i];
  counters.resize(kSketchSize);
  return counters;
}

}  // namespace starling
