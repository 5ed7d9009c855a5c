// The two values of a chunk of one_bit. It compiles for the host and for the device.
#ifndef COMM_COMPRESSORS_SIGN_ONE_BIT_MEANS_H_
#define COMM_COMPRESSORS_SIGN_ONE_BIT_MEANS_H_

#include <cmath>
#include <cstdint>
#include <limits>

#include "core/device/host_device.h"

namespace starling {

// Sums over a chunk from which its mean was subtracted.
struct CentredSums {
  double magnitudes;
  double squares;  // 0 without `stretch`
  int64_t below;   // the negative entries
};

// A chunk's message begins with these.
template <typename T>
struct OneBitMeans {
  T upper;
  T lower;

  static STARLING_HOST_DEVICE OneBitMeans Of(double mean, const CentredSums& sums, int64_t count) {
    constexpr double kMostStretch = 1.9;  // From 2 on, the error would outgrow the chunk.
    // The distances from the mean have the same sum on both sides.
    const double distances = sums.magnitudes / 2;
    const double up = distances / std::fmax(static_cast<double>(count - sums.below), 1.0);
    const double down = distances / std::fmax(static_cast<double>(sums.below), 1.0);
    const double carried = distances * (up + down);  // the squared norm of what the means keep
    const double stretch =
        carried > 0 ? std::fmin(std::fmax(sums.squares / carried, 1.0), kMostStretch) : 1;
    const OneBitMeans means{static_cast<T>(mean + stretch * up),
                            static_cast<T>(mean - stretch * down)};
    if (std::isfinite(means.upper) && std::isfinite(means.lower)) return means;
    return {std::numeric_limits<T>::infinity(), std::numeric_limits<T>::infinity()};
  }

  // Returns false for what no sender writes, such as NaN.
  STARLING_HOST_DEVICE bool are_ordered() const {
    return upper >= lower && lower >= std::numeric_limits<T>::lowest();
  }
};

}  // namespace starling

#endif  // COMM_COMPRESSORS_SIGN_ONE_BIT_MEANS_H_
