#include "experiments/training/rehearsal/metric_trial.h"

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/status.h"
#include "data/own_examples.h"
#include "experiments/training/measure/evaluation_plan.h"
#include "models/predictions.h"
#include "models/user_metric.h"

namespace starling {
namespace {

struct MetricTrial {
  const EvaluatorOptions& options;
  const Dataset& data;
  Model* model;
  Split split;

  absl::StatusOr<Predictions> Predict(absl::Span<const int64_t> examples) const {
    Predictions predictions;
    MetricSums sums;
    sums.predictions = &predictions;
    Batch batch;
    for (int64_t done = 0; !examples.empty();) {
      const int64_t count = options.batches.SizeOfNext(data, split, examples);
      RETURN_IF_ERROR(data.Read(split, examples.first(count), /*stream=*/0, &batch));
      RETURN_IF_ERROR(model->Evaluate(batch, &sums));
      RETURN_IF_ERROR(CheckHasPredictions(sums));
      examples.remove_prefix(count);
      done += count;
      const int64_t expected = predictions.outputs.count() / done * data.size(split);
      if (expected <= PredictedArray::kMostNumbers) continue;
      return absl::ResourceExhaustedError(
          absl::StrCat("a metric gets the outputs of a whole split, which may have at most ",
                       PredictedArray::kMostNumbers, " numbers; they would have about ", expected));
    }
    return predictions;
  }

  absl::Status Score(const Predictions& predictions) const {
    if (predictions.empty()) return absl::OkStatus();
    return ScorePredictions(options.metrics, predictions).status();
  }

  absl::Status Try(const std::vector<int64_t>& examples) const {
    if (examples.empty()) return absl::OkStatus();
    const auto size = static_cast<int64_t>(examples.size());
    std::vector<int64_t> sample = BudgetedSample(size, size, options.seed).examples;
    for (int64_t& place : sample) place = examples[place];
    ASSIGN_OR_RETURN(Predictions predictions, Predict(sample));
    absl::Status status = Score(predictions);
    if (status.ok() || sample.size() == examples.size()) return status;
    // The sample may lack what the metric needs, such as a rare class.
    ASSIGN_OR_RETURN(predictions, Predict(examples));
    return Score(predictions);
  }
};

}  // namespace

absl::Status TryUserMetrics(const Plan& plan, const Dataset& data, Model* model) {
  const EvaluatorOptions options = EvaluatorOptionsOf(plan);
  if (options.metrics.empty()) return absl::OkStatus();
  for (const Split split : {Split::kValidation, Split::kTest}) {
    if (split == Split::kValidation && !Validates(plan)) continue;
    const MetricTrial trial{options, data, model, split};
    const std::string examples = absl::StrCat("on the ", SplitName(split), " examples");
    RETURN_IF_ERROR(WithContext(trial.Try(ShareOfSplit(data.size(split), 0, 1)), examples));
    const DealtExamples* own = split == Split::kTest ? options.own_test : options.own_validation;
    if (own == nullptr || !options.each_worker.value_or(true)) continue;
    for (int worker = 0; worker < static_cast<int>(own->of_worker.size()); ++worker) {
      if (plan.conditions.IsAttacker(worker)) continue;
      RETURN_IF_ERROR(WithContext(trial.Try(own->of_worker[worker]),
                                  absl::StrCat(examples, " of worker ", worker)));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
