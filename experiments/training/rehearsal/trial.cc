#include "experiments/training/rehearsal/trial.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/simulation_facts.h"
#include "core/buffer.h"
#include "core/random/random.h"
#include "core/status.h"
#include "data/dataset.h"
#include "data/parts/joined.h"
#include "experiments/training/measure/evaluation_plan.h"
#include "experiments/training/rehearsal/metric_trial.h"
#include "experiments/training/rehearsal/stack_trial.h"
#include "models/model.h"

namespace starling {
namespace {

// Returns whether a worker will evaluate a batch of a single example.
bool EvaluatesOneAlone(const Plan& plan, const Dataset& data, Split split) {
  const int64_t size = data.size(split), workers = ReplicasOf(plan.config);
  const EvaluatorOptions options = EvaluatorOptionsOf(plan);
  const auto has_one = [&](absl::Span<const int64_t> examples) {
    while (!examples.empty()) {
      const int64_t count = options.batches.SizeOfNext(data, split, examples);
      if (count == 1) return true;
      examples.remove_prefix(count);
    }
    return false;
  };
  if (AsJoined(*plan.dataset) != nullptr) return has_one(ShareOfSplit(size, 0, 1));
  if (options.each_worker.value_or(true) && has_one(SampleOf(options, size, workers).examples)) {
    return true;
  }
  for (int64_t worker = 0; worker < workers; ++worker) {
    if (has_one(ShareOfSplit(size, worker, workers))) return true;
  }
  return false;
}

// Returns the id of the example whose length comes first by `precedes`.
template <typename Precedes>
int64_t FirstByLength(const Dataset& dataset, Split split, const Precedes& precedes) {
  int64_t first = 0, length = dataset.cost(split, 0);
  for (int64_t id = 1; id < dataset.size(split); ++id) {
    const int64_t cost = dataset.cost(split, id);
    if (!precedes(cost, length)) continue;
    first = id;
    length = cost;
  }
  return first;
}

bool HasOpenShape(const DataSpec& spec) {
  return std::any_of(spec.fields.begin(), spec.fields.end(), [](const FieldSpec& field) {
    return std::count(field.shape.begin(), field.shape.end(), -1) > 0;
  });
}

class Trial {
 public:
  Trial(const Plan& plan, const TextLocations& locations) : plan_(plan), locations_(locations) {}

  absl::Status Run() {
    ASSIGN_OR_RETURN(const WorkerParts parts, MakeWorkerParts(plan_, nullptr, locations_));
    model_ = parts.model.get();
    const Layout& layout = model_->layout();
    const Arena x(layout.size, plan_.dtype);
    RETURN_IF_ERROR(model_->Initialize(
        StreamKey(plan_.config.seed(), Purpose::kInitialization, /*worker=*/0, /*step=*/0),
        x.buffer()));
    std::set<const Dataset*> tried;
    for (int worker = 0; worker < ReplicasOf(plan_.config); ++worker) {
      data_ = &ExamplesAt(worker, *plan_.dataset);
      if (tried.insert(data_).second) RETURN_IF_ERROR(TryData(x));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status TryData(const Arena& x) {
    // The examples of a user's data set do not tell their lengths.
    if (HasOpenShape(plan_.dataset->spec()) && !plan_.dataset->spec().users_own &&
        !plan_.facts.solves_layers) {
      const Arena g(model_->layout().size, plan_.dtype);
      RETURN_IF_ERROR(model_->Bind(x.buffer(), g.buffer()));
      RETURN_IF_ERROR(TrainOnce());
    }
    RETURN_IF_ERROR(model_->Bind(x.buffer(), Buffer()));
    if (Validates(plan_)) RETURN_IF_ERROR(EvaluateOnce(Split::kValidation));
    RETURN_IF_ERROR(EvaluateOnce(Split::kTest));
    const absl::Status scored = TryUserMetrics(plan_, *data_, model_);
    if (scored.ok()) return scored;
    return ProblemsStatus({{"metric[0]", std::string(scored.message())}}, locations_);
  }

  // Says which field of the config has to do with a failure, and what failed.
  absl::Status Failure(const char* field, absl::string_view what,
                       const absl::Status& status) const {
    if (status.ok()) return status;
    return ProblemsStatus({{field, absl::StrCat(field, ": ", what, " fails: ", status.message())}},
                          locations_);
  }

  absl::Status Read(Split split, const std::vector<int64_t>& examples) {
    return Failure("dataset", absl::StrCat("reading ", SplitName(split), " examples"),
                   data_->Read(split, examples, /*stream=*/0, &batch_));
  }

  // Reads the longest example, and unless it shall be `alone`, a second one, which is padded to the
  // same length.
  absl::Status ReadLongest(Split split, bool alone) {
    std::vector<int64_t> examples = {FirstByLength(*data_, split, std::greater<int64_t>())};
    if (!alone && data_->size(split) > 1) examples.push_back(examples[0] == 0 ? 1 : 0);
    return Read(split, examples);
  }

  absl::Status TrainOnce() {
    const int64_t size = plan_.batches.local_examples / plan_.config.train().micro_batches();
    RETURN_IF_ERROR(ReadLongest(Split::kTrain, /*alone=*/size == 1));
    const auto ignore = [](int) { return absl::OkStatus(); };
    return Failure("model", "a step on the longest training example",
                   model_->ForwardBackward(batch_, /*stream=*/0, ignore).status());
  }

  absl::Status EvaluateOnce(Split split) {
    if (data_->size(split) == 0) return absl::OkStatus();
    RETURN_IF_ERROR(ReadLongest(split, EvaluatesOneAlone(plan_, *data_, split)));
    std::vector<std::vector<int64_t>> shapes;
    for (const BatchField& field : batch_.fields) shapes.push_back(field.shape);
    if (!evaluated_.insert(shapes).second && batch_.object == nullptr) return absl::OkStatus();
    MetricSums sums;
    RETURN_IF_ERROR(Failure("model",
                            absl::StrCat("evaluating ", batch_.size, " ", SplitName(split),
                                         batch_.size == 1 ? " example" : " examples"),
                            model_->Evaluate(batch_, &sums)));
    if (split != Split::kTest || data_->translations() == nullptr) return absl::OkStatus();
    // How long a translation takes grows with the sentence.
    RETURN_IF_ERROR(Read(split, {FirstByLength(*data_, split, std::less<int64_t>())}));
    const absl::Status translated = model_->Translate(batch_).status();
    return absl::IsUnimplemented(translated)
               ? absl::OkStatus()
               : Failure("model", "translating a test example", translated);
  }

  const Plan& plan_;
  const Dataset* data_ = nullptr;  // of private data, one part at a time
  const TextLocations& locations_;
  Model* model_ = nullptr;
  Batch batch_;
  std::set<std::vector<std::vector<int64_t>>> evaluated_;  // shapes of the batches so far
};

}  // namespace

absl::Status TryModel(const Plan& plan, const TextLocations& locations) {
  if (!plan.dataset->Available().ok()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto simulated, SimulationFactsOf(plan.config.backend()));
  if (simulated && simulated->time_only) return absl::OkStatus();
  RETURN_IF_ERROR(Trial(plan, locations).Run());
  if (plan.config.train().workers_per_pass() <= 1) return absl::OkStatus();
  return TryStackedPass(plan, locations);
}

}  // namespace starling
