// Rotates, rounds and packs a block (rotated_block.h), for every vector unit.
//
// MulAdd appears only where its product is exact, so it gives the same bits fused or not.
#include <cstdint>
#include <numeric>
#include <type_traits>

#include "comm/compressors/rotated_block.h"

#ifndef HWY_TARGET_INCLUDE  // A linter reads this file by itself.
#define HWY_TARGET_INCLUDE "comm/compressors/rotated_block-inl.h"
#endif
#include "comm/compressors/rotated_rounding-inl.h"
#include "core/ops/vector-inl.h"

// The guard is a toggle, because this is included once per vector unit.
#if defined(COMM_COMPRESSORS_ROTATED_BLOCK_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef COMM_COMPRESSORS_ROTATED_BLOCK_INL_H_
#undef COMM_COMPRESSORS_ROTATED_BLOCK_INL_H_
#else
#define COMM_COMPRESSORS_ROTATED_BLOCK_INL_H_
#endif

// GCC 12 returns a vector from a lambda that is not inlined by the wrong convention.
#define STARLING_INLINE_LAMBDA HWY_ATTR __attribute__((always_inline))

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;
using ops::HWY_NAMESPACE::Lanes;

using hadamard::kBlock;
using hadamard::kColumns;
using hadamard::kRows;

template <typename T>
using Vector = Lanes<hn::ScalableTag<T>>;

template <typename V>
using Words = hn::Vec<hn::Rebind<int32_t, typename V::Tag>>;

template <typename V>
HWY_INLINE V ExactMulAdd(V a, V b, V c) {
  return V(hn::MulAdd(a.v, b.v, c.v));
}

// Returns lane i ^ kStride in lane i.
template <int kStride, typename V>
HWY_INLINE V Partners(V x) {
#if HWY_TARGET == HWY_SCALAR
  return x;
#else
  constexpr int kBytes = kStride * sizeof(typename V::T);
  const typename V::Tag d;
  const auto words = hn::BitCast(hn::Repartition<uint32_t, typename V::Tag>(), x.v);
  if constexpr (kBytes == 4) return V(hn::BitCast(d, hn::Shuffle2301(words)));
  if constexpr (kBytes == 8) return V(hn::BitCast(d, hn::Shuffle1032(words)));
#if HWY_MAX_BYTES > 16
  if constexpr (kBytes == 16) return V(hn::SwapAdjacentBlocks(x.v));
  if constexpr (kBytes == 32) return V(hn::ConcatLowerUpper(d, x.v, x.v));
#endif
#endif
}

// Makes the butterflies whose two entries lie in one vector. A stride takes all vectors, so that
// none waits for its previous result.
template <int kStride = 1, int kCount, typename V>
HWY_INLINE void RotateLanes(V (&x)[kCount]) {
  if constexpr (kStride < V::kCount) {
    using T = typename V::T;
    constexpr auto sign = [](int lane) { return (lane & kStride) != 0 ? T{-1} : T{1}; };
    static constexpr T kSigns[] = {sign(0),  sign(1),  sign(2),  sign(3), sign(4),  sign(5),
                                   sign(6),  sign(7),  sign(8),  sign(9), sign(10), sign(11),
                                   sign(12), sign(13), sign(14), sign(15)};
#pragma GCC unroll 16
    for (V& one : x) one = ExactMulAdd(one, V::Load(kSigns), Partners<kStride>(one));
    RotateLanes<2 * kStride>(x);
  }
}

template <int kStride = 1, int kCount, typename V>
HWY_INLINE void RotateVectors(V (&x)[kCount]) {
  if constexpr (kStride < kCount) {
#pragma GCC unroll 16
    for (int pair = 0; pair < kCount / 2; ++pair) {
      const int i = pair / kStride * 2 * kStride + pair % kStride;
      const V sum = x[i] + x[i + kStride];
      x[i + kStride] = x[i] - x[i + kStride];
      x[i] = sum;
    }
    RotateVectors<2 * kStride>(x);
  }
}

