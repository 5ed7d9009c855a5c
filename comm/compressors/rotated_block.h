// The block that `hadamard` and `tiled_hadamard` rotate, and the arithmetic that is done once for
// each. It compiles for the host and for the device. rotated_rounding-inl.h has the arithmetic of
// single entries, and hadamard/README.md the equations.
#ifndef COMM_COMPRESSORS_ROTATED_BLOCK_H_
#define COMM_COMPRESSORS_ROTATED_BLOCK_H_

#include <cmath>
#include <cstdint>
#include <limits>

#include "core/buffer.h"
#include "core/device/host_device.h"
#include "core/random/philox.h"

namespace starling::hadamard {

// Entry i of a block lies in row i / kColumns and column i % kColumns. A sum over a block adds each
// column from the top, and then the columns' second half to their first, again and again.
inline constexpr int kBlock = 256;
inline constexpr int kRows = 8;
inline constexpr int kColumns = kBlock / kRows;

// Further messages are rotated back by themselves, because a kernel takes only so many.
inline constexpr int kMostMessagesPerRotation = 128;

// A block is sent as its scale, of type F64 or else F32, and then its codes. Those of a column fill
// `bits` bytes, from the lowest bit on. First come all columns' first bytes, then their second
// ones.
STARLING_HOST_DEVICE int64_t BlockBytes(int bits, DType type) {
  return (type == DType::kF64 ? sizeof(double) : sizeof(float)) + int64_t{kColumns} * bits;
}

STARLING_HOST_DEVICE int64_t CountBlocks(int64_t entries) {
  return (entries + kBlock - 1) / kBlock;
}

// Bit i of these words says whether entry i of every block changes its sign before the rotation.
struct SignBits {
  uint32_t words[kBlock / 32];

  explicit SignBits(uint64_t stream) {
    for (int i = 0; i < kBlock / 32; ++i) words[i] = WordsOfBlock(stream, i / 4)[i % 4];
  }

  template <typename T>
  STARLING_HOST_DEVICE T SignOf(int entry) const {
    return (words[entry / 32] >> entry % 32 & 1) != 0 ? -1 : 1;
  }
};

// Returns the distance between evenly spaced levels that is best for a Gaussian, over its standard
// deviation (Max, "Quantizing for minimum distortion", 1960).
STARLING_HOST_DEVICE constexpr double LevelDistance(int bits) {
  if (bits == 1) return 1.596;
  if (bits == 2) return 0.9957;
  if (bits == 3) return 0.586;
  if (bits == 4) return 0.3352;
  if (bits == 6) return 0.1041;
  return bits == 7 ? 0.0569 : 0.0308;
}

constexpr bool IsWidth(int bits) { return (bits >= 1 && bits <= 4) || bits == 8; }

// Levels lie halfway between integers. A level's code is the integer below it, plus this.
STARLING_HOST_DEVICE constexpr int CodeOffset(int bits) { return 1 << (bits - 1); }

STARLING_HOST_DEVICE constexpr double LowestLevel(int bits) { return 0.5 - CodeOffset(bits); }

template <typename T>
inline constexpr T kRangeShift = static_cast<T>(sizeof(T) == sizeof(float) ? 0x1p80 : 0x1p600);

// Whether a block's sum of squares is finite and precise.
template <typename T>
STARLING_HOST_DEVICE bool IsInRange(T squares) {
  constexpr T kLeast = std::numeric_limits<T>::min() * static_cast<T>(0x1p46);
  return squares >= kLeast && squares <= std::numeric_limits<T>::max();
}

// Otherwise the block is multiplied by this power of two, and its squares are added again.
template <typename T>
STARLING_HOST_DEVICE T ShiftIntoRange(T squares) {
  return squares < 1 ? kRangeShift<T> : 1 / kRangeShift<T>;
}

// A block that is still out of range is sent with this scale, and with codes of 0.
template <typename T>
STARLING_HOST_DEVICE T ScaleOutOfRange(T squares) {
  return squares < 1 ? 0 : std::numeric_limits<T>::infinity();
}

// Returns the factor that makes y of a rotated entry, so that levels are 1 apart.
template <typename T>
STARLING_HOST_DEVICE T FactorToLevels(T squares, int bits) {
  return static_cast<T>(1 / LevelDistance(bits)) / std::sqrt(squares);
}

// Returns the scale with which the error is orthogonal to the block: the sum of y y over that of y
// times its level. `products` has the integers below the levels. The mean of y is the block's first
// entry, after its change of sign, times `factor`.
template <typename T>
STARLING_HOST_DEVICE T ScaleOf(T products, T first_entry, T factor, int bits) {
  const T mean_square = static_cast<T>(1 / (LevelDistance(bits) * LevelDistance(bits)));
  return mean_square / ((products + T{kBlock} / 2 * (first_entry * factor)) * factor);
}

}  // namespace starling::hadamard

#endif  // COMM_COMPRESSORS_ROTATED_BLOCK_H_
