// The median and percentiles of a sample.
#ifndef CORE_QUANTILES_H_
#define CORE_QUANTILES_H_

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <vector>

#include "glog/logging.h"

namespace starling {

// Returns the median of `values`, of which there is at least one. For an even number it is the mean
// of the two in the middle.
inline double Median(std::vector<double> values) {
  CHECK(!values.empty());
  const auto upper = values.begin() + static_cast<int64_t>(values.size() / 2);
  std::nth_element(values.begin(), upper, values.end());
  if (values.size() % 2 == 1) return *upper;
  return (*std::max_element(values.begin(), upper) + *upper) / 2;
}

// Which of n sorted values, counted from 0, is the percentile.
enum class PercentileRank {
  kNearest,  // ceil(share n) - 1, NumPy's "inverted_cdf"
  kLower,    // floor(share (n - 1)), NumPy's "lower"
};

// Returns the percentile of `values` at `share`, which lies in [0, 1], or 0 if there are none.
template <typename Number>
double Percentile(std::vector<Number> values, double share,
                  PercentileRank rank = PercentileRank::kNearest) {
  if (values.empty()) return 0;
  const auto count = static_cast<double>(values.size());
  const double index = rank == PercentileRank::kLower ? std::floor(share * (count - 1))
                                                      : std::max(0.0, std::ceil(share * count) - 1);
  const auto nth = values.begin() + static_cast<int64_t>(index);
  std::nth_element(values.begin(), nth, values.end());
  return *nth;
}

}  // namespace starling

#endif  // CORE_QUANTILES_H_
