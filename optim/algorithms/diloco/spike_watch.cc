#include "optim/algorithms/diloco/spike_watch.h"

#include <algorithm>
#include <cmath>

#include "core/buffer.h"
#include "core/status.h"
#include "optim/algorithms/diloco/leading_bits.h"

namespace starling {
namespace {

constexpr double kDecayPerInterval = 0.01;

// A maximum that followed any growth would miss a divergence that takes several turns.
constexpr double kMostUncheckedGrowth = 1.5;

// Pruning, resetting or restoring weights moves them by less than this multiple of their norm.
constexpr double kLargestEdit = 2;

constexpr double kImplausibleGradientFactor = 100;  // beyond the unusual

// An untrained loss has gradients of about this norm, which is why scripts clip there.
constexpr double kOrdinaryGradients = 1;

// A step of SGD that is shorter than this share of the weights does no lasting harm.
constexpr double kHarmlessStepOfSgd = 0.1;

// Other optimizers normalize their steps, and show a bad batch in the gradients.
constexpr double kLeewayOfNormalizedSteps = 20;

constexpr int64_t kRejectionsBeforeAdmission = 2;

double Decayed(double value, double share) { return value * (1 - kDecayPerInterval * share); }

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
  const double leeway = inner_is_sgd_ ? 1 : kLeewayOfNormalizedSteps;
  const double scale = leeway * std::max(norm_of_weights, 1.0);  // Weights may begin at 0.
  const bool is_known = state_.progress.is_known();
  if (norm > kLargestEdit * scale) return is_known ? NormGrade::kImplausible : NormGrade::kUnusual;
  const bool recurs = rejections_.progress >= kRejectionsBeforeAdmission;
  if (!is_known || recurs || norm <= kHarmlessStepOfSgd * scale) return NormGrade::kUsual;
  return NormGrade::kUnusual;
}

NormGrade SpikeWatch::GradeGradients(double norm) const {
  const double limit = factor_ * std::max(state_.gradients.value, kOrdinaryGradients);
  if (!state_.gradients.is_known() || norm <= limit) return NormGrade::kUsual;
  const bool recurs = rejections_.gradients >= kRejectionsBeforeAdmission;
  if (norm > kImplausibleGradientFactor * limit) {
    return recurs ? NormGrade::kUnusual : NormGrade::kImplausible;
  }
  return recurs ? NormGrade::kUsual : NormGrade::kUnusual;
}

void SpikeWatch::AdmitIfRecurring(double norm, RecentMaximum* recent, int64_t* rejections) const {
  if (*rejections < kRejectionsBeforeAdmission || norm <= factor_ * recent->value) return;
  recent->value = LeadingBitsOf(norm);
  *rejections = 0;
}

void SpikeWatch::Reject(const GradedNorm& progress, const GradedNorm& gradients) {
  if (progress.grade == NormGrade::kUnusual) ++rejections_.progress;
  // Some fragments of a broken worker may look merely unusual.
  if (progress.grade == NormGrade::kImplausible) rejections_.progress = 0;
  rejections_.was_last_for_gradients = gradients.grade != NormGrade::kUsual;
  if (suspects_gradients()) ++rejections_.gradients;
}

void SpikeWatch::Accept(const GradedNorm& progress, const GradedNorm& gradients, double share) {
  rejections_.was_last_for_gradients = 0;
  AdmitIfRecurring(progress.norm, &state_.progress, &rejections_.progress);
  AdmitIfRecurring(gradients.norm, &state_.gradients, &rejections_.gradients);
  state_.gradients.Add(gradients, share);
  if (progress.norm == 0) return;
  state_.progress.Add(progress, share);
  state_.step_length = std::max(Decayed(state_.step_length, share), next_step_length_);
}

// It shows the bits as integers, which a loop treats as counters and not as parameters.
absl::Status SpikeWatch::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(
      visitor->Visit("recent_norms", {&state_, sizeof(State) / sizeof(double), DType::kI64}));
  return visitor->Visit("recent_rejections",
                        {&rejections_, sizeof(Rejections) / sizeof(int64_t), DType::kI64});
}

}  // namespace starling
