// Finds the latency and the rate of a connection from the times that messages took.
#ifndef CLUSTER_MESSAGE_TIMES_H_
#define CLUSTER_MESSAGE_TIMES_H_

#include <cstdint>
#include <vector>

#include "core/quantiles.h"  // IWYU pragma: export

namespace starling {

// The times of messages of several sizes, each sent several times.
struct MessageTimes {
  std::vector<int64_t> bytes;
  std::vector<std::vector<double>> seconds;  // [repetition][size]
};

// A message takes t = latency + 8 bytes / rate. A spread is relative: the standard deviation
// between repetitions divided by the figure.
struct LatencyAndRate {
  double latency_us = 0, latency_spread = 0;
  double gbps = 0, gbps_spread = 0;
};

// Fits a straight line to the medians of the sizes, with the least sum of squares of relative
// errors. A latency below zero becomes zero. There must be at least two sizes and one repetition,
// and all times must be positive.
LatencyAndRate FitMessageTimes(const MessageTimes& times);

// Returns the standard deviation of `values` divided by their median. It is estimated as 1.4826
// times the median distance from the median, so a few values that are far off do not matter.
double RelativeSpread(const std::vector<double>& values);

}  // namespace starling

#endif  // CLUSTER_MESSAGE_TIMES_H_
