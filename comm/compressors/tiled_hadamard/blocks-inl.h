// Encodes and decodes one block of a tile (block_header.h), for every vector unit.
#include <algorithm>
#include <cstdint>
#include <cstring>
#include <limits>

#include "comm/compressors/tiled_hadamard/block_header.h"
#include "comm/compressors/tiled_hadamard/tile_kernel.h"
#include "core/device/elements.h"

#ifndef HWY_TARGET_INCLUDE  // A linter reads this file by itself.
#define HWY_TARGET_INCLUDE "comm/compressors/tiled_hadamard/blocks-inl.h"
#endif
#include "comm/compressors/rotated_block-inl.h"

// The guard is a toggle, because this is included once per vector unit.
#if defined(COMM_COMPRESSORS_TILED_HADAMARD_BLOCKS_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef COMM_COMPRESSORS_TILED_HADAMARD_BLOCKS_INL_H_
#undef COMM_COMPRESSORS_TILED_HADAMARD_BLOCKS_INL_H_
#else
#define COMM_COMPRESSORS_TILED_HADAMARD_BLOCKS_INL_H_
#endif

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

using Floats = Vector<float>;
using FloatTag = Floats::Tag;
using WordTag = hn::Rebind<int32_t, FloatTag>;

// Bit i of a word stands for column i of a block's row.
struct BlockBitmaps {
  uint32_t zeros[kRows];
  uint32_t nans[kRows];
  uint32_t nonzeros[kRows];
};

template <typename Mask>
HWY_INLINE uint32_t BitsOf(Mask mask) {
  uint8_t bytes[8] = {};
  hn::StoreMaskBits(WordTag(), mask, bytes);
  return bytes[0] | bytes[1] << 8;
}

HWY_INLINE Words<Floats> LoadBits(const float* values) {
  return hn::BitCast(WordTag(), Floats::Load(values).v);
}

HWY_INLINE BlockBitmaps FindMarks(const float* values) {
  const WordTag di;
  BlockBitmaps found = {};
  for (int row = 0; row < kRows; ++row) {
    uint32_t empty = 0;
    for (int column = 0; column < kColumns; column += Floats::kCount) {
      const auto bits = LoadBits(values + row * kColumns + column);
      found.zeros[row] |= BitsOf(hn::Eq(bits, hn::Set(di, tiles::kZeroMark))) << column;
      found.nans[row] |= BitsOf(hn::Eq(bits, hn::Set(di, tiles::kNanMark))) << column;
      empty |= BitsOf(hn::Eq(hn::ShiftLeft<1>(bits), hn::Zero(di))) << column;
    }
    found.nonzeros[row] = ~(empty | found.zeros[row]);
  }
  return found;
}

HWY_INLINE tiles::BlockCounts CountMarks(const BlockBitmaps& found) {
  tiles::BlockCounts counts;
  for (int row = 0; row < kRows; ++row) {
    const uint32_t zeros = found.zeros[row];
    counts.nans += __builtin_popcount(found.nans[row]);
    counts.nonzeros += __builtin_popcount(found.nonzeros[row]);
    if (zeros == 0) continue;
    counts.zeros += __builtin_popcount(zeros);
    counts.first_zero = std::min(counts.first_zero, row * kColumns + __builtin_ctz(zeros));
    counts.last_zero = (row + 1) * kColumns - 1 - __builtin_clz(zeros);
  }
  return counts;
}

// Calls use(entry, index) for the entries in a sparse block's bitmap.
template <typename Use>
HWY_INLINE void ForEachInBitmap(const uint8_t* body, const Use& use) {
  int index = 0;
  for (int row = 0; row < kRows; ++row) {
    auto word = device::LoadUnaligned<uint32_t>(body + row * tiles::kWordBytes);
    for (; word != 0; word &= word - 1) use(row * kColumns + __builtin_ctz(word), index++);
  }
}

// Returns the scale of a block. round(rotated, factor) returns the products for ScaleOf.
template <typename Round>
HWY_INLINE float RotateAndRound(const float* values, const float* signs, float squares,
                                int code_bits, const Round& round) {
  const float factor = hadamard::FactorToLevels(squares, code_bits);
  AlignedBlock<float> rotated;
  Rotate<float>(
      [&](int i)
          STARLING_INLINE_LAMBDA { return Floats::Load(values + i) * Floats::Load(signs + i); },
      [&](int i, Floats x) STARLING_INLINE_LAMBDA { x.Store(rotated.values + i); });
  const float products = round(rotated.values, factor);
  return hadamard::ScaleOf(products, values[0] * signs[0], factor, code_bits);
}

