// How a block keeps its zeros and the entries that are not finite. It compiles for the host and for
// the device. The zeros of a row or column whose scale is 0 need nothing, and do not count here.
//
// A block is a header of one word, and a field of `bits` bits for each entry. The header lists up
// to two zeros. More of them take a bit of each field as a flag, and so do entries that are not
// finite. The field's lower bits have the code of the rotated entry.
//
// Two kinds of block are not rotated:
//   * A sparse one has a bitmap of its other entries, and then those as short floats.
//   * If the flags leave no bit for codes, the entries that the random signs make negative are
//     flagged as zeros too. All others arrive as their sign times the block's scale.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_BLOCK_HEADER_H_
#define COMM_COMPRESSORS_TILED_HADAMARD_BLOCK_HEADER_H_

#include <cmath>
#include <cstdint>
#include <limits>

#include "comm/compressors/rotated_block.h"
#include "comm/compressors/tiled_hadamard/minifloat.h"
#include "core/device/host_device.h"

namespace starling::tiles {

// Before a block is encoded, floats with these bits stand in for its special entries.
inline constexpr int32_t kZeroMark = -1;
inline constexpr int32_t kNanMark = 0x7FC00000;

// A block with a lower sum of squares is far below its scales, and arrives as zeros.
inline constexpr float kLeastSquares = 1;

inline constexpr int kBitmapBytes = hadamard::kBlock / 8;

// For numbers in the units of the tile's scales.
STARLING_HOST_DEVICE Minifloat EntryFormat(int mantissa_bits) { return {11, 5, mantissa_bits}; }

// The entries of a sparse block.
class SparseFormat {
 public:
  STARLING_HOST_DEVICE explicit SparseFormat(int bits) : bits_(bits) {}

  STARLING_HOST_DEVICE int value_bytes() const { return bits_ == 8 ? 2 : 1; }
  STARLING_HOST_DEVICE int capacity() const { return kBitmapBytes * (bits_ - 1) / value_bytes(); }

  STARLING_HOST_DEVICE void Store(float value, int index, uint8_t* block_body) const {
    const int magnitude =
        std::isnan(value) ? format().reserved() : format().Narrow(std::abs(value));
    const int code = 2 * magnitude + (value < 0 ? 1 : 0);
    uint8_t* const to = block_body + kBitmapBytes + int64_t{index} * value_bytes();
    to[0] = static_cast<uint8_t>(code);
    if (value_bytes() == 2) to[1] = static_cast<uint8_t>(code >> 8);
  }

  STARLING_HOST_DEVICE float Load(int index, const uint8_t* block_body) const {
    if (index >= capacity()) return std::numeric_limits<float>::quiet_NaN();  // It is damaged.
    const uint8_t* const from = block_body + kBitmapBytes + int64_t{index} * value_bytes();
    const int code = from[0] | (value_bytes() == 2 ? from[1] << 8 : 0);
    if (code / 2 == format().reserved()) return std::numeric_limits<float>::quiet_NaN();
    const float magnitude = format().Widen(code / 2);
    return code % 2 == 0 ? magnitude : -magnitude;
  }

 private:
  STARLING_HOST_DEVICE Minifloat format() const { return EntryFormat(8 * value_bytes() - 6); }

  int bits_;
};

// What a block has of each kind of entry.
struct BlockCounts {
  int zeros = 0;
  int nans = 0;
  int nonzeros = 0;  // with the NaNs
  int first_zero = hadamard::kBlock;
  int last_zero = 0;
};

// From the lowest bit on: the scale in 13 bits, three bits for the kind, and two listed zeros.
struct BlockHeader {
  static constexpr uint32_t kListsZeros = 1 << 13;
  static constexpr uint32_t kFlagsZeros = 1 << 14;
  static constexpr uint32_t kFlagsNans = 1 << 15;
  static constexpr uint32_t kSparse = kListsZeros | kFlagsZeros;

  uint32_t word = 0;

  // Leaves the scale at 0.
  static STARLING_HOST_DEVICE BlockHeader For(const BlockCounts& counts, int bits) {
    const bool needs_flags = counts.zeros > 2 || counts.nans > 0;
    if (needs_flags && counts.nonzeros <= SparseFormat(bits).capacity()) return {kSparse};
    const uint32_t nans = counts.nans > 0 ? kFlagsNans : 0;
    if (counts.zeros == 0) return {nans};
    if (counts.zeros > 2) return {nans != 0 && bits == 1 ? nans : nans | kFlagsZeros};
    const auto listed = static_cast<uint32_t>(counts.first_zero | counts.last_zero << 8);
    return {nans | kListsZeros | listed << 16};
  }

  STARLING_HOST_DEVICE void SetScale(float scale) { word |= EntryFormat(8).Narrow(scale); }
  STARLING_HOST_DEVICE float scale() const {
    return EntryFormat(8).Widen(static_cast<int>(word % kListsZeros));
  }

  STARLING_HOST_DEVICE bool is_sparse() const { return (word & kSparse) == kSparse; }
  STARLING_HOST_DEVICE bool has_flags() const { return (word & (kFlagsZeros | kFlagsNans)) != 0; }
  STARLING_HOST_DEVICE bool lists_zeros() const { return (word & kListsZeros) != 0; }
  STARLING_HOST_DEVICE int first_zero() const { return static_cast<int>(word >> 16 & 0xFF); }
  STARLING_HOST_DEVICE int last_zero() const { return static_cast<int>(word >> 24); }

  // These return a bit of a field, or 0 if the block has no such flag.
  STARLING_HOST_DEVICE int nan_flag(int bits) const {
    return (word & kFlagsNans) != 0 ? 1 << (bits - 1) : 0;
  }
  STARLING_HOST_DEVICE int zero_flag(int bits) const {
    return (word & kFlagsZeros) != 0 ? 1 << code_bits(bits) : 0;
  }

  STARLING_HOST_DEVICE int code_bits(int bits) const {
    const int flags = ((word & kFlagsZeros) != 0 ? 1 : 0) + ((word & kFlagsNans) != 0 ? 1 : 0);
    return bits > flags ? bits - flags : 0;
  }
};

// Returns the scale of a block without codes, of which about half of the entries arrive.
STARLING_HOST_DEVICE float ScaleOfSigns(float squares, float magnitudes) {
  return 2 * squares / magnitudes;
}

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_BLOCK_HEADER_H_
