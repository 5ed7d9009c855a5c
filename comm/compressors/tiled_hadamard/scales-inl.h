// Finds the scales of a tile (scales.h) and divides by them, for every vector unit.
#include <algorithm>
#include <cstdint>
#include <cstring>

#include "comm/compressors/tiled_hadamard/block_header.h"
#include "comm/compressors/tiled_hadamard/scales.h"
#include "comm/compressors/tiled_hadamard/tile_grid.h"
#include "core/device/elements.h"
#include "core/ops/ops.h"

#ifndef HWY_TARGET_INCLUDE  // A linter reads this file by itself.
#define HWY_TARGET_INCLUDE "comm/compressors/tiled_hadamard/scales-inl.h"
#endif
#include "comm/compressors/rotated_block-inl.h"

// The guard is a toggle, because this is included once per vector unit.
#if defined(COMM_COMPRESSORS_TILED_HADAMARD_SCALES_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef COMM_COMPRESSORS_TILED_HADAMARD_SCALES_INL_H_
#undef COMM_COMPRESSORS_TILED_HADAMARD_SCALES_INL_H_
#else
#define COMM_COMPRESSORS_TILED_HADAMARD_SCALES_INL_H_
#endif

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

// A lane for each partial sum of a row, or for a part of them.
using RowLanes = Lanes<hn::CappedTag<float, tiles::kRowSums>>;
using RowWordTag = hn::Rebind<int32_t, RowLanes::Tag>;
using RowWords = hn::Vec<RowWordTag>;

// So many rows are taken together, so that their sums stay in registers.
constexpr int kGroup = 8;
constexpr int kRowParts = tiles::kRowSums / RowLanes::kCount;

using PartialSums = RowLanes[kRowParts][kGroup];

// Combines the partial results of each row, in the order of scales.h.
template <typename Combine>
HWY_INLINE void ReduceRows(const PartialSums& partial, const Combine& combine, float* by_row) {
#if HWY_MAX_BYTES >= 32 && HWY_TARGET != HWY_SCALAR
  const RowLanes::Tag d;
  const auto interleaved = [&](RowLanes a, RowLanes b) STARLING_INLINE_LAMBDA {
    return combine(RowLanes(hn::InterleaveLower(d, a.v, b.v)),
                   RowLanes(hn::InterleaveUpper(d, a.v, b.v)));
  };
  const auto halves = [&](int row) STARLING_INLINE_LAMBDA {
    const auto low = partial[0][row].v;
    const auto high = partial[0][row + kGroup / 2].v;
    return combine(RowLanes(hn::ConcatLowerLower(d, high, low)),
                   RowLanes(hn::ConcatUpperUpper(d, high, low)));
  };
  interleaved(interleaved(halves(0), halves(2)), interleaved(halves(1), halves(3))).Store(by_row);
#else
  float by_sum[tiles::kRowSums][kGroup];
  for (int row = 0; row < kGroup; ++row) {
    float sums[tiles::kRowSums];
    for (int part = 0; part < kRowParts; ++part) {
      partial[part][row].Store(sums + part * RowLanes::kCount);
    }
    for (int i = 0; i < tiles::kRowSums; ++i) by_sum[i][row] = sums[i];
  }
  for (int row = 0; row < kGroup; row += RowLanes::kCount) {
    RowLanes sums[tiles::kRowSums];
    for (int i = 0; i < tiles::kRowSums; ++i) sums[i] = RowLanes::Load(by_sum[i] + row);
    for (int half = tiles::kRowSums / 2; half > 0; half /= 2) {
      for (int i = 0; i < half; ++i) sums[i] = combine(sums[i], sums[i + half]);
    }
    sums[0].Store(by_row + row);
  }
#endif
}

// Calls use(V(), column) for vectors V of T that cover `width` columns exactly.
template <typename T, typename Use>
HWY_INLINE void ForEachVectorOfRow(int width, const Use& use) {
  using Wide = Vector<T>;
  using Narrow = Lanes<hn::CappedTag<T, 16 / sizeof(T)>>;
  int column = 0;
#pragma GCC unroll 4
  for (; column + Wide::kCount <= width; column += Wide::kCount) use(Wide(0.0), column);
  for (; column + Narrow::kCount <= width; column += Narrow::kCount) use(Narrow(0.0), column);
  for (; column < width; ++column) use(Lanes<hn::CappedTag<T, 1>>(0.0), column);
}

