// A metric that the user has written in Python, as a function of a model's predictions.
#ifndef MODELS_USER_METRIC_H_
#define MODELS_USER_METRIC_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "models/model.h"
#include "models/predictions.h"

namespace starling {

// An entry `metric { ... }` of a config.
struct UserMetric {
  std::string name, file, function;
  uint64_t seed = 0;  // of the random numbers that the file and the function draw
};

// Returns the value of each metric. `predictions` are not empty. The outputs of a diverged model
// give NaN without a call, so that the run ends as diverged and not with the function's error.
absl::StatusOr<std::vector<double>> ScorePredictions(absl::Span<const UserMetric> metrics,
                                                     const Predictions& predictions);

// Returns an error if a model has evaluated targets without giving the predictions asked for.
absl::Status CheckHasPredictions(const MetricSums& sums);

// The part of the program that has Python calls this when it is loaded.
using CallUserMetric = absl::StatusOr<double> (*)(const UserMetric&, const Predictions&);
bool OfferUserMetrics(CallUserMetric call);

}  // namespace starling

#endif  // MODELS_USER_METRIC_H_
