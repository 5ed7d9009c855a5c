// The scales of a tile's rows and columns. It compiles for the host and for the device.
//
// Two rounds find them from the magnitudes a_ij. The first takes the rows' geometric means, which
// hardly depend on whether a row has a zero in a large column. It also keeps the squares in range.
//
//   u_ij = a_ij / 2^e_i      e_i: the mean exponent of the row's magnitudes that are not 0
//   v_ij = u_ij / c_j        c_j = sum_i u_ij
//   S_i  = sum_j v_ij^2      the row's scale is 2^e_i sqrt(S_i)
//   T_j  = sum_i v_ij^2/S_i  the column's scale is c_j sqrt(T_j)
//
// Where sizes are far from products of a row's and a column's, as behind a saturated softmax, the
// scales can promise an entry much more than the tile's largest. Its error would then swamp the
// tile. So both rounds are repeated in that case, with each e_i near its row's largest exponent.
//
// A sum over a column begins at the top. One over a row has kRowSums partial sums, by j modulo
// that, whose second half is added to the first again and again.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_SCALES_H_
#define COMM_COMPRESSORS_TILED_HADAMARD_SCALES_H_

#include <cmath>
#include <cstdint>

#include "comm/compressors/tiled_hadamard/minifloat.h"
#include "core/device/host_device.h"

namespace starling::tiles {

inline constexpr int kRowSums = 8;

// A magnitude has the bits of a bfloat16, so that a tile fits a GPU's shared memory. An entry whose
// magnitude is 0 counts as zero. One that is not finite is given the magnitude 0.
inline constexpr int32_t kMagnitudeBits = 0x7FFF0000;
inline constexpr int32_t kInfiniteMagnitude = 0x7F800000;

// These keep the scale of every row and its inverse within the normal floats.
inline constexpr int kLeastTileExponent = -63;
inline constexpr int kMostExponent = 126;

// How many octaves e_i may lie below its row's largest exponent, at first and in a repetition.
inline constexpr int kWideReach = 20;
inline constexpr int kNarrowReach = 3;

// Returns e_i, from the bits of the magnitudes as bfloat16: their largest, their sum, and how many
// are not 0. No u_ij exceeds 2^22.
STARLING_HOST_DEVICE int RowExponent(int32_t largest, int32_t sum, int32_t count, int reach) {
  constexpr int kMantissa = 7;
  const auto mean =
      static_cast<int32_t>(static_cast<float>(sum) / static_cast<float>(count > 1 ? count : 1));
  const int32_t least = largest - (reach << kMantissa);
  const int exponent = ((mean > least ? mean : least) >> kMantissa) - kFloatBias;
  const int bounded = exponent < kMostExponent ? exponent : kMostExponent;
  return bounded > -kMostExponent ? bounded : -kMostExponent;
}

STARLING_HOST_DEVICE float InverseOrZero(float value) { return value > 0 ? 1 / value : 0; }

// Returns c_j, whose inverse must be finite.
STARLING_HOST_DEVICE float ColumnUnit(float sum) {
  return sum > 0 && sum < 0x1p-60F ? 0x1p-60F : sum;
}

// Scales are a quarter of an octave apart. Powers of two would raise the squared error by a third.
STARLING_HOST_DEVICE Minifloat ScaleFormat() { return {-63, 6, 2}; }

STARLING_HOST_DEVICE int ScaleCode(float scale, bool is_zero) {
  const int code = ScaleFormat().Narrow(scale);
  const int least = is_zero ? 0 : 1;
  return code > least ? code : least;
}

// These two take sqrt(S_i) and sqrt(T_j), and divide the scales by their upper bounds, 2^4 and
// 2^36. So an entry over both scales is at most about 2^40.
STARLING_HOST_DEVICE int RowScaleCode(float norm, int exponent, int tile_exponent) {
  constexpr int kLeast = -100;
  const int below_tile = exponent - tile_exponent - 4;
  const float unit = PowerOfTwo(below_tile < kLeast ? kLeast : below_tile);
  return ScaleCode(norm * unit, norm == 0);
}

STARLING_HOST_DEVICE int ColumnScaleCode(float norm, float unit) {
  return ScaleCode(norm * unit * 0x1p-36F, unit == 0);
}

STARLING_HOST_DEVICE float ColumnScale(int code) { return ScaleFormat().Widen(code); }

STARLING_HOST_DEVICE float RowScale(int code, int tile_exponent) {
  return ScaleFormat().Widen(code) * PowerOfTwo(tile_exponent);
}

// Tells whether an entry's scales promise over twice the tile's largest magnitude.
class OvershootTest {
 public:
  // Over its scales, a typical entry is 2^40 / sqrt(rows).
  STARLING_HOST_DEVICE OvershootTest(float largest, int rows)
      : largest_(largest), least_(0x1p39F / std::sqrt(static_cast<float>(rows))) {}

  // Takes the inverses of the scales.
  STARLING_HOST_DEVICE bool operator()(float of_row, float of_column) const {
    return largest_ * of_row * of_column < least_;
  }

 private:
  float largest_;
  float least_;
};

STARLING_HOST_DEVICE bool IsTileExponent(int32_t word) {
  return word >= kLeastTileExponent && word <= kMostExponent;
}

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_SCALES_H_
