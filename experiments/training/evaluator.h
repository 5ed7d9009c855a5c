// Evaluates a training while it runs, without changing it: how good the average of the workers'
// models is, and how good each of them is.
#ifndef EXPERIMENTS_TRAINING_EVALUATOR_H_
#define EXPERIMENTS_TRAINING_EVALUATOR_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "data/dataset.h"
#include "data/own_examples.h"
#include "experiments/record/run_result.h"
#include "experiments/training/measure/average_model.h"
#include "experiments/training/measure/evaluation_batches.h"
#include "models/model.h"
#include "models/predictions.h"
#include "models/user_metric.h"

namespace starling {

struct EvaluatorOptions {
  EvaluationBatches batches;

  // Whether the average model is evaluated with the mean of the workers' statistics, such as those
  // of batch norm. Otherwise each worker does its share with its own.
  bool average_statistics = true;

  // Whether every worker evaluates its own model on the whole split, or none does. If absent, they
  // share a fixed budget (BudgetedSample).
  std::optional<bool> each_worker = true;
  uint64_t seed = 0;
  bool raw_sample = false;  // whether results on a sample go without WithoutSamplingError

  bool keep_average = false;  // whether AverageModel::values() is needed after an evaluation

  // If these are not null, each worker evaluates the average and its own model on its own examples.
  const DealtExamples *own_validation = nullptr, *own_test = nullptr;

  std::vector<UserMetric> metrics = {};
};

// Returns on what the own models of `workers` are evaluated, if they are, in a split of `size`.
WorkerSample SampleOf(const EvaluatorOptions& options, int64_t size, int64_t workers);

// One worker's part. All members of its collectives make the same calls between the same two steps,
// and get the same results, which are about these workers.
class Evaluator {
 public:
  // Nothing is owned.
  Evaluator(AverageModel* average, const Dataset* dataset, Model* model,
            const EvaluatorOptions& options = {})
      : average_(average), dataset_(dataset), model_(model), options_(options) {}

  // Evaluates the average model, of which each worker does a share of the split, and then the
  // workers' own models. With `bleu` the average also translates, if the data are sentence pairs
  // and the model can. Returns nothing if the split has no targets, because a mean over nothing is
  // no number. Afterwards the caller must bind the model to x again.
  absl::StatusOr<std::optional<Evaluation>> Evaluate(Split split, bool bleu = false);

  // Whether Evaluate has failed because a worker could not evaluate its examples. All workers have
  // got an error then, that of this worker or ABORTED, and they can still exchange and save.
  bool failed() const { return failed_; }

 private:
  // Returns whether workers have examples of their own, as they do with private data.
  bool OnOwnData() const;

  // Returns on what this worker evaluates the average model. An attacker evaluates nothing.
  std::vector<int64_t> Share(Split split) const;

  // Reads the next batch into batch_, and drops its examples from `examples`.
  absl::Status ReadNext(Split split, absl::Span<const int64_t>* examples);

  // Returns what is summed up so far if the model or the data fail, and stores that in failure_.
  // With a user's metrics it also sets predictions_.
  MetricSums EvaluateExamples(Split split, absl::Span<const int64_t> examples);
  absl::Status AgreeOnFailure();  // returns an error to all workers if one has a failure_
  double LossOf(Split split, double sum, double denominator) const;

  absl::StatusOr<std::optional<Evaluation>> EvaluateAverage(Split split,
                                                            absl::Span<const int64_t> share);

  // Returns the value of each of the user's metrics for predictions_, and drops these. The values
  // are 0 if there are none, or if there is a failure_.
  std::vector<double> ScoreOwnPredictions();
  absl::Status ScoreAverage(Evaluation* evaluation);  // after EvaluateAverage

  absl::StatusOr<std::optional<double>> Bleu(Split split, absl::Span<const int64_t> share);

  // Evaluates the average on the examples of the workers' sample. Returns nothing if their results
  // need no correction.
  absl::StatusOr<std::optional<Evaluation>> EvaluateAverageOnSample(Split split);
  absl::Status EvaluateWorkers(Split split, Evaluation* evaluation);

  AverageModel* const average_;
  const Dataset* const dataset_;
  Model* const model_;
  const EvaluatorOptions options_;
  Batch batch_;
  Predictions predictions_;
  int64_t most_examples_ = INT64_MAX;  // in a batch, once one of this split was too large
  absl::Status failure_;               // of this worker
  bool failed_ = false;                // any worker
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_EVALUATOR_H_
