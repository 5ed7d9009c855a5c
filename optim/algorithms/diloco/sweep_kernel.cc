#include "optim/algorithms/diloco/sweep_kernel.h"

#include <cstdint>

// Highway compiles this file once per vector unit.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "optim/algorithms/diloco/sweep_kernel.cc"
#include "core/ops/vector-inl.h"

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;
using ops::HWY_NAMESPACE::Lanes;

// The loops go by groups of so many elements, as ops::Dot does.
constexpr int64_t kGroup = 16;

// A dot product in double precision, with a partial sum for each element of a group.
class GroupedDot {
 public:
  HWY_INLINE GroupedDot() {
    for (Wide& sum : sums_) sum = Wide(0.0);
  }

  // `count` is kGroup, or 1 for the elements behind the last group.
  template <typename T>
  HWY_INLINE void Add(const T* x, const T* y, int64_t count) {
    if (count == 1) {
      tail_ += static_cast<double>(*x) * static_cast<double>(*y);
      return;
    }
#pragma GCC unroll 16
    for (int64_t k = 0; k < kGroup; k += Wide::kCount) {
      Wide& sum = sums_[k / Wide::kCount];
      sum = sum + Widen(x + k) * Widen(y + k);
    }
  }

  HWY_INLINE double Total() const {
    double partial[kGroup];
    for (int64_t k = 0; k < kGroup; k += Wide::kCount) sums_[k / Wide::kCount].Store(partial + k);
    double total = tail_;
    for (const double sum : partial) total += sum;
    return total;
  }

 private:
  using Tag = hn::CappedTag<double, kGroup>;
  using Wide = Lanes<Tag>;

  static HWY_INLINE Wide Widen(const double* from) { return Wide::Load(from); }
  static HWY_INLINE Wide Widen(const float* from) {
    return Wide(hn::PromoteTo(Tag(), hn::LoadU(hn::Rebind<float, Tag>(), from)));
  }

  Wide sums_[kGroup / Wide::kCount];
  double tail_ = 0;
};

// Calls `step(V(), i)` for each vector V of a group, and then `after(first, count)`.
template <typename T, typename Step, typename After>
HWY_INLINE void ForEachGroup(int64_t count, const Step& step, const After& after) {
  using Whole = Lanes<hn::CappedTag<T, kGroup>>;
  using One = Lanes<hn::CappedTag<T, 1>>;
  int64_t i = 0;
  for (; i + kGroup <= count; i += kGroup) {
    for (int64_t k = 0; k < kGroup; k += Whole::kCount) step(Whole(0.0), i + k);
    after(i, kGroup);
  }
  for (; i < count; ++i) {
    step(One(0.0), i);
    after(i, 1);
  }
}

template <typename T>
T* ElementsOf(Buffer buffer) {
  return static_cast<T*>(buffer.data);
}

template <typename T, bool kHasMomentum>
ProgressDots ProgressAs(const SweptVectors& vectors, double scale, Buffer momentum) {
  const T* const x = ElementsOf<T>(vectors.x);
  const T* const b = ElementsOf<T>(momentum);
  T* const start = ElementsOf<T>(vectors.start);
  GroupedDot dd;
  GroupedDot db;
  GroupedDot bb;
  const auto step = [=](auto like, int64_t i) HWY_ATTR {
    using V = decltype(like);
    (V(scale) * (V::Load(start + i) - V::Load(x + i))).Store(start + i);
  };
  ForEachGroup<T>(vectors.x.count, step, [&](int64_t i, int64_t count) HWY_ATTR {
    dd.Add(start + i, start + i, count);
    if constexpr (kHasMomentum) {
      db.Add(start + i, b + i, count);
      bb.Add(b + i, b + i, count);
    }
  });
  return {dd.Total(), db.Total(), bb.Total()};
}

ProgressDots ProgressOf(const SweptVectors& vectors, double scale, Buffer momentum) {
  const bool is_float = vectors.x.type == DType::kF32;
  if (momentum.count == 0) {
    return (is_float ? ProgressAs<float, false> : ProgressAs<double, false>)(vectors, scale, {});
  }
  return (is_float ? ProgressAs<float, true> : ProgressAs<double, true>)(vectors, scale, momentum);
}

template <typename T, bool kTakesProgress>
double RestartAs(const SweptVectors& vectors, double scale, double own_share, Buffer progress) {
  const T* const anchor = ElementsOf<T>(vectors.anchor);
  T* const x = ElementsOf<T>(vectors.x);
  T* const start = ElementsOf<T>(vectors.start);
  T* const d = ElementsOf<T>(progress);
  GroupedDot dd;
  const auto step = [=](auto like, int64_t i) HWY_ATTR {
    using V = decltype(like);
    V own = V::Load(start + i);
    if constexpr (kTakesProgress) own = V(scale) * (own - V::Load(x + i));
    const V weights = V::Load(anchor + i) + V(-own_share) * own;
    own.Store(d + i);
    weights.Store(start + i);
    weights.Store(x + i);
  };
  ForEachGroup<T>(progress.count, step, [&](int64_t i, int64_t count) HWY_ATTR {
    if constexpr (kTakesProgress) dd.Add(d + i, d + i, count);
  });
  return dd.Total();
}

void RestartOf(const SweptVectors& vectors, double own_share, Buffer d) {
  const auto run = d.type == DType::kF32 ? RestartAs<float, false> : RestartAs<double, false>;
  run(vectors, 1, own_share, d);
}

double ProgressAndRestartOf(const SweptVectors& vectors, double scale, double own_share, Buffer d) {
  const auto run = d.type == DType::kF32 ? RestartAs<float, true> : RestartAs<double, true>;
  return run(vectors, scale, own_share, d);
}

template <typename T>
void ApplyMeanAs(const SweptVectors& vectors) {
  const T* const anchor = ElementsOf<T>(vectors.anchor);
  T* const x = ElementsOf<T>(vectors.x);
  T* const start = ElementsOf<T>(vectors.start);
  const auto step = [=](auto like, int64_t i) HWY_ATTR {
    using V = decltype(like);
    const V outer = V::Load(anchor + i);
    (outer - (V::Load(start + i) - V::Load(x + i))).Store(x + i);
    outer.Store(start + i);
  };
  ForEachGroup<T>(vectors.x.count, step, [](int64_t, int64_t) {});
}

void ApplyMeanOf(const SweptVectors& vectors) {
  (vectors.x.type == DType::kF32 ? ApplyMeanAs<float> : ApplyMeanAs<double>)(vectors);
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace starling {
namespace {

HWY_EXPORT(ProgressOf);
HWY_EXPORT(RestartOf);
HWY_EXPORT(ProgressAndRestartOf);
HWY_EXPORT(ApplyMeanOf);

}  // namespace

ProgressDots FusedProgress(const SweptVectors& vectors, double scale, Buffer momentum) {
  return HWY_DYNAMIC_DISPATCH(ProgressOf)(vectors, scale, momentum);
}

void FusedRestart(const SweptVectors& vectors, double own_share, Buffer d) {
  HWY_DYNAMIC_DISPATCH(RestartOf)(vectors, own_share, d);
}

double FusedProgressAndRestart(const SweptVectors& vectors, double scale, double own_share,
                               Buffer d) {
  return HWY_DYNAMIC_DISPATCH(ProgressAndRestartOf)(vectors, scale, own_share, d);
}

void FusedApplyMean(const SweptVectors& vectors) { HWY_DYNAMIC_DISPATCH(ApplyMeanOf)(vectors); }

}  // namespace starling
#endif  // HWY_ONCE
