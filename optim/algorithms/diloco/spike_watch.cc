#include "optim/algorithms/diloco/spike_watch.h"

#include <algorithm>
#include <cmath>

#include "core/buffer.h"

namespace starling {
namespace {

constexpr double kDecayPerInterval = 0.01;

// A maximum that followed any growth would miss a divergence that takes several turns.
constexpr double kMostUncheckedGrowth = 1.5;

// Pruning, resetting or restoring weights moves them by less than this multiple of their norm.
constexpr double kLargestEdit = 2;

constexpr double kImplausibleGradientFactor = 100;  // beyond the unusual

double Decayed(double value, double share) { return value * (1 - kDecayPerInterval * share); }

// A norm's last bits depend on the device and the buckets, which the state's must not.
double LeadingBitsOf(double norm) {
  constexpr int kBits = 8;
  int exponent = 0;
  const double mantissa = std::frexp(norm, &exponent);
  return std::ldexp(std::round(std::ldexp(mantissa, kBits)), exponent - kBits);
}

}  // namespace

void SpikeWatch::RecentMaximum::Add(const GradedNorm& next, double share) {
  if (next.norm == 0) return;
  const bool is_unchecked = is_known() && next.grade == NormGrade::kUsual;
  const double norm = is_unchecked ? std::min(next.norm, kMostUncheckedGrowth * value) : next.norm;
  value = std::max(Decayed(value, share), LeadingBitsOf(norm));
  intervals += share;
}

void SpikeWatch::ExpectStepLength(double length) {
  next_step_length_ = length;
  if (length <= state_.step_length) return;
  if (state_.step_length > 0) {
    state_.progress.value *= length / state_.step_length;
  } else {
    state_.progress = {};
  }
  state_.step_length = length;
}

bool SpikeWatch::IsUsualProgress(double norm) const {
  return norm == 0 || (state_.progress.is_known() && norm <= factor_ * state_.progress.value);
}

NormGrade SpikeWatch::GradeProgress(double norm, double norm_of_weights) const {
  if (factor_ == 0 || IsUsualProgress(norm)) return NormGrade::kUsual;
  if (state_.progress.is_known()) {
    return norm > kLargestEdit * norm_of_weights ? NormGrade::kImplausible : NormGrade::kUnusual;
  }
  const bool dwarfs_weights = norm_of_weights > 0 && norm > factor_ * norm_of_weights;
  return dwarfs_weights ? NormGrade::kUnusual : NormGrade::kUsual;
}

NormGrade SpikeWatch::GradeGradients(double norm) const {
  const double limit = factor_ * state_.gradients.value;
  if (!state_.gradients.is_known() || norm <= limit) return NormGrade::kUsual;
  return norm > kImplausibleGradientFactor * limit ? NormGrade::kImplausible : NormGrade::kUnusual;
}

void SpikeWatch::Accept(const GradedNorm& progress, const GradedNorm& gradients, double share) {
  state_.gradients.Add(gradients, share);
  if (progress.norm == 0) return;
  state_.progress.Add(progress, share);
  state_.step_length = std::max(Decayed(state_.step_length, share), next_step_length_);
}

// It shows the bits as integers, which a loop treats as counters and not as parameters.
absl::Status SpikeWatch::VisitState(StateVisitor* visitor) {
  return visitor->Visit("recent_norms", {&state_, sizeof(State) / sizeof(double), DType::kI64});
}

}  // namespace starling
