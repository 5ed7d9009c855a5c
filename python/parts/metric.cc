// Calls a user's metric (models/user_metric.h) through starling/_plugins/_metric.py.
#include <pybind11/pybind11.h>
#include <pybind11/stl.h>

#include <string>

#include "absl/status/statusor.h"
#include "core/python/interpreter.h"
#include "core/status.h"
#include "models/predictions.h"
#include "models/user_metric.h"

namespace starling {
namespace {

namespace py = pybind11;

// The function is made anew for each call, so that it has no state that a checkpoint would lack.
absl::StatusOr<double> CallMetricInPython(const UserMetric& metric,
                                          const Predictions& predictions) {
  double value = 0;
  RETURN_IF_ERROR(RunPython(metric.seed, [&] {
    const py::object helpers = py::module_::import("starling._plugins._metric");
    const auto tensor = [&](const PredictedArray& array) {
      const py::bytearray copy(reinterpret_cast<const char*>(array.values.data()),
                               array.values.size() * sizeof(double));
      const char* const type = array.type == DType::kI64   ? "int64"
                               : array.type == DType::kF64 ? "float64"
                                                           : "float32";
      return helpers.attr("tensor")(copy, array.shape, type);
    };
    value = helpers
                .attr("score")(Evaluate(metric.file, metric.function, metric.seed),
                               tensor(predictions.outputs), tensor(predictions.targets))
                .cast<double>();
  }));
  return value;
}

[[maybe_unused]] const bool offers_metrics = OfferUserMetrics(CallMetricInPython);

}  // namespace
}  // namespace starling
