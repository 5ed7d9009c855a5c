#include "experiments/training/rehearsal/stack_trial.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/buffer.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"
#include "data/parts/joined.h"
#include "experiments/training/measure/on_host.h"
#include "models/model.h"

namespace starling {
namespace {

constexpr int kTrialWorkers = 2;

// What the passes of all workers have come to, by a name that can stand in a sentence.
using PassResults = std::map<std::string, std::vector<double>>;

void AppendValues(Buffer values, std::vector<double>* all) {
  if (values.type == DType::kF32)
    all->insert(all->end(), values.as<float>().begin(), values.as<float>().end());
  if (values.type == DType::kF64)
    all->insert(all->end(), values.as<double>().begin(), values.as<double>().end());
  if (values.type == DType::kI64)
    all->insert(all->end(), values.as<int64_t>().begin(), values.as<int64_t>().end());
}

absl::StatusOr<PassResults> ResultsOfPasses(const Plan& plan, const std::vector<Batch>& batches,
                                            bool is_stacked) {
  const int64_t size = plan.layout.size;
  const Arena x(kTrialWorkers * size, plan.dtype), g(kTrialWorkers * size, plan.dtype);
  const Arena losses(kTrialWorkers, plan.dtype);
  std::vector<WorkerParts> parts(kTrialWorkers);
  std::vector<StackedWorker> workers(kTrialWorkers);
  for (int w = 0; w < kTrialWorkers; ++w) {
    ASSIGN_OR_RETURN(parts[w], MakeWorkerParts(plan));
    Model* const model = parts[w].model.get();
    const uint64_t seed = plan.config.seed();
    workers[w] = {model, &batches[w], StreamKey(seed, Purpose::kDropout, w, /*step=*/0), {}};
    const Buffer own = x.buffer().Slice(w * size, size);
    RETURN_IF_ERROR(model->Initialize(StreamKey(seed, Purpose::kInitialization, 0, 0), own));
    ops::Scale(1 - 0.1 * w, own);
    RETURN_IF_ERROR(model->Bind(own, g.buffer().Slice(w * size, size)));
    if (is_stacked) continue;
    ASSIGN_OR_RETURN(workers[w].forwarded, model->Forward(batches[w], {}, workers[w].stream, 0));
    ops::Convert(workers[w].forwarded.values, losses.buffer().Slice(w, 1));
    RETURN_IF_ERROR(model->Backward(0, {}, [](int) { return absl::OkStatus(); }).status());
  }
  if (is_stacked) {
    RETURN_IF_ERROR(workers[0].model->StackedPass(absl::MakeSpan(workers),
                                                  {x.buffer(), g.buffer(), losses.buffer()}));
  }
  PassResults results;
  AppendValues(g.buffer(), &results["gradient"]);
  for (int w = 0; w < kTrialWorkers; ++w) {
    const Forwarded& forwarded = workers[w].forwarded;
    if (forwarded.targets > 0) AppendValues(losses.buffer().Slice(w, 1), &results["loss"]);
    results["number of targets"].push_back(
        forwarded.weight > 0 ? forwarded.weight : static_cast<double>(forwarded.targets));
    EachArray collect([&](absl::string_view name, Buffer state) {
      AppendValues(state, &results[absl::StrCat("buffer \"", name, "\"")]);
      return absl::OkStatus();
    });
    RETURN_IF_ERROR(workers[w].model->VisitState(&collect));
  }
  return results;
}

// A mean that is zero but for rounding has no relative precision, hence the absolute part.
bool AreClose(const std::vector<double>& a, const std::vector<double>& b, double tolerance) {
  double difference = 0, norm = 0;
  for (size_t i = 0; i < std::min(a.size(), b.size()); ++i) {
    if (!std::isfinite(a[i])) continue;  // The run will report that it diverges.
    difference += (a[i] - b[i]) * (a[i] - b[i]);
    norm += a[i] * a[i];
  }
  return a.size() == b.size() && std::sqrt(difference) <= tolerance * (std::sqrt(norm) + 1e-3);
}

}  // namespace

absl::Status TryStackedPass(const Plan& plan, const TextLocations& locations) {
  const Train& train = plan.config.train();
  const Dataset& data = ExamplesAt(0, *plan.dataset);
  const int64_t count = plan.batches.local_examples / train.micro_batches();
  std::vector<Batch> batches(kTrialWorkers);
  for (int w = 0; w < kTrialWorkers; ++w) {
    std::vector<int64_t> examples(count);
    for (int64_t i = 0; i < count; ++i) examples[i] = (w * count + i) % data.size(Split::kTrain);
    RETURN_IF_ERROR(data.Read(Split::kTrain, examples, /*stream=*/0, &batches[w]));
  }
  ASSIGN_OR_RETURN(const PassResults alone, ResultsOfPasses(plan, batches, /*is_stacked=*/false));
  absl::StatusOr<PassResults> stacked = ResultsOfPasses(plan, batches, /*is_stacked=*/true);
  if (!stacked.ok()) {
    // The cause may lie in the module, in the batches or in Starling. Its text says where.
    return CannotStack(
        train.workers_per_pass(),
        absl::StrCat("a trial pass fails under torch.func.vmap (", stacked.status().message(), ")"),
        locations);
  }
  // Batch norm over few examples magnifies rounding a thousandfold. What vmap gets wrong is larger.
  const double tolerance = train.autocast() == Train::NONE ? 0.01 : 0.2;
  for (const auto& [name, values] : alone) {
    if (AreClose(values, (*stacked)[name], tolerance)) continue;
    return CannotStack(train.workers_per_pass(),
                       absl::StrCat("under torch.func.vmap the module gets another ", name,
                                    " than in a pass of its own"),
                       locations);
  }
  return absl::OkStatus();
}

}  // namespace starling
