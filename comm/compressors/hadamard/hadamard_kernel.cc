// MulAdd appears only where its product is exact, so it gives the same bits fused or not.
#include "comm/compressors/hadamard/hadamard_kernel.h"

#include <algorithm>
#include <cstring>
#include <numeric>

#include "core/ops/ops.h"

// Highway compiles this file once per vector unit.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "comm/compressors/hadamard/hadamard_kernel.cc"
#include "core/ops/vector-inl.h"

// GCC 12 returns a vector from a lambda that is not inlined by the wrong convention.
#define STARLING_INLINE_LAMBDA HWY_ATTR __attribute__((always_inline))

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;
using ops::HWY_NAMESPACE::Lanes;

template <typename D>
HWY_INLINE Lanes<D> Clamp(Lanes<D> x, Lanes<D> least, Lanes<D> most) {
  return Lanes<D>(hn::Min(hn::Max(x.v, least.v), most.v));
}

template <typename D>
HWY_INLINE Lanes<D> Floor(Lanes<D> x) {
  return Lanes<D>(hn::Floor(x.v));
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#include "comm/compressors/hadamard/rounding-inl.h"

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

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

// Makes the butterflies whose two entries lie in one vector.
template <int kStride = 1, typename V>
HWY_INLINE V RotateLanes(V x) {
  if constexpr (kStride >= V::kCount) {
    return x;
  } else {
    using T = typename V::T;
    constexpr auto sign = [](int lane) { return (lane & kStride) != 0 ? T{-1} : T{1}; };
    static constexpr T kSigns[] = {sign(0),  sign(1),  sign(2),  sign(3), sign(4),  sign(5),
                                   sign(6),  sign(7),  sign(8),  sign(9), sign(10), sign(11),
                                   sign(12), sign(13), sign(14), sign(15)};
    return RotateLanes<2 * kStride>(ExactMulAdd(x, V::Load(kSigns), Partners<kStride>(x)));
  }
}

template <int kCount, typename V>
HWY_INLINE void RotateVectors(V (&x)[kCount]) {
#pragma GCC unroll 4
  for (int stride = 1; stride < kCount; stride *= 2) {
#pragma GCC unroll 16
    for (int i = 0; i < kCount; ++i) {
      if ((i & stride) != 0) continue;
      const V sum = x[i] + x[i + stride];
      x[i + stride] = x[i] - x[i + stride];
      x[i] = sum;
    }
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
    for (int near = 0; near < kNear; ++near) {
      x[near] = RotateLanes(load((far * kNear + near) * kLanes));
    }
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
  for (int half = kCount / 2; half > 0; half /= 2) {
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

// Writes the codes of a rotated block, and returns the products for ScaleOf.
template <int kBits, typename T>
HWY_INLINE T RoundBlock(const T* rotated, T factor, uint8_t* codes) {
  using V = Vector<T>;
  constexpr int kWordMask = (1 << kBits * kRowsPerWord<kBits>)-1;
  constexpr int kOneInEachCode = kWordMask / ((1 << kBits) - 1);
  const V offsets(1.0 * hadamard::CodeOffset(kBits) * kOneInEachCode);
  V products[kColumns / V::kCount];
#pragma GCC unroll 2
  for (int column = 0; column < kColumns; column += V::kCount) {
    V sum(0.0);
    V word = offsets;
#pragma GCC unroll 8
    for (int row = 0; row < kRows; ++row) {
      const V y = V::Load(rotated + row * kColumns + column) * V(factor);
      const int place = row % kRowsPerWord<kBits>;
      word = ExactMulAdd(RoundBelowLevel(y, kBits, &sum), V(1.0 * (1 << place * kBits)), word);
      if (place + 1 < kRowsPerWord<kBits>) continue;
      const int byte = row / kRowsPerWord<kBits> * kBytesPerWord<kBits>;
      StoreWords<kBytesPerWord<kBits>, V>(ToWords(word), codes + byte * kColumns + column);
      word = offsets;
    }
    products[column / V::kCount] = sum;
  }
  return SumOfColumns(products);
}

// Sets `sum` to the levels of a block times `scale`, or adds those.
template <int kBits, bool kAdds, typename T>
HWY_INLINE void ScaleLevels(const uint8_t* codes, T scale, T* HWY_RESTRICT sum) {
  using V = Vector<T>;
  const hn::Rebind<int32_t, typename V::Tag> di;
  const V lowest(hadamard::LowestLevel(kBits));
#pragma GCC unroll 2
  for (int column = 0; column < kColumns; column += V::kCount) {
#pragma GCC unroll 8
    for (int row = 0; row < kRows; ++row) {
      const int byte = row / kRowsPerWord<kBits> * kBytesPerWord<kBits>;
      const int shift = row % kRowsPerWord<kBits> * kBits;
      const auto words = LoadWords<kBytesPerWord<kBits>, V>(codes + byte * kColumns + column);
      const V shifted = FromWords<V>(hn::And(words, hn::Set(di, ((1 << kBits) - 1) << shift)));
      const V term = ExactMulAdd(shifted, V(1.0 / (1 << shift)), lowest) * V(scale);
      T* const to = sum + row * kColumns + column;
      (kAdds ? V::Load(to) + term : term).Store(to);
    }
  }
}

template <typename T>
HWY_INLINE T RoundBlock(int bits, const T* rotated, T factor, uint8_t* codes) {
  switch (bits) {
    case 1:
      return RoundBlock<1>(rotated, factor, codes);
    case 2:
      return RoundBlock<2>(rotated, factor, codes);
    case 3:
      return RoundBlock<3>(rotated, factor, codes);
    case 4:
      return RoundBlock<4>(rotated, factor, codes);
    default:
      return RoundBlock<8>(rotated, factor, codes);
  }
}

template <bool kAdds, typename T>
HWY_INLINE void ScaleLevels(int bits, const uint8_t* codes, T scale, T* sum) {
  switch (bits) {
    case 1:
      return ScaleLevels<1, kAdds>(codes, scale, sum);
    case 2:
      return ScaleLevels<2, kAdds>(codes, scale, sum);
    case 3:
      return ScaleLevels<3, kAdds>(codes, scale, sum);
    case 4:
      return ScaleLevels<4, kAdds>(codes, scale, sum);
    default:
      return ScaleLevels<8, kAdds>(codes, scale, sum);
  }
}

template <typename T>
struct AlignedBlock {
  alignas(64) T values[kBlock];

  Buffer First(int64_t count) { return AsBuffer(absl::MakeSpan(values, count)); }
};

template <typename T>
AlignedBlock<T> SignsOf(const hadamard::SignBits& bits) {
  AlignedBlock<T> signs;
  for (int i = 0; i < kBlock; ++i) signs.values[i] = bits.SignOf<T>(i);
  return signs;
}

// The processor alone does not fetch far enough ahead of so much arithmetic.
template <typename T>
HWY_INLINE void FetchUpcomingBlock(const Buffer& values, int64_t begin) {
  constexpr int kAhead = 4 * kBlock;
  constexpr int kCacheLine = 64 / sizeof(T);
  if (values.type != DTypeOf<T>::value || begin + kAhead + kBlock > values.count) return;
  const T* const upcoming = static_cast<const T*>(values.data) + begin + kAhead;
#pragma GCC unroll 16
  for (int i = 0; i < kBlock; i += kCacheLine) __builtin_prefetch(upcoming + i);
}

template <typename T>
HWY_INLINE T SumOfSquares(const T* values) {
  using V = Vector<T>;
  V sums[kColumns / V::kCount];
#pragma GCC unroll 2
  for (int column = 0; column < kColumns; column += V::kCount) {
    V sum = V::Load(values + column) * V::Load(values + column);
#pragma GCC unroll 8
    for (int row = 1; row < kRows; ++row) {
      const V x = V::Load(values + row * kColumns + column);
      sum = sum + x * x;
    }
    sums[column / V::kCount] = sum;
  }
  return SumOfColumns(sums);
}

// Writes the codes of a block, and returns its scale. `values` may lie in `scratch`.
template <typename T>
HWY_INLINE T EncodeBlock(int bits, const T* values, const T* signs, T* scratch, uint8_t* codes) {
  using V = Vector<T>;
  T squares = SumOfSquares(values);
  T shift = 1;
  if (HWY_UNLIKELY(!hadamard::IsInRange(squares))) {
    shift = hadamard::ShiftIntoRange(squares);
    for (int i = 0; i < kBlock; i += V::kCount) (V::Load(values + i) * V(shift)).Store(scratch + i);
    values = scratch;
    squares = SumOfSquares(values);
    if (!hadamard::IsInRange(squares)) {
      std::memset(codes, 0, size_t{kColumns} * bits);
      return hadamard::ScaleOutOfRange(squares);
    }
  }
  const T first_entry = values[0] * signs[0];
  const T factor = hadamard::FactorToLevels(squares, bits);
  AlignedBlock<T> rotated;
  Rotate<T>([&](int i) STARLING_INLINE_LAMBDA { return V::Load(values + i) * V::Load(signs + i); },
            [&](int i, V x) STARLING_INLINE_LAMBDA { x.Store(rotated.values + i); });
  const T products = RoundBlock(bits, rotated.values, factor, codes);
  return hadamard::ScaleOf(products, first_entry, factor, bits) / shift;
}

template <typename T>
void EncodeAs(const hadamard::Format& format, Buffer values, uint8_t* message) {
  const int64_t block_bytes = hadamard::BlockBytes(format.bits, values.type);
  const AlignedBlock<T> signs = SignsOf<T>(format.signs);
  AlignedBlock<T> staged;
  for (int64_t begin = 0; begin < values.count; begin += kBlock, message += block_bytes) {
    const int64_t count = std::min<int64_t>(kBlock, values.count - begin);
    const bool is_staged = count < kBlock || values.type != DTypeOf<T>::value;
    const T* const from = is_staged ? staged.values : static_cast<const T*>(values.data) + begin;
    if (is_staged) {
      ops::Convert(values.Slice(begin, count), staged.First(count));
      std::fill(staged.values + count, staged.values + kBlock, T{0});
    }
    FetchUpcomingBlock<T>(values, begin);
    const T scale =
        EncodeBlock(format.bits, from, signs.values, staged.values, message + sizeof(T));
    std::memcpy(message, &scale, sizeof(T));
  }
}

template <typename T>
bool DecodeAs(const hadamard::Format& format, absl::Span<const Source> messages, int64_t at,
              bool adds, Buffer out) {
  using V = Vector<T>;
  const int64_t block_bytes = hadamard::BlockBytes(format.bits, out.type);
  const AlignedBlock<T> signs = SignsOf<T>(format.signs);
  AlignedBlock<T> sum;
  AlignedBlock<T> staged = {};
  for (int64_t begin = 0; begin < out.count; begin += kBlock, at += block_bytes) {
    for (const Source& message : messages) {
      const uint8_t* const from = static_cast<const uint8_t*>(message.values.data) + at;
      T scale;
      std::memcpy(&scale, from, sizeof(T));
      if (!(scale >= 0)) return false;  // This also refuses NaN.
      scale *= static_cast<T>(message.weight);
      if (&message == messages.data()) {
        ScaleLevels<false>(format.bits, from + sizeof(T), scale, sum.values);
      } else {
        ScaleLevels<true>(format.bits, from + sizeof(T), scale, sum.values);
      }
    }
    const int64_t count = std::min<int64_t>(kBlock, out.count - begin);
    const bool is_staged = count < kBlock || out.type != DTypeOf<T>::value;
    T* const to = is_staged ? staged.values : static_cast<T*>(out.data) + begin;
    FetchUpcomingBlock<T>(out, begin);
    if (is_staged && adds) ops::Convert(out.Slice(begin, count), staged.First(count));
    Rotate<T>([&](int i) STARLING_INLINE_LAMBDA { return V::Load(sum.values + i); },
              [&](int i, V x) STARLING_INLINE_LAMBDA {
                const V value = x * V::Load(signs.values + i);
                (adds ? V::Load(to + i) + value : value).Store(to + i);
              });
    if (is_staged) ops::Convert(staged.First(count), out.Slice(begin, count));
  }
  return true;
}

void EncodeHadamard(const hadamard::Format& format, Buffer values, uint8_t* message) {
  if (values.type == DType::kF64) return EncodeAs<double>(format, values, message);
  EncodeAs<float>(format, values, message);
}

bool DecodeHadamard(const hadamard::Format& format, absl::Span<const Source> messages, int64_t at,
                    bool adds, Buffer out) {
  if (out.type == DType::kF64) return DecodeAs<double>(format, messages, at, adds, out);
  return DecodeAs<float>(format, messages, at, adds, out);
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace starling {
namespace {

HWY_EXPORT(EncodeHadamard);
HWY_EXPORT(DecodeHadamard);

}  // namespace

void hadamard::EncodeOnHost(const Format& format, Buffer values, uint8_t* message) {
  HWY_DYNAMIC_DISPATCH(EncodeHadamard)(format, values, message);
}

bool hadamard::DecodeOnHost(const Format& format, absl::Span<const Source> messages, int64_t at,
                            bool adds, Buffer out) {
  for (size_t first = 0; first < messages.size(); first += kMostMessagesPerRotation) {
    const auto some = messages.subspan(first, kMostMessagesPerRotation);
    if (!HWY_DYNAMIC_DISPATCH(DecodeHadamard)(format, some, at, adds || first > 0, out)) {
      return false;
    }
  }
  return true;
}

}  // namespace starling
#endif  // HWY_ONCE
