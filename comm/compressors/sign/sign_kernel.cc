#include "comm/compressors/sign/sign_kernel.h"

#include <algorithm>

// Highway compiles this file once per vector unit.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "comm/compressors/sign/sign_kernel.cc"
#include "core/ops/vector-inl.h"

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;
using ops::HWY_NAMESPACE::Lanes;

// The loops go by groups of eight elements, whose signs are one byte. Vectors have at most eight
// lanes. The last group is filled up with zeros.

template <typename V>
HWY_INLINE V LoadAsDouble(const float* from) {
  const typename V::Tag d;
  return V(hn::PromoteTo(d, hn::LoadU(hn::Rebind<float, typename V::Tag>(), from)));
}

template <typename V>
HWY_INLINE V LoadAsDouble(const double* from) {
  return V::Load(from);
}

// Adds the magnitude of element k of eight to partial sum k. Returns the signs.
template <typename V, typename T>
HWY_INLINE uint8_t TakeGroup(const T* values, V* sums) {
  const typename V::Tag d;
  int signs = 0;
  for (int64_t k = 0; k < 8; k += V::kCount) {
    const V x = LoadAsDouble<V>(values + k);
    V& sum = sums[k / V::kCount];
    sum = sum + V(hn::Abs(x.v));
    uint8_t bits[8];
    hn::StoreMaskBits(d, hn::Lt(x.v, hn::Zero(d)), bits);
    signs |= bits[0] << k;
  }
  return static_cast<uint8_t>(signs);
}

template <typename T>
double TakeSignsAs(absl::Span<const T> values, uint8_t* signs) {
  using V = Lanes<hn::CappedTag<double, 8>>;
  V sums[8 / V::kCount];
  for (V& sum : sums) sum = V(0.0);
  const int64_t count = static_cast<int64_t>(values.size());
  int64_t i = 0;
  for (; i + 8 <= count; i += 8) {
    signs[i / 8] = TakeGroup(values.data() + i, sums);
  }
  if (i < count) {
    T last[8] = {};
    std::copy(values.begin() + i, values.end(), last);
    signs[i / 8] = TakeGroup(last, sums);
  }
  double partial[8];
  for (int64_t k = 0; k < 8; k += V::kCount) sums[k / V::kCount].Store(partial + k);
  double total = 0;
  for (double sum : partial) total += sum;
  return total;
}

double TakeSignsOf(Buffer values, uint8_t* signs) {
  return values.type == DType::kF32 ? TakeSignsAs<float>(values.as<float>(), signs)
                                    : TakeSignsAs<double>(values.as<double>(), signs);
}

template <typename V>
HWY_INLINE void AddGroup(uint8_t signs, V amount, V minus_amount, typename V::T* out) {
  const typename V::Tag d;
  const hn::RebindToUnsigned<typename V::Tag> du;
  using U = hn::TFromD<hn::RebindToUnsigned<typename V::Tag>>;
  static constexpr U kBits[8] = {1, 2, 4, 8, 16, 32, 64, 128};
  for (int64_t k = 0; k < 8; k += V::kCount) {
    const auto negative = hn::TestBit(hn::Set(du, U{signs}), hn::LoadU(du, kBits + k));
    const V term(hn::IfThenElse(hn::RebindMask(d, negative), minus_amount.v, amount.v));
    (V::Load(out + k) + term).Store(out + k);
  }
}

template <typename T>
void AddSignsAs(const uint8_t* signs, double if_clear, double if_set, absl::Span<T> out) {
  using V = Lanes<hn::CappedTag<T, 8>>;
  const V plus(if_clear), minus(if_set);
  const int64_t count = static_cast<int64_t>(out.size());
  int64_t i = 0;
  using Whole = Lanes<hn::ScalableTag<T>>;
  if constexpr (Whole::kCount == 16) {
    const Whole clear(if_clear), set(if_set);  // Two bytes are one mask register here.
    for (; i + 16 <= count; i += 16) {
      const auto is_set = hn::LoadMaskBits(typename Whole::Tag(), signs + i / 8);
      (Whole::Load(out.data() + i) + Whole(hn::IfThenElse(is_set, set.v, clear.v)))
          .Store(out.data() + i);
    }
  }
  for (; i + 8 <= count; i += 8) {
    AddGroup(signs[i / 8], plus, minus, out.data() + i);
  }
  if (i < count) {
    T last[8] = {};
    std::copy(out.begin() + i, out.end(), last);
    AddGroup(signs[i / 8], plus, minus, last);
    std::copy_n(last, count - i, out.begin() + i);
  }
}

void AddSignsOf(const uint8_t* signs, double if_clear, double if_set, Buffer out) {
  if (out.type == DType::kF32) {
    AddSignsAs(signs, if_clear, if_set, out.as<float>());
  } else {
    AddSignsAs(signs, if_clear, if_set, out.as<double>());
  }
}

template <typename T>
double SubtractMeanAs(absl::Span<const T> values, T* centred) {
  using Wide = Lanes<hn::CappedTag<double, 8>>;
  using V = Lanes<hn::CappedTag<T, 8>>;
  const int64_t count = static_cast<int64_t>(values.size());
  const int64_t whole = count / 8 * 8;
  Wide sums[8 / Wide::kCount];
  for (Wide& sum : sums) sum = Wide(0.0);
  for (int64_t i = 0; i < whole; i += 8) {
    for (int64_t k = 0; k < 8; k += Wide::kCount) {
      Wide& sum = sums[k / Wide::kCount];
      sum = sum + LoadAsDouble<Wide>(values.data() + i + k);
    }
  }
  double partial[8];
  for (int64_t k = 0; k < 8; k += Wide::kCount) sums[k / Wide::kCount].Store(partial + k);
  double total = 0;
  for (double sum : partial) total += sum;
  for (int64_t i = whole; i < count; ++i) total += values[i];

  const double mean = total / static_cast<double>(count);
  const V shift(-mean);
  for (int64_t i = 0; i < whole; i += V::kCount) {
    (V::Load(values.data() + i) + shift).Store(centred + i);
  }
  for (int64_t i = whole; i < count; ++i) centred[i] = values[i] - static_cast<T>(mean);
  return mean;
}

double SubtractMeanOf(Buffer values, Buffer centred) {
  return values.type == DType::kF32
             ? SubtractMeanAs<float>(values.as<float>(), centred.as<float>().data())
             : SubtractMeanAs<double>(values.as<double>(), centred.as<double>().data());
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace starling {
namespace {

HWY_EXPORT(TakeSignsOf);
HWY_EXPORT(AddSignsOf);
HWY_EXPORT(SubtractMeanOf);

}  // namespace

double TakeSigns(Buffer values, uint8_t* signs) {
  return HWY_DYNAMIC_DISPATCH(TakeSignsOf)(values, signs);
}

void AddSigns(const uint8_t* signs, double amount, Buffer out) {
  AddByBit(signs, amount, -amount, out);
}

void AddByBit(const uint8_t* bits, double if_clear, double if_set, Buffer out) {
  HWY_DYNAMIC_DISPATCH(AddSignsOf)(bits, if_clear, if_set, out);
}

double SubtractMean(Buffer values, Buffer centred) {
  return HWY_DYNAMIC_DISPATCH(SubtractMeanOf)(values, centred);
}

}  // namespace starling
#endif  // HWY_ONCE
