#include "experiments/plan/batches/batches.h"

#include <algorithm>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/config/worker_placeholder.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/feature_view.h"
#include "data/parts/joined.h"
#include "data/parts/open.h"
#include "data/token_sampler.h"
#include "experiments/plan/faults/conditions.h"
#include "experiments/plan/pipeline/stages.h"

namespace starling {
namespace {

Dataset::Context DatasetContextOf(const Experiment& config) {
  Dataset::Context context = {config.seed(), ReplicasOf(config)};
  const std::string &model = config.model().name(), &partition = config.partition().name();
  const bool is_users_model = model == "python" || model == "torchscript";
  // A user's loss may take a table's column of 0 and 1 as floating-point numbers.
  const bool reads_labels = !is_users_model || FlipsLabels(config);
  if (config.dataset().name() == "tensor_file") context.needs_labels = reads_labels;
  // Other data sets know their labels and their size, and stay shared between runs that differ.
  if (config.dataset().name() != "python") return context;
  context.python_objects = model == "python" && StagesOf(config) == 1 && !FlipsLabels(config);
  // Built-in models are made for a number of classes, and unequal replicas refuse labels of -100.
  context.needs_labels =
      reads_labels || (partition != "iid" && partition != "natural") ||
      (StagesOf(config) > 1 &&
       (config.pipeline().has_replicas() || config.pipeline().placement().name() != "in_order"));
  context.needs_size = config.train().has_epochs();
  return context;
}

// Other models, a user's among them, may take bytes and columns as they are.
bool NeedsFeatureView(const Experiment& config) {
  const std::string& model = config.model().name();
  return config.dataset().name() == "python" &&
         (model == "convnet" || model == "logistic_regression" || model == "mlp" ||
          model == "resnet" || model == "ssfn");
}

}  // namespace

PartSource PartSourceOf(const Experiment& config) {
  const Train& train = config.train();
  return {config.dataset(), DatasetContextOf(config),
          train.has_global_batch_tokens() || train.has_local_batch_tokens()};
}

absl::StatusOr<std::shared_ptr<const Dataset>> SharedDataset(const Experiment& config) {
  static std::mutex mutex;
  static auto* const made = new std::map<std::string, std::weak_ptr<const Dataset>>;
  const Dataset::Context context = DatasetContextOf(config);
  const std::string key = absl::StrCat(
      PrintText(config.dataset()), context.seed, " ", context.workers, " ", context.python_objects,
      context.needs_labels, context.needs_size, NeedsFeatureView(config),
      HasWorkerPlaceholder(config.dataset()) && PartSourceOf(config).with_lengths);
  std::lock_guard<std::mutex> lock(mutex);
  std::weak_ptr<const Dataset>& known = (*made)[key];
  if (std::shared_ptr<const Dataset> dataset = known.lock()) return dataset;
  std::shared_ptr<const Dataset> dataset;
  if (HasWorkerPlaceholder(config.dataset())) {
    ASSIGN_OR_RETURN(dataset, OpenAllParts(PartSourceOf(config)));
  } else {
    ASSIGN_OR_RETURN(dataset, Registry<Dataset>::Global().Create(config.dataset(), context));
    if (NeedsFeatureView(config)) dataset = FeatureView::Of(std::move(dataset));
  }
  known = dataset;
  return dataset;
}

absl::StatusOr<Assignment> AssignExamples(const Experiment& config, const Dataset& dataset) {
  if (const JoinedDataset* joined = AsJoined(dataset)) {
    if (config.partition().name() == "natural") return joined->OwnExamples();
    return absl::InvalidArgumentError("with {worker} in the data set the partition is \"natural\"");
  }
  if (dataset.spec().is_stream && config.partition().name() != "iid") {
    return absl::InvalidArgumentError(absl::StrCat(
        "partition \"", config.partition().name(),
        "\" needs examples with numbers, and the training examples are a stream; use \"iid\", or "
        "list() if they fit into memory"));
  }
  Partition::Context context;
  context.workers = ReplicasOf(config);
  context.seed = config.seed();
  context.examples = dataset.size(Split::kTrain);
  context.labels = dataset.labels(Split::kTrain);
  context.classes = dataset.spec().classes;
  context.groups = dataset.groups();
  context.graph = dataset.graph();
  ASSIGN_OR_RETURN(const auto partition,
                   Registry<Partition>::Global().Create(config.partition(), context));
  return partition->Assign();
}

absl::StatusOr<BatchPlan> PlanBatches(const Experiment& config, const Dataset& dataset,
                                      const Assignment& assignment,
                                      const TextLocations& locations) {
  const Train& train = config.train();
  const int workers = ReplicasOf(config);
  const int64_t examples = dataset.size(Split::kTrain);
  const std::string data = absl::StrCat("\"", config.dataset().name(), "\"");
  BatchPlan plan;
  if (!train.has_global_batch_tokens() && !train.has_local_batch_tokens()) {
    plan.local_examples = train.has_local_batch_size() ? train.local_batch_size()
                                                       : train.global_batch_size() / workers;
    const char* field =
        train.has_global_batch_size() ? "train.global_batch_size" : "train.local_batch_size";
    constexpr int64_t kMostExamples = int64_t{1} << 24;
    const bool repeats = !assignment.shared || dataset.spec().is_stream;
    const int64_t most = std::max(kMostExamples, dataset.spec().is_stream ? 0 : examples);
    if (repeats && plan.local_examples > most) {
      return ProblemsStatus(
          {{field, absl::StrCat("train: a worker's batch has ", plan.local_examples,
                                " examples, and the limit is ", most)}},
          locations);
    }
    plan.steps_per_epoch = examples / workers / plan.local_examples;
    // A worker with examples of its own reads them again and again, so a batch may be larger.
    if (repeats) plan.steps_per_epoch = std::max<int64_t>(1, plan.steps_per_epoch);
    if (plan.steps_per_epoch > 0) return plan;
    return ProblemsStatus(
        {{field, absl::StrCat("train: a global batch of ", plan.local_examples * workers,
                              " is more than the ", examples, " training examples of ", data)}},
        locations);
  }
  const char* field =
      train.has_global_batch_tokens() ? "train.global_batch_tokens" : "train.local_batch_tokens";
  const auto problem = [&](std::string message) {
    return ProblemsStatus({{field, std::move(message)}}, locations);
  };
  if (dataset.spec().vocabulary == 0) {
    return problem(absl::StrCat(field, " counts tokens, and ", data,
                                " has none; use train.global_batch_size"));
  }
  plan.local_tokens = train.has_local_batch_tokens() ? train.local_batch_tokens()
                                                     : train.global_batch_tokens() / workers;
  int64_t longest = 0;
  for (int64_t example = 0; example < examples; ++example) {
    plan.costs.push_back(static_cast<int32_t>(dataset.cost(Split::kTrain, example)));
    longest = std::max<int64_t>(longest, plan.costs.back());
  }
  if (longest > plan.local_tokens) {
    return problem(absl::StrCat("train: a training example of ", data, " has ", longest,
                                " tokens, more than the ", plan.local_tokens,
                                " of a worker's batch; give ", field, " at least ",
                                train.has_local_batch_tokens() ? longest : longest * workers));
  }
  plan.steps_per_epoch =
      TokenSampler(&assignment, plan.costs, /*worker=*/0, workers, plan.local_tokens, config.seed())
          .steps_per_epoch();
  if (plan.steps_per_epoch > 0) return plan;
  return problem(absl::StrCat("train: the training examples of ", data,
                              " make fewer batches of up to ", plan.local_tokens,
                              " tokens than there are workers, ", workers));
}

BatchPlan WholeEpochs(const Dataset& dataset, int workers) {
  BatchPlan plan;
  plan.local_examples = std::max<int64_t>(1, dataset.size(Split::kTrain) / workers);
  plan.steps_per_epoch = 1;
  return plan;
}

}  // namespace starling