// Multiplies a block by the Hadamard matrix, by butterflies with the strides 1, 2, 4 and so on. It
// reads and writes through load(i) and store(i, vector), and holds as many as registers allow.
template <typename T, typename Load, typename Store>
HWY_INLINE void Rotate(const Load& load, const Store& store) {
  using V = Vector<T>;
  constexpr int kLanes = V::kCount;
  constexpr int kNear = kLanes == 16 || kLanes == 1 ? 16 : 8;
  constexpr int kFar = kBlock / kLanes / kNear;
  V between[kFar][kNear];
  for (int far = 0; far < kFar; ++far) {
    V x[kNear];
#pragma GCC unroll 16
    for (int near = 0; near < kNear; ++near) x[near] = load((far * kNear + near) * kLanes);
    RotateLanes(x);
    RotateVectors(x);
#pragma GCC unroll 16
    for (int near = 0; near < kNear; ++near) between[far][near] = x[near];
  }
#pragma GCC unroll 16
  for (int near = 0; near < kNear; ++near) {
    V x[kFar];
#pragma GCC unroll 16
    for (int far = 0; far < kFar; ++far) x[far] = between[far][near];
    RotateVectors(x);
#pragma GCC unroll 16
    for (int far = 0; far < kFar; ++far) store((far * kNear + near) * kLanes, x[far]);
  }
}

template <int kStride, typename V>
HWY_INLINE typename V::T SumOfLanes(V x) {
  if constexpr (kStride == 0) {
    return hn::GetLane(x.v);
  } else {
    return SumOfLanes<kStride / 2>(x + Partners<kStride>(x));
  }
}

// Overwrites `sums`.
template <int kCount, typename V>
HWY_INLINE typename V::T SumOfColumns(V (&sums)[kCount]) {
#pragma GCC unroll 5
  for (int half = kCount / 2; half > 0; half /= 2) {
#pragma GCC unroll 4
    for (int i = 0; i < half; ++i) sums[i] = sums[i] + sums[i + half];
  }
  return SumOfLanes<V::kCount / 2>(sums[0]);
}

// Takes integers below 2^24. Highway's own conversion also guards against larger numbers.
template <typename V>
HWY_INLINE Words<V> ToWords(V x) {
  const hn::Rebind<int32_t, typename V::Tag> di;
  if constexpr (sizeof(typename V::T) == 8) {
    return hn::DemoteTo(di, x.v);
  } else {
#if HWY_TARGET == HWY_AVX3
    return Words<V>{_mm512_cvttps_epi32(x.v.raw)};
#else
    return hn::ConvertTo(di, x.v);
#endif
  }
}

template <typename V>
HWY_INLINE V FromWords(Words<V> words) {
  if constexpr (sizeof(typename V::T) == 4) {
    return V(hn::ConvertTo(typename V::Tag(), words));
  } else {
    return V(hn::PromoteTo(typename V::Tag(), words));
  }
}

// The fewest rows whose codes fill whole bytes. A float holds those exactly.
template <int kBits>
constexpr int kRowsPerWord = 8 / std::gcd(kBits, 8);
template <int kBits>
constexpr int kBytesPerWord = kBits / std::gcd(kBits, 8);

template <int kBytes, typename V>
HWY_INLINE void StoreWords(Words<V> words, uint8_t* to) {
  const hn::Rebind<uint32_t, typename V::Tag> du;
  auto lowest = hn::BitCast(du, words);
  if constexpr (kBytes > 1) lowest = hn::And(lowest, hn::Set(du, 0xFF));
  hn::StoreU(hn::U8FromU32(lowest), hn::Rebind<uint8_t, typename V::Tag>(), to);
  if constexpr (kBytes > 1) StoreWords<kBytes - 1, V>(hn::ShiftRight<8>(words), to + kColumns);
}

template <int kBytes, typename V>
HWY_INLINE Words<V> LoadWords(const uint8_t* from) {
  const hn::Rebind<int32_t, typename V::Tag> di;
  const auto low = hn::PromoteTo(di, hn::LoadU(hn::Rebind<uint8_t, typename V::Tag>(), from));
  if constexpr (kBytes == 1) {
    return low;
  } else {
    return hn::Or(low, hn::ShiftLeft<8>(LoadWords<kBytes - 1, V>(from + kColumns)));
  }
}

// Calls use(width), where width.value is `bits` as a constant.
template <typename Use>
HWY_INLINE auto WithWidth(int bits, const Use& use) {
  switch (bits) {
    case 1:
      return use(std::integral_constant<int, 1>());
    case 2:
      return use(std::integral_constant<int, 2>());
    case 3:
      return use(std::integral_constant<int, 3>());
    case 4:
      return use(std::integral_constant<int, 4>());
    default:
      return use(std::integral_constant<int, 8>());
  }
}