HWY_INLINE void CopyRowAsFloats(const Buffer& matrix, int64_t first, int width, float* to) {
  if (matrix.type == DType::kF64) {
    return ops::Convert(matrix.Slice(first, width), AsBuffer(absl::MakeSpan(to, width)));
  }
  const auto copy_as = [&](DType type) STARLING_INLINE_LAMBDA {
    const Buffer from = {matrix.data, matrix.count, type};
    ForEachVectorOfRow<float>(width, [&](auto zero, int column) STARLING_INLINE_LAMBDA {
      ops::HWY_NAMESPACE::LoadAny<decltype(zero)>(from, first + column).Store(to + column);
    });
  };
  // The usual type gets a loop without branches.
  matrix.type == DType::kF32 ? copy_as(DType::kF32) : copy_as(matrix.type);
}

// A copy of a tile in float32, whose rows and columns are filled up with zeros to whole groups.
class StagedTile {
 public:
  // `memory` has room for kMostEntries.
  StagedTile(const tiles::Tile& tile, float* memory)
      : tile_(tile),
        pitch_(tiles::RoundUp(tile.width, tiles::kRowSums)),
        rows_(tiles::RoundUp(tile.height, kGroup)),
        values_(memory) {}

  // Copies the tile from `matrix`, and writes the exponent and the scales of its message.
  HWY_INLINE void FindScales(const Buffer& matrix, uint8_t* message) {
    FindScalesWithin(tiles::kWideReach, matrix, message);
    if (Overshoots()) FindScalesWithin(tiles::kNarrowReach, matrix, message);
  }

  // Writes a row divided by its scales, with marks for its special entries, and then up to
  // kRowSums - 1 zeros.
  HWY_INLINE void Normalize(int row, float* HWY_RESTRICT out) const {
    const float* const values = Row(row);
    const RowLanes factor(row_factors_[row]);
    const Irregularity irregularity = irregularities_[row / kGroup];
    if (irregularity == kNone) {
      for (int column = 0; column < pitch_; column += RowLanes::kCount) {
        (RowLanes::Load(values + column) * factor * RowLanes::Load(column_factors_ + column))
            .Store(out + column);
      }
      return;
    }
    const RowLanes::Tag d;
    const RowWordTag di;
    const auto zero = hn::Zero(d);
    const auto zero_mark = hn::BitCast(d, hn::Set(di, tiles::kZeroMark));
    const auto nan_mark = hn::BitCast(d, hn::Set(di, tiles::kNanMark));
    const auto of_row = hn::IfThenElseZero(hn::Gt(factor.v, zero), zero_mark);
    for (int column = 0; column < pitch_; column += RowLanes::kCount) {
      const RowLanes x = RowLanes::Load(values + column);
      const RowLanes of_column = RowLanes::Load(column_factors_ + column);
      const auto is_zero = hn::RebindMask(d, hn::Eq(MagnitudeBits(x), hn::Zero(di)));
      const auto mark = hn::IfThenElseZero(hn::Gt(of_column.v, zero), of_row);
      auto y = hn::IfThenElse(is_zero, mark, (x * factor * of_column).v);
      if (irregularity == kNans) {
        const auto is_nan = hn::Eq(hn::BitCast(di, x.v), hn::Set(di, kStagedNan));
        y = hn::IfThenElse(hn::RebindMask(d, is_nan), nan_mark, y);
      }
      RowLanes(y).Store(out + column);
    }
  }

 private:
  // What a group of rows may have.
  enum Irregularity : uint8_t { kNone, kZeros, kNans };

  // It stands in for an entry that is not finite, and has the magnitude 0.
  static constexpr int32_t kStagedNan = 1;

  HWY_NOINLINE void FindScalesWithin(int reach, const Buffer& matrix, uint8_t* message) {
    std::fill_n(column_units_, pitch_, 0.0F);
    std::fill_n(column_squares_, pitch_, 0.0F);
    std::fill_n(std::fill_n(is_padding_, tile_.width, 0), pitch_ - tile_.width, 1);
    // Each step takes several groups of a narrow tile, so that none waits for its own result.
    const int band = tiles::kMostColumns / pitch_ * kGroup;
    for (int first = 0; first < rows_; first += band) {
      const int end = std::min(first + band, rows_);
      CopyRows(matrix, first, end);
      for (int row = first; row < end; row += kGroup) FindRowExponents(row, reach);
      for (int row = first; row < end; row += kGroup) AddToColumnUnits(row);
    }
    for (int column = 0; column < pitch_; ++column) {
      column_units_[column] = tiles::ColumnUnit(column_units_[column]);
    }
    InvertOrZero(column_units_, pitch_, column_factors_);
    for (int row = 0; row < rows_; row += kGroup) AddSquares(row);
    WriteScales(message);
  }

