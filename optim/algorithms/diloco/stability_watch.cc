#include "optim/algorithms/diloco/stability_watch.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "core/buffer.h"
#include "optim/algorithms/diloco/leading_bits.h"

namespace starling {
namespace {

constexpr double kToleratedGrowth = 1.02;  // of the reference, in an interval
constexpr double kAlarmingGrowth = 10;
constexpr double kAlarmingShareOfWeights = 0.5;

// Sound weights that decay make a random walk, whose length grows with the root of its steps.
constexpr double kShareOfWeightsPerRootOfSteps = 0.1;

// Signs need not come in a row, because a rejection calms the next intervals.
constexpr double kSufficientSigns = 7.5;
constexpr double kSignsOfGrowingSteps = 3;
constexpr double kDecayOfSigns = 0.98;  // in an interval

double SquareOf(double norm) { return std::isfinite(norm) ? std::pow(LeadingBitsOf(norm), 2) : 0; }

}  // namespace

std::string InstabilityWarning(int64_t step, int64_t rate_halvings) {
  return absl::StrCat("SGD's local steps have become unstable, so from step ", step + 1,
                      " on this worker trains at 1/", int64_t{1} << rate_halvings,
                      " of the learning rate that the script sets. A lower rate, a warm-up or "
                      "gradient clipping would avoid that");
}

void StabilityWatch::AddOwn(double norm, double step_length) {
  state_.own_squares += SquareOf(norm);
  state_.step_length += step_length;
}

void StabilityWatch::AddOthers(double norm) {
  if (norm >= 0) state_.other_squares += SquareOf(norm);
}

double StabilityWatch::NormPerStepLength() const {
  return state_.step_length > 0 ? std::sqrt(state_.own_squares) / state_.step_length : 0;
}

bool StabilityWatch::HasGrown() const {
  if (state_.was_rejected != 0) return true;
  const double limit = std::max(kAlarmingGrowth * state_.reference, state_.previous);
  return state_.reference > 0 && NormPerStepLength() > limit;
}

double StabilityWatch::LongNorm(int64_t steps) const {
  const double of_walk = kShareOfWeightsPerRootOfSteps * std::sqrt(static_cast<double>(steps));
  return std::max(kAlarmingShareOfWeights, of_walk) * std::max(state_.norm_of_weights, 1.0);
}

bool StabilityWatch::HasLongSteps(int64_t steps) const {
  return std::sqrt(state_.own_squares) > LongNorm(steps);
}

void StabilityWatch::SetNormOfWeights(double norm) { state_.norm_of_weights = LeadingBitsOf(norm); }

bool StabilityWatch::EndInterval(int64_t steps) {
  const bool is_sign = HasLongSteps(steps) && std::sqrt(state_.other_squares) > LongNorm(steps);
  State next;
  next.norm_of_weights = state_.norm_of_weights;
  next.previous = NormPerStepLength();
  next.reference = state_.reference > 0 ? state_.reference : next.previous;
  next.reference = std::clamp(next.previous, next.reference, kToleratedGrowth * next.reference);
  next.signs = kDecayOfSigns * state_.signs;
  if (is_sign) next.signs += HasGrown() ? kSignsOfGrowingSteps : 1;
  const bool is_unstable = next.signs >= kSufficientSigns;
  if (is_unstable) next.signs = 0;
  state_ = next;
  return is_unstable;
}

// It shows the bits as integers, which a loop treats as counters and not as parameters.
absl::Status StabilityWatch::VisitState(StateVisitor* visitor) {
  return visitor->Visit("stability", {&state_, sizeof(State) / sizeof(double), DType::kI64});
}

}  // namespace starling