// Writes the codes `offset` + integer_at(i), for the vectors that begin at each entry i. It visits
// each column from the top.
template <int kBits, typename V, typename IntegerAt>
HWY_INLINE void PackCodes(int offset, const IntegerAt& integer_at, uint8_t* codes) {
  constexpr int kWordMask = (1 << kBits * kRowsPerWord<kBits>)-1;
  constexpr int kOneInEachCode = kWordMask / ((1 << kBits) - 1);
  const V offsets(1.0 * offset * kOneInEachCode);
#pragma GCC unroll 4
  for (int column = 0; column < kColumns; column += V::kCount) {
    V word = offsets;
#pragma GCC unroll 8
    for (int row = 0; row < kRows; ++row) {
      const int place = row % kRowsPerWord<kBits>;
      word = ExactMulAdd(integer_at(row * kColumns + column), V(1.0 * (1 << place * kBits)), word);
      if (place + 1 < kRowsPerWord<kBits>) continue;
      const int byte = row / kRowsPerWord<kBits> * kBytesPerWord<kBits>;
      StoreWords<kBytesPerWord<kBits>, V>(ToWords(word), codes + byte * kColumns + column);
      word = offsets;
    }
  }
}

// Calls use(i, (`offset` + codes) * `unit`), for the vectors that begin at each entry i. `unit` has
// so few bits that the product is exact.
template <int kBits, typename V, typename Use>
HWY_INLINE void UnpackCodes(double offset, typename V::T unit, const uint8_t* HWY_RESTRICT codes,
                            const Use& use) {
  const hn::Rebind<int32_t, typename V::Tag> di;
  const V units(unit);
  const V offsets = V(offset) * units;
#pragma GCC unroll 2
  for (int column = 0; column < kColumns; column += V::kCount) {
#pragma GCC unroll 8
    for (int row = 0; row < kRows; ++row) {
      const int byte = row / kRowsPerWord<kBits> * kBytesPerWord<kBits>;
      const int shift = row % kRowsPerWord<kBits> * kBits;
      const auto words = LoadWords<kBytesPerWord<kBits>, V>(codes + byte * kColumns + column);
      const V shifted = FromWords<V>(hn::And(words, hn::Set(di, ((1 << kBits) - 1) << shift)));
      use(row * kColumns + column, ExactMulAdd(shifted, V(1.0 / (1 << shift)) * units, offsets));
    }
  }
}

// Writes the codes of a rotated block, and returns the products for ScaleOf.
template <typename T>
HWY_INLINE T RoundBlock(int bits, const T* rotated, T factor, uint8_t* codes) {
  using V = Vector<T>;
  return WithWidth(bits, [&](auto width) STARLING_INLINE_LAMBDA {
    constexpr int kBits = decltype(width)::value;
    V products[kColumns / V::kCount];
#pragma GCC unroll 4
    for (V& sum : products) sum = V(0.0);
    const auto below_level = [&](int i) STARLING_INLINE_LAMBDA {
      V* const sum = &products[i % kColumns / V::kCount];
      return RoundBelowLevel(V::Load(rotated + i) * V(factor), kBits, sum);
    };
    PackCodes<kBits, V>(hadamard::CodeOffset(kBits), below_level, codes);
    return SumOfColumns(products);
  });
}

template <typename T>
struct AlignedBlock {
  alignas(64) T values[kBlock];

  Buffer First(int64_t count) { return AsBuffer(absl::MakeSpan(values, count)); }
};

// Returns the sum to which add(i, &sum) adds the vector at each entry i, in a block's order.
template <typename T, typename Add>
HWY_INLINE T SumOverBlock(const Add& add) {
  using V = Vector<T>;
  V sums[kColumns / V::kCount];
#pragma GCC unroll 4
  for (int column = 0; column < kColumns; column += V::kCount) {
    V sum(-0.0);  // The compiler leaves out an addition to this zero.
#pragma GCC unroll 8
    for (int row = 0; row < kRows; ++row) add(row * kColumns + column, &sum);
    sums[column / V::kCount] = sum;
  }
  return SumOfColumns(sums);
}

template <typename T>
HWY_INLINE T SumOfSquares(const T* values) {
  using V = Vector<T>;
  return SumOverBlock<T>([&](int i, V* sum) STARLING_INLINE_LAMBDA {
    *sum = *sum + V::Load(values + i) * V::Load(values + i);
  });
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#endif  // COMM_COMPRESSORS_ROTATED_BLOCK_INL_H_