  // `count` is a multiple of kGroup.
  static HWY_INLINE float LeastPositive(const float* values, int count) {
    const RowLanes::Tag d;
    auto least = hn::Inf(d);
    for (int i = 0; i < count; i += RowLanes::kCount) {
      const auto x = RowLanes::Load(values + i).v;
      least = hn::IfThenElse(hn::Gt(x, hn::Zero(d)), hn::Min(least, x), least);
    }
    return hn::GetLane(hn::MinOfLanes(d, least));
  }

  // Zeros do not count, since they get no error. Most rows pass even with the largest column.
  HWY_NOINLINE bool Overshoots() const {
    const tiles::OvershootTest overshoots(device::BitCast<float>(largest_), tile_.height);
    const float of_largest_column = LeastPositive(column_factors_, pitch_);
    if (!overshoots(LeastPositive(row_factors_, rows_), of_largest_column)) return false;
    for (int row = 0; row < tile_.height; ++row) {
      if (!overshoots(row_factors_[row], of_largest_column)) continue;
      for (int column = 0; column < tile_.width; ++column) {
        const bool is_zero =
            (device::BitCast<int32_t>(Row(row)[column]) & tiles::kMagnitudeBits) == 0;
        if (!is_zero && overshoots(row_factors_[row], column_factors_[column])) return true;
      }
    }
    return false;
  }

  HWY_INLINE float* Row(int row) const { return values_ + int64_t{row} * pitch_; }

  static HWY_INLINE RowWords MagnitudeBits(RowLanes x) {
    const RowWordTag di;
    return hn::And(hn::BitCast(di, x.v), hn::Set(di, tiles::kMagnitudeBits));
  }

  static HWY_INLINE RowLanes AsFloats(RowWords bits) {
    return RowLanes(hn::BitCast(RowLanes::Tag(), bits));
  }

  // Returns u_ij.
  HWY_INLINE RowLanes OverRowUnit(int row, int column) const {
    return AsFloats(MagnitudeBits(RowLanes::Load(Row(row) + column))) * RowLanes(row_factors_[row]);
  }

  // InverseOrZero for whole vectors.
  static HWY_INLINE void InvertOrZero(const float* values, int count, float* inverses) {
    for (int i = 0; i < count; i += RowLanes::kCount) {
      const RowLanes x = RowLanes::Load(values + i);
      const auto is_positive = hn::Gt(x.v, RowLanes(0.0).v);
      RowLanes(hn::IfThenElseZero(is_positive, (RowLanes(1.0) / x).v)).Store(inverses + i);
    }
  }

  HWY_INLINE void CopyRows(const Buffer& matrix, int first, int end) {
    const int width = tile_.width;
    const int end_of_tile = std::min(end, tile_.height);
    if (width < pitch_) {
      for (int row = first; row < end_of_tile; ++row) {
        std::fill_n(Row(row + 1) - tiles::kRowSums, tiles::kRowSums, 0.0F);
      }
    }
    if (end_of_tile < end) std::fill(Row(end_of_tile), Row(end), 0.0F);
    const int rows_at_once = tile_.stride == pitch_ && width == pitch_ ? end_of_tile - first : 1;
    for (int row = first; row < end_of_tile; row += rows_at_once) {
      CopyRowAsFloats(matrix, tile_.corner + row * tile_.stride, rows_at_once * width, Row(row));
    }
  }

