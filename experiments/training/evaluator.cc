#include "experiments/training/evaluator.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "core/status.h"
#include "data/bleu.h"
#include "data/parts/joined.h"
#include "data/translations.h"
#include "experiments/training/measure/pool_predictions.h"

namespace starling {
namespace {

int64_t BytesOf(const Batch& batch) {
  int64_t bytes = 0;
  for (const BatchField& field : batch.fields) bytes += field.buffer().bytes();
  return bytes;
}

// Returns how many predictions sums.correct is about, or 0 if it means nothing.
double Judged(const MetricSums& sums, const DataSpec& spec) {
  return static_cast<double>(sums.judged > 0 || spec.classes == 0 ? sums.judged : sums.targets);
}

// Moves the workers' results from their sample to the whole split. `on_sample` is the average's.
void CorrectForSample(const Evaluation& on_sample, Evaluation* evaluation) {
  const auto correct = [](double sampled, double whole, double most, std::vector<double>* values) {
    for (double& value : *values) value = WithoutSamplingError(value, sampled, whole, most);
  };
  correct(on_sample.loss, evaluation->loss, INFINITY, &evaluation->worker_loss);
  correct(on_sample.accuracy.value_or(NAN), evaluation->accuracy.value_or(NAN), 1,
          &evaluation->worker_accuracy);
  for (size_t i = 0; i < evaluation->user_scores.size(); ++i) {
    Evaluation::UserScore& score = evaluation->user_scores[i];
    correct(on_sample.user_scores[i].value, score.value, 1, &score.of_workers);
  }
}

}  // namespace

WorkerSample SampleOf(const EvaluatorOptions& options, int64_t size, int64_t workers) {
  return options.each_worker ? WholeSample(size, workers)
                             : BudgetedSample(size, workers, options.seed);
}

absl::Status Evaluator::ReadNext(Split split, absl::Span<const int64_t>* examples) {
  constexpr int64_t kMostBytes = EvaluationBatches::kMostBytes;
  const EvaluationBatches& batches = options_.batches;
  int64_t count = std::min(most_examples_, batches.SizeOfNext(*dataset_, split, *examples));
  for (;;) {
    RETURN_IF_ERROR(dataset_->Read(split, examples->first(count), /*stream=*/0, &batch_));
    const int64_t bytes = BytesOf(batch_);
    if (batches.size || dataset_->spec().hops > 0 || count == 1 || bytes <= kMostBytes) break;
    count = most_examples_ = std::max<int64_t>(1, count * kMostBytes / bytes);
  }
  examples->remove_prefix(count);
  return absl::OkStatus();
}

MetricSums Evaluator::EvaluateExamples(Split split, absl::Span<const int64_t> examples) {
  most_examples_ = INT64_MAX;
  MetricSums sums;
  predictions_ = {};
  if (!options_.metrics.empty()) sums.predictions = &predictions_;
  while (!examples.empty() && failure_.ok()) {
    failure_ = ReadNext(split, &examples);
    if (failure_.ok()) failure_ = model_->Evaluate(batch_, &sums);
  }
  if (failure_.ok()) failure_ = CheckHasPredictions(sums);
  return sums;
}

std::vector<double> Evaluator::ScoreOwnPredictions() {
  const Predictions predictions = std::exchange(predictions_, {});
  if (!predictions.empty() && failure_.ok()) {
    auto values = ScorePredictions(options_.metrics, predictions);
    if (values.ok()) return *std::move(values);
    failure_ = values.status();
  }
  return std::vector<double>(options_.metrics.size(), 0.0);
}

absl::Status Evaluator::ScoreAverage(Evaluation* evaluation) {
  // Of private data only each worker's values and their weight leave it.
  const bool is_private = AsJoined(*dataset_) != nullptr;
  if (!is_private) {
    RETURN_IF_ERROR(
        PoolPredictions(average_->all(), average_->replicas()->comm()->rank(), &predictions_));
  }
  double weight = predictions_.empty() ? 0 : 1;
  if (is_private) weight *= static_cast<double>(predictions_.targets.rows());
  std::vector<double> sums = ScoreOwnPredictions();
  for (double& sum : sums) sum *= weight;
  sums.push_back(weight);
  RETURN_IF_ERROR(AgreeOnFailure());
  RETURN_IF_ERROR(average_->all()->Sum(AsBuffer(absl::MakeSpan(sums))));
  for (size_t i = 0; i < options_.metrics.size(); ++i) {
    evaluation->user_scores.push_back({options_.metrics[i].name, sums[i] / sums.back()});
  }
  evaluation->user_scores_are_means = is_private;
  return absl::OkStatus();
}

absl::Status Evaluator::AgreeOnFailure() {
  // The other stages of this replica wait for what this one should have returned.
  if (average_->in_stages() && !failure_.ok()) return failure_;
  double failures = failure_.ok() ? 0 : 1;
  RETURN_IF_ERROR(average_->all()->Sum(AsBuffer(absl::MakeSpan(&failures, 1))));
  failed_ = failures > 0;
  if (!failed_ || !failure_.ok()) return failure_;
  return absl::AbortedError("another worker could not evaluate its examples");
}

double Evaluator::LossOf(Split split, double sum, double denominator) const {
  const double mean = sum / denominator;
  return model_->traits().loss_is_sum ? mean * static_cast<double>(dataset_->size(split)) : mean;
}

bool Evaluator::OnOwnData() const {
  return AsJoined(*dataset_) != nullptr || options_.own_test != nullptr;
}

std::vector<int64_t> Evaluator::Share(Split split) const {
  const Collectives& replicas = *average_->replicas();
  if (!average_->is_honest()) return {};
  if (const DealtExamples* own =
          split == Split::kTest ? options_.own_test : options_.own_validation) {
    return own->of_worker[replicas.comm()->rank()];
  }
  if (const JoinedDataset* joined = AsJoined(*dataset_)) {
    return joined->ExamplesOf(split, replicas.comm()->rank());
  }
  const std::vector<int> honest = average_->Honest();
  const auto self = std::find(honest.begin(), honest.end(), replicas.comm()->rank());
  return ShareOfSplit(dataset_->size(split), self - honest.begin(),
                      static_cast<int64_t>(honest.size()));
}

absl::StatusOr<std::optional<Evaluation>> Evaluator::Evaluate(Split split, bool bleu) {
  const std::vector<int64_t> share = Share(split);
  RETURN_IF_ERROR(average_->Update());
  RETURN_IF_ERROR(model_->Bind(average_->values(), Buffer()));
  ASSIGN_OR_RETURN(std::optional<Evaluation> evaluation, EvaluateAverage(split, share));
  if (!evaluation) return evaluation;
  if (!options_.metrics.empty()) RETURN_IF_ERROR(ScoreAverage(&*evaluation));
  if (bleu) {
    ASSIGN_OR_RETURN(evaluation->bleu, Bleu(split, share));
  }
  if (!options_.each_worker.value_or(true)) return evaluation;
  ASSIGN_OR_RETURN(const std::optional<Evaluation> on_sample, EvaluateAverageOnSample(split));
  RETURN_IF_ERROR(EvaluateWorkers(split, &*evaluation));
  if (on_sample) CorrectForSample(*on_sample, &*evaluation);
  return evaluation;
}

absl::StatusOr<std::optional<Evaluation>> Evaluator::EvaluateAverageOnSample(Split split) {
  if (options_.raw_sample || OnOwnData()) return std::nullopt;
  const std::vector<int> honest = average_->Honest();
  const int64_t size = dataset_->size(split), workers = static_cast<int64_t>(honest.size());
  const std::vector<int64_t> examples = SampleOf(options_, size, workers).examples;
  if (static_cast<int64_t>(examples.size()) == size) return std::nullopt;
  absl::Span<const int64_t> share;
  const auto self = std::find(honest.begin(), honest.end(), average_->replicas()->comm()->rank());
  if (self != honest.end()) {
    share = options_.batches.ShareOf(*dataset_, split, examples, self - honest.begin(), workers);
  }
  ASSIGN_OR_RETURN(std::optional<Evaluation> evaluation, EvaluateAverage(split, share));
  if (evaluation && !options_.metrics.empty()) RETURN_IF_ERROR(ScoreAverage(&*evaluation));
  return evaluation;
}

absl::StatusOr<std::optional<Evaluation>> Evaluator::EvaluateAverage(
    Split split, absl::Span<const int64_t> share) {
  MetricSums own;
  const auto evaluate = [&] {
    own = EvaluateExamples(split, share);
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(options_.average_statistics ? average_->WithMeanStatistics(model_, evaluate)
                                              : evaluate());
  RETURN_IF_ERROR(AgreeOnFailure());
  const DataSpec& spec = dataset_->spec();
  double sums[] = {own.loss,
                   own.denominator(),
                   own.correct,
                   Judged(own, spec),
                   own.reciprocal_ranks,
                   own.hits_at_10,
                   static_cast<double>(own.targets)};
  RETURN_IF_ERROR(average_->all()->Sum(AsBuffer(absl::MakeSpan(sums))));
  const auto [loss, denominator, correct, judged, reciprocal_ranks, hits_at_10, targets] = sums;
  if (denominator == 0) return std::nullopt;
  Evaluation evaluation;
  evaluation.loss = LossOf(split, loss, denominator);
  // A user's own loss may not say what is correct. The sum is no number then.
  if (judged > 0 && !std::isnan(correct)) evaluation.accuracy = correct / judged;
  if (spec.vocabulary > 0) evaluation.perplexity = std::exp(evaluation.loss);
  if (spec.hops > 0 && reciprocal_ranks > 0) {  // 1 / rank is greater than 0 if anything was ranked
    evaluation.mrr = reciprocal_ranks / targets;
    evaluation.hits_at_10 = hits_at_10 / targets;
  }
  return evaluation;
}

absl::Status Evaluator::EvaluateWorkers(Split split, Evaluation* evaluation) {
  const std::vector<int> members = average_->Honest();
  const int64_t size = dataset_->size(split), workers = static_cast<int64_t>(members.size());
  const bool is_private = OnOwnData();
  const WorkerSample sample = is_private ? WorkerSample{ShareOfSplit(workers, 0, 1), Share(split)}
                                         : SampleOf(options_, size, workers);
  constexpr size_t kSums = 4;  // of each worker; of several stages only the last one counts any
  const size_t width = kSums + options_.metrics.size();
  std::vector<double> sums(width * sample.workers.size(), 0.0);
  const int rank = average_->replicas()->comm()->rank();
  const auto self = std::find_if(sample.workers.begin(), sample.workers.end(),
                                 [&](int64_t position) { return members[position] == rank; });
  if (self != sample.workers.end()) {
    // On a copy, because some modules change their weights in the forward pass.
    ASSIGN_OR_RETURN(const Buffer copy, average_->OwnModel(options_.keep_average));
    RETURN_IF_ERROR(model_->Bind(copy, Buffer()));
    const MetricSums own = EvaluateExamples(split, sample.examples);
    const double terms[kSums] = {own.loss, own.denominator(), own.correct,
                                 Judged(own, dataset_->spec())};
    const std::vector<double> scores = ScoreOwnPredictions();
    double* const row = &sums[width * (self - sample.workers.begin())];
    std::copy(scores.begin(), scores.end(), std::copy_n(terms, kSums, row));
  }
  if (!options_.keep_average) average_->Release();  // on all workers, chosen or not
  RETURN_IF_ERROR(AgreeOnFailure());
  RETURN_IF_ERROR(average_->all()->Sum(AsBuffer(absl::MakeSpan(sums))));
  for (size_t k = 0; k < sample.workers.size(); ++k) {
    const double* const of = &sums[width * k];
    if (is_private && of[1] == 0) continue;  // the worker has no examples in this split
    evaluation->workers.push_back(members[sample.workers[k]]);
    evaluation->worker_loss.push_back(LossOf(split, of[0], of[1]));
    if (evaluation->accuracy) evaluation->worker_accuracy.push_back(of[2] / of[3]);
    for (size_t i = 0; i < options_.metrics.size(); ++i) {
      evaluation->user_scores[i].of_workers.push_back(of[1] == 0 ? NAN : of[kSums + i]);
    }
  }
  evaluation->of_replicas = average_->in_stages();
  const auto examples = static_cast<int64_t>(sample.examples.size());
  if (!is_private && (examples < size || sample.workers.size() < members.size())) {
    evaluation->sample = Evaluation::Sample{examples, size, static_cast<int>(workers)};
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<double>> Evaluator::Bleu(Split split,
                                                      absl::Span<const int64_t> share) {
  const Translations* translations = dataset_->translations();
  if (translations == nullptr) return std::nullopt;
  BleuCounts counts;
  bool translates = true;
  while (translates && !share.empty()) {
    const int64_t* const ids = share.data();
    RETURN_IF_ERROR(ReadNext(split, &share));
    const auto translated = model_->Translate(batch_);
    translates = !absl::IsUnimplemented(translated.status());
    if (!translates) break;
    RETURN_IF_ERROR(translated.status());
    for (int64_t i = 0; i < batch_.size; ++i) {
      counts.Add(translations->Text((*translated)[i]), translations->Reference(split, ids[i]));
    }
  }
  // Doubles hold these integers exactly. The last one counts the workers whose model does not
  // translate, because a worker without examples cannot tell.
  std::vector<double> sums(counts.matches.begin(), counts.matches.end());
  sums.insert(sums.end(), counts.ngrams.begin(), counts.ngrams.end());
  sums.push_back(static_cast<double>(counts.translation_tokens));
  sums.push_back(static_cast<double>(counts.reference_tokens));
  sums.push_back(translates ? 0 : 1);
  RETURN_IF_ERROR(average_->all()->Sum(AsBuffer(absl::MakeSpan(sums))));
  if (sums.back() > 0) return std::nullopt;
  constexpr int kOrders = BleuCounts::kOrders;
  BleuCounts all;
  for (int order = 0; order < kOrders; ++order) {
    all.matches[order] = static_cast<int64_t>(sums[order]);
    all.ngrams[order] = static_cast<int64_t>(sums[kOrders + order]);
  }
  all.translation_tokens = static_cast<int64_t>(sums[2 * kOrders]);
  all.reference_tokens = static_cast<int64_t>(sums[2 * kOrders + 1]);
  return all.Score();
}

}  // namespace starling
