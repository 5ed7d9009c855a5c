#include "optim/algorithms/diloco/overlapped_factors.h"

#include <algorithm>
#include <cmath>

#include "core/outer_momentum.h"

namespace starling {
namespace {

using built_in::OverlappedDilocoConfig;

double OwnShare(const OverlappedDilocoConfig& config, const OverlapSetting& setting, double share) {
  if (config.has_own_share()) return config.own_share();
  return std::max(share, 1 / setting.workers);  // The mean holds at least that much.
}

// Whether the weights settle if an edit undoes each outer step. A worker must not overshoot by
// itself, and c (1 - k) is the product of the recursion's two eigenvalues.
bool IsStableUnderEdits(const OverlapFactors& factors) {
  constexpr double kLargestProduct = 0.9;  // Compression takes the rest of the margin.
  return factors.progress_scale * factors.own_share <= 1 &&
         factors.progress_scale * (1 - factors.own_share) < kLargestProduct;
}

OverlapFactors WithScaledProgress(const OverlappedDilocoConfig& config,
                                  const OverlapSetting& setting) {
  const auto with_scale = [&](double scale) {
    OverlapFactors factors;
    factors.progress_scale = scale;
    double share = std::clamp(3 / setting.interval, 0.5, 1.0);
    if (setting.inner_is_sgd) share = std::min(share, 0.75 / scale);
    factors.own_share = OwnShare(config, setting, share);
    factors.momentum = config.outer_momentum();
    return factors;
  };
  if (config.has_progress_scale()) return with_scale(config.progress_scale());
  // Averaging does not shorten SGD's steps, and these messages lose none of their length.
  if (setting.inner_is_sgd && setting.has_unbiased_messages) return with_scale(1);
  const double exponent = std::min(setting.inner_is_sgd ? 0.25 : 0.5, 1 / setting.interval);
  const OverlapFactors factors = with_scale(std::pow(setting.workers, exponent));
  return setting.weights_are_edited && !IsStableUnderEdits(factors) ? with_scale(1) : factors;
}

OverlapFactors WithScaledLr(const OverlappedDilocoConfig& config, const OverlapSetting& setting) {
  const double workers = setting.workers;
  const double interval = setting.interval;
  const double useful_gain = UsefulMomentumGain(workers, interval, setting.inner_is_sgd);
  const double stable_gain = StableMomentumGain(interval, setting.steps_in_flight);
  const double gain = std::min({useful_gain, stable_gain, 1 / (1 - config.outer_momentum())});

  OverlapFactors factors;
  factors.progress_scale = config.has_progress_scale() ? config.progress_scale() : 1;
  factors.momentum = 1 - 1 / gain;
  if (setting.inner_is_sgd) {
    factors.lr_scale = 1 / gain;
    factors.own_share = OwnShare(config, setting, std::clamp(1.5 / interval, 0.6, 1.0));
  } else {
    const double total_gain = std::pow(workers, std::clamp(1 / interval, 0.4, 0.5));
    factors.lr_scale = std::min(total_gain / gain, std::max(1.0, total_gain / useful_gain));
    factors.own_share = OwnShare(config, setting, std::clamp(3 / interval, 0.75, 1.0));
    // Rounding swallows a step that is too short, so the momentum gives way in place of the rate.
    if (setting.has_16_bit_weights && gain > total_gain) {
      factors.lr_scale = 1;
      factors.momentum = 1 - 1 / std::sqrt(gain * total_gain);
    }
  }
  return factors;
}

// The local steps and the outer step share each halving. Local steps that converge within an
// interval make as much progress at a lower rate, and only a shorter outer step calms those.
double RootOfLoweredRate(const OverlapSetting& setting) {
  return std::sqrt(std::ldexp(1.0, -static_cast<int>(setting.rate_halvings)));
}

OverlapFactors ForMessagesAndEmbeddings(OverlapFactors factors, const OverlapSetting& setting) {
  constexpr double kMemoryExponentOfEmbeddings = 1.0 / 64;  // A row needs many one-bit messages.
  // Stretched messages lose no progress, and a residual that lingers makes momentum oscillate.
  constexpr double kMemoryExponentOfStretch = 4;
  if (setting.has_stretched_messages) factors.memory_exponent = kMemoryExponentOfStretch;
  factors.progress_scale *= RootOfLoweredRate(setting);
  if (setting.has_mostly_embeddings) {
    // A row's progress does not persist from one interval to the next, so momentum only delays it.
    factors.momentum = 0;
    if (!setting.inner_is_sgd) factors.lr_scale = std::sqrt(setting.workers);
    if (setting.rate_halvings == 0) factors.memory_exponent = kMemoryExponentOfEmbeddings;
  }
  return factors;
}

}  // namespace

OverlapFactors FactorsFor(const OverlappedDilocoConfig& config, const OverlapSetting& setting) {
  if (!config.scale_inner_lr()) return WithScaledProgress(config, setting);
  return ForMessagesAndEmbeddings(WithScaledLr(config, setting), setting);
}

InnerFactors InnerFactorsFor(const OverlappedDilocoConfig& config, const OverlapSetting& setting,
                             double lr_scale, double momentum) {
  if (!config.scale_inner_lr()) return {lr_scale, 1};
  const double inverse_gain = 1 - momentum;
  if (!setting.inner_is_sgd) return {lr_scale, inverse_gain / lr_scale};
  return {inverse_gain * RootOfLoweredRate(setting), 1};
}

}  // namespace starling