  // Combines term(magnitude, column) over each row of a group, as integers.
  template <typename Term, typename Combine>
  HWY_INLINE void ReduceMagnitudes(int first, const Term& term, const Combine& combine,
                                   int32_t* by_row) const {
    const auto combine_lanes = [&](RowLanes a, RowLanes b) STARLING_INLINE_LAMBDA {
      return AsFloats(combine(hn::BitCast(RowWordTag(), a.v), hn::BitCast(RowWordTag(), b.v)));
    };
    PartialSums partial;
    for (int part = 0; part < kRowParts; ++part) {
      RowLanes(&of_part)[kGroup] = partial[part];
#pragma GCC unroll 8
      for (RowLanes& one : of_part) one = RowLanes(0.0);
      for (int column = part * RowLanes::kCount; column < pitch_; column += tiles::kRowSums) {
#pragma GCC unroll 8
        for (int row = 0; row < kGroup; ++row) {
          const RowWords magnitude = MagnitudeBits(RowLanes::Load(Row(first + row) + column));
          of_part[row] = combine_lanes(of_part[row], AsFloats(term(magnitude, column)));
        }
      }
    }
    float results[kGroup];
    ReduceRows(partial, combine_lanes, results);
    std::memcpy(by_row, results, sizeof(results));
  }

  // Writes the bits of each row's largest magnitude, and returns what the group has.
  HWY_INLINE Irregularity FindLargest(int first, int32_t* largest) const {
    const RowWordTag di;
    RowWords least = hn::Set(di, 1);
    const auto note_zeros = [&](RowWords magnitude, int column) STARLING_INLINE_LAMBDA {
      least = hn::Min(least, hn::Or(magnitude, hn::LoadU(di, is_padding_ + column)));
      return magnitude;
    };
    const auto larger = [](RowWords a, RowWords b) STARLING_INLINE_LAMBDA { return hn::Max(a, b); };
    ReduceMagnitudes(first, note_zeros, larger, largest);
    int32_t of_group = 0;
    for (int row = 0; row < kGroup; ++row) of_group = std::max(of_group, largest[row]);
    if (of_group >= tiles::kInfiniteMagnitude) return kNans;
    return hn::AllFalse(di, hn::Eq(least, hn::Zero(di))) ? kNone : kZeros;
  }

  HWY_NOINLINE void ReplaceNans(int first) {
    for (float* value = Row(first); value != Row(first + kGroup); ++value) {
      const int32_t magnitude = device::BitCast<int32_t>(*value) & tiles::kMagnitudeBits;
      if (magnitude >= tiles::kInfiniteMagnitude) *value = device::BitCast<float>(kStagedNan);
      if (magnitude == 0) *value = 0;
    }
  }

  HWY_INLINE void FindRowExponents(int first, int reach) {
    int32_t largest[kGroup];
    const Irregularity irregularity = FindLargest(first, largest);
    irregularities_[first / kGroup] = irregularity;
    if (HWY_UNLIKELY(irregularity == kNans)) {
      ReplaceNans(first);
      FindLargest(first, largest);
    }
    const auto add = [](RowWords a, RowWords b) STARLING_INLINE_LAMBDA { return hn::Add(a, b); };
    const auto as_bfloat16 = [](RowWords magnitude, int)
                                 STARLING_INLINE_LAMBDA { return hn::ShiftRight<16>(magnitude); };
    const auto one_unless_zero = [](RowWords magnitude, int) STARLING_INLINE_LAMBDA {
      return hn::Min(magnitude, hn::Set(RowWordTag(), 1));
    };
    int32_t sums[kGroup];
    int32_t counts[kGroup];
    ReduceMagnitudes(first, as_bfloat16, add, sums);
    std::fill_n(counts, kGroup, tile_.width);
    if (irregularity != kNone) ReduceMagnitudes(first, one_unless_zero, add, counts);
    for (int row = 0; row < kGroup; ++row) {
      const int exponent = tiles::RowExponent(largest[row] >> 16, sums[row], counts[row], reach);
      largest_ = std::max(largest_, largest[row]);
      row_exponents_[first + row] = exponent;
      row_factors_[first + row] = tiles::PowerOfTwo(-exponent);
    }
  }

  HWY_INLINE void AddToColumnUnits(int first) {
    for (int column = 0; column < pitch_; column += RowLanes::kCount) {
      RowLanes sum = RowLanes::Load(column_units_ + column);
#pragma GCC unroll 8
      for (int row = 0; row < kGroup; ++row) sum = sum + OverRowUnit(first + row, column);
      sum.Store(column_units_ + column);
    }
  }