// Adds the codes to `fields`, and returns the block's scale.
HWY_INLINE float AddCodes(const float* values, const float* signs, float squares, int code_bits,
                          float* fields) {
  const Floats offset(1.0 * hadamard::CodeOffset(code_bits));
  const auto round = [&](const float* rotated, float factor) STARLING_INLINE_LAMBDA {
    return SumOverBlock<float>([&](int i, Floats* sum) STARLING_INLINE_LAMBDA {
      const Floats y = Floats::Load(rotated + i) * Floats(factor);
      (Floats::Load(fields + i) + offset + RoundBelowLevel(y, code_bits, sum)).Store(fields + i);
    });
  };
  return RotateAndRound(values, signs, squares, code_bits, round);
}

// Flags the entries that are not positive after their change of sign, and returns the scale.
HWY_INLINE float FlagNegatives(const float* values, const float* signs, float squares,
                               int zero_flag, float* fields) {
  const Floats zero(0.0);
  const float magnitudes = SumOverBlock<float>([&](int i, Floats* sum) STARLING_INLINE_LAMBDA {
    const Floats x = Floats::Load(values + i) * Floats::Load(signs + i);
    const auto flag = hn::IfThenZeroElse(hn::Gt(x.v, zero.v), Floats(1.0 * zero_flag).v);
    Floats(hn::Max(Floats::Load(fields + i).v, flag)).Store(fields + i);
    *sum = *sum + Floats(hn::Abs(x.v));
  });
  return tiles::ScaleOfSigns(squares, magnitudes);
}

// Replaces the marks by zeros, and writes their flags into `fields`.
HWY_INLINE void TakeFlags(tiles::BlockHeader header, int bits, float* values, float* fields) {
  const FloatTag d;
  const Floats zero_flag(1.0 * header.zero_flag(bits));
  const Floats nan_flag(1.0 * header.nan_flag(bits));
  for (int i = 0; i < kBlock; i += Floats::kCount) {
    const auto marks = LoadBits(values + i);
    const auto is_zero = hn::RebindMask(d, hn::Eq(marks, hn::Set(WordTag(), tiles::kZeroMark)));
    const auto is_nan = hn::RebindMask(d, hn::Eq(marks, hn::Set(WordTag(), tiles::kNanMark)));
    Floats(hn::IfThenZeroElse(hn::Or(is_zero, is_nan), hn::BitCast(d, marks))).Store(values + i);
    Floats(hn::IfThenElse(is_nan, nan_flag.v, hn::IfThenElseZero(is_zero, zero_flag.v)))
        .Store(fields + i);
  }
}

// Overwrites `values`.
HWY_NOINLINE tiles::BlockHeader EncodeMarkedBlock(const tiles::Format& format, float* values,
                                                  uint8_t* body) {
  const int bits = format.bits;
  const BlockBitmaps found = FindMarks(values);
  auto header = tiles::BlockHeader::For(CountMarks(found), bits);
  if (header.is_sparse()) {
    std::memset(body, 0, size_t{kColumns} * bits);
    std::memcpy(body, found.nonzeros, sizeof(found.nonzeros));
    const tiles::SparseFormat sparse(bits);
    ForEachInBitmap(body, [&](int entry, int index) { sparse.Store(values[entry], index, body); });
    return header;
  }
  AlignedBlock<float> fields;
  TakeFlags(header, bits, values, fields.values);
  const float squares = SumOfSquares(values);
  const int code_bits = header.code_bits(bits);
  const int zero_flag = header.zero_flag(bits);
  if (squares >= tiles::kLeastSquares && code_bits > 0) {
    header.SetScale(AddCodes(values, format.signs, squares, code_bits, fields.values));
  } else if (squares >= tiles::kLeastSquares && zero_flag != 0) {
    header.SetScale(FlagNegatives(values, format.signs, squares, zero_flag, fields.values));
  }
  WithWidth(bits, [&](auto width) STARLING_INLINE_LAMBDA {
    PackCodes<width.value, Floats>(
        0, [&](int i) STARLING_INLINE_LAMBDA { return Floats::Load(fields.values + i); }, body);
  });
  return header;
}

