#include "comm/compressors/hadamard/hadamard_kernel.h"

#include <algorithm>
#include <cstring>

#include "core/ops/ops.h"

// Highway compiles this file once per vector unit.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "comm/compressors/hadamard/hadamard_kernel.cc"
#include "comm/compressors/rotated_block-inl.h"

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

// Sets `sum` to the levels of a block times `scale`, or adds those.
template <bool kAdds, typename T>
HWY_INLINE void ScaleLevels(int bits, const uint8_t* codes, T scale, T* HWY_RESTRICT sum) {
  using V = Vector<T>;
  const auto use = [&](int i, V level) STARLING_INLINE_LAMBDA {
    (kAdds ? V::Load(sum + i) + level * V(scale) : level * V(scale)).Store(sum + i);
  };
  WithWidth(bits, [&](auto width) STARLING_INLINE_LAMBDA {
    UnpackCodes<width.value, V>(hadamard::LowestLevel(width.value), 1, codes, use);
  });
}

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