  HWY_INLINE void AddSquares(int first) {
    alignas(64) float squares[tiles::kMostColumns * kGroup];
    const auto place = [&](int row, int column) {
      return squares + column * kGroup + row * RowLanes::kCount;
    };
    PartialSums partial;
    for (int part = 0; part < kRowParts; ++part) {
      RowLanes(&of_part)[kGroup] = partial[part];
#pragma GCC unroll 8
      for (RowLanes& one : of_part) one = RowLanes(0.0);
      for (int column = part * RowLanes::kCount; column < pitch_; column += tiles::kRowSums) {
        const RowLanes factor = RowLanes::Load(column_factors_ + column);
#pragma GCC unroll 8
        for (int row = 0; row < kGroup; ++row) {
          const RowLanes v = OverRowUnit(first + row, column) * factor;
          (v * v).Store(place(row, column));
          of_part[row] = of_part[row] + v * v;
        }
      }
    }
    ReduceRows(
        partial, [](RowLanes a, RowLanes b) STARLING_INLINE_LAMBDA { return a + b; },
        row_squares_ + first);
    float weights[kGroup];
    InvertOrZero(row_squares_ + first, kGroup, weights);
    for (int column = 0; column < pitch_; column += RowLanes::kCount) {
      RowLanes sum = RowLanes::Load(column_squares_ + column);
#pragma GCC unroll 8
      for (int row = 0; row < kGroup; ++row) {
        sum = sum + RowLanes::Load(place(row, column)) * RowLanes(weights[row]);
      }
      sum.Store(column_squares_ + column);
    }
  }

  static HWY_INLINE void TakeRoots(int count, float* values) {
    for (int i = 0; i < count; i += RowLanes::kCount) {
      Sqrt(RowLanes::Load(values + i)).Store(values + i);
    }
  }

  // The loops have a fixed length, so that the compiler vectorizes them.
  HWY_INLINE void WriteScales(uint8_t* message) {
    int32_t exponent = tiles::kLeastTileExponent;
    for (int first = 0; first < rows_; first += kGroup) {
      for (int i = 0; i < kGroup; ++i) exponent = std::max(exponent, row_exponents_[first + i]);
    }
    device::StoreUnaligned(exponent, message);

    int32_t codes[tiles::kMostRows];
    TakeRoots(rows_, row_squares_);
    for (int first = 0; first < rows_; first += kGroup) {
      for (int i = 0; i < kGroup; ++i) {
        const int row = first + i;
        codes[row] = tiles::RowScaleCode(row_squares_[row], row_exponents_[row], exponent);
        row_factors_[row] = tiles::RowScale(codes[row], exponent);
      }
    }
    InvertOrZero(row_factors_, rows_, row_factors_);
    StoreBytes(codes, tile_.column_scales() - tile_.row_scales(), message + tile_.row_scales());

    TakeRoots(pitch_, column_squares_);
    for (int first = 0; first < pitch_; first += kGroup) {
      for (int i = 0; i < kGroup; ++i) {
        const int column = first + i;
        codes[column] = tiles::ColumnScaleCode(column_squares_[column], column_units_[column]);
        column_factors_[column] = tiles::ColumnScale(codes[column]);
      }
    }
    InvertOrZero(column_factors_, pitch_, column_factors_);
    StoreBytes(codes, tile_.first_block() - tile_.column_scales(), message + tile_.column_scales());
  }

  // `count` is a multiple of a word's bytes.
  static HWY_INLINE void StoreBytes(const int32_t* codes, int count, uint8_t* to) {
    const hn::CappedTag<int32_t, tiles::kWordBytes> di;
    const hn::Rebind<uint8_t, decltype(di)> bytes;
    for (int i = 0; i < count; i += hn::MaxLanes(di)) {
      hn::StoreU(hn::DemoteTo(bytes, hn::LoadU(di, codes + i)), bytes, to + i);
    }
  }

  const tiles::Tile tile_;
  const int pitch_;
  const int rows_;
  float* const values_;
  int32_t largest_ = 0;  // the bits of the tile's largest magnitude

  // The factors are the inverses of the first round's units, and then those of the scales.
  alignas(64) float row_factors_[tiles::kMostRows];
  alignas(64) float row_squares_[tiles::kMostRows];
  alignas(64) int32_t row_exponents_[tiles::kMostRows];
  alignas(64) float column_factors_[tiles::kMostColumns];
  alignas(64) float column_units_[tiles::kMostColumns];
  alignas(64) float column_squares_[tiles::kMostColumns];
  alignas(64) int32_t is_padding_[tiles::kMostColumns];
  Irregularity irregularities_[tiles::kMostRows / kGroup];
};

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_SCALES_INL_H_