// `values` are divided by their scales, and may have marks. They are overwritten.
HWY_NOINLINE void EncodeTileBlock(const tiles::Format& format, float* values, uint8_t* message) {
  uint8_t* const body = message + tiles::kWordBytes;
  const float squares = SumOfSquares(values);
  tiles::BlockHeader header;
  if (squares >= tiles::kLeastSquares) {
    const auto round = [&](const float* rotated, float factor) STARLING_INLINE_LAMBDA {
      return RoundBlock(format.bits, rotated, factor, body);
    };
    header.SetScale(RotateAndRound(values, format.signs, squares, format.bits, round));
  } else if (std::isnan(squares)) {  // All marks are NaNs.
    header = EncodeMarkedBlock(format, values, body);
  } else {
    std::memset(body, 0, size_t{kColumns} * format.bits);
  }
  device::StoreUnaligned(header.word, message);
}

// `levels` are multiplied by the block's scale, and may lie in `out`.
HWY_INLINE void RotateBack(const float* levels, const float* signs, float* out) {
  Rotate<float>([&](int i) STARLING_INLINE_LAMBDA { return Floats::Load(levels + i); },
                [&](int i, Floats x)
                    STARLING_INLINE_LAMBDA { (x * Floats::Load(signs + i)).Store(out + i); });
}

HWY_NOINLINE void DecodeFlaggedBlock(const tiles::Format& format, tiles::BlockHeader header,
                                     const uint8_t* body, float* out) {
  const WordTag di;
  const int bits = format.bits;
  const int code_bits = header.code_bits(bits);
  AlignedBlock<float> fields;
  WithWidth(bits, [&](auto width) STARLING_INLINE_LAMBDA {
    UnpackCodes<width.value, Floats>(0, 1, body, [&](int i, Floats field) STARLING_INLINE_LAMBDA {
      field.Store(fields.values + i);
    });
  });
  const auto part_of_field = [&](int i, int mask) STARLING_INLINE_LAMBDA {
    return hn::And(ToWords(Floats::Load(fields.values + i)), hn::Set(di, mask));
  };
  if (header.scale() == 0) {
    std::fill_n(out, kBlock, 0.0F);
  } else if (code_bits == 0) {
    for (int i = 0; i < kBlock; ++i) out[i] = header.scale() * format.signs[i];
  } else {
    const Floats lowest(hadamard::LowestLevel(code_bits));
    const Floats scale(header.scale());
    for (int i = 0; i < kBlock; i += Floats::kCount) {
      const Floats code = FromWords<Floats>(part_of_field(i, (1 << code_bits) - 1));
      ((code + lowest) * scale).Store(out + i);
    }
    RotateBack(out, format.signs, out);
  }
  const Floats nan(std::numeric_limits<double>::quiet_NaN());
  const auto has_flag = [&](int i, int flag) STARLING_INLINE_LAMBDA {
    return hn::RebindMask(FloatTag(), hn::Gt(part_of_field(i, flag), hn::Zero(di)));
  };
  const int zero_flag = header.zero_flag(bits);
  const int nan_flag = header.nan_flag(bits);
  for (int i = 0; i < kBlock; i += Floats::kCount) {
    const auto finite = hn::IfThenZeroElse(has_flag(i, zero_flag), Floats::Load(out + i).v);
    Floats(hn::IfThenElse(has_flag(i, nan_flag), nan.v, finite)).Store(out + i);
  }
}

// Writes the block's entries, in the units of the tile's scales.
HWY_NOINLINE void DecodeTileBlock(const tiles::Format& format, const uint8_t* message, float* out) {
  const tiles::BlockHeader header{device::LoadUnaligned<uint32_t>(message)};
  const uint8_t* const body = message + tiles::kWordBytes;
  if (header.is_sparse()) {
    std::fill_n(out, kBlock, 0.0F);
    const tiles::SparseFormat sparse(format.bits);
    ForEachInBitmap(body, [&](int entry, int index) { out[entry] = sparse.Load(index, body); });
    return;
  }
  if (header.has_flags()) {
    DecodeFlaggedBlock(format, header, body, out);
  } else if (header.scale() == 0) {
    std::fill_n(out, kBlock, 0.0F);
  } else {
    AlignedBlock<float> levels;
    WithWidth(format.bits, [&](auto width) STARLING_INLINE_LAMBDA {
      UnpackCodes<width.value, Floats>(
          hadamard::LowestLevel(width.value), header.scale(), body,
          [&](int i, Floats level) STARLING_INLINE_LAMBDA { level.Store(levels.values + i); });
    });
    RotateBack(levels.values, format.signs, out);
  }
  if (header.lists_zeros()) {
    out[header.first_zero()] = 0;
    out[header.last_zero()] = 0;
  }
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_BLOCKS_INL_H_
