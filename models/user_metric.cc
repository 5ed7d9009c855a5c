#include "models/user_metric.h"

#include <cmath>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"

namespace starling {
namespace {

CallUserMetric call_user_metric = nullptr;

}  // namespace

bool OfferUserMetrics(CallUserMetric call) {
  call_user_metric = call;
  return true;
}

absl::StatusOr<std::vector<double>> ScorePredictions(absl::Span<const UserMetric> metrics,
                                                     const Predictions& predictions) {
  if (call_user_metric == nullptr) {
    return absl::FailedPreconditionError(
        "a metric of your own needs a program built with Python, as model \"python\" does");
  }
  // A logit of minus infinity only rules out a class.
  const auto has_diverged = [](double value) { return std::isnan(value) || value == INFINITY; };
  std::vector<double> values(metrics.size(), NAN);
  if (absl::c_any_of(predictions.outputs.values, has_diverged)) return values;
  for (size_t i = 0; i < metrics.size(); ++i) {
    const absl::StatusOr<double> value = call_user_metric(metrics[i], predictions);
    RETURN_IF_ERROR(WithContext(value.status(), absl::StrCat("metric \"", metrics[i].name, "\"")));
    values[i] = *value;
  }
  return values;
}

absl::Status CheckHasPredictions(const MetricSums& sums) {
  if (sums.predictions == nullptr || sums.targets == 0 || !sums.predictions->empty()) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "a metric needs the model's outputs, but this model returns only its loss; model \"python\" "
      "and the built-in classifiers return outputs");
}

}  // namespace starling
