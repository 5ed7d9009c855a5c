#include "experiments/prediction/method_advice.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/cluster.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/files/json.h"
#include "core/layout.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/output/columns.h"
#include "experiments/recipes/recipes.h"

namespace starling {
namespace {

// Gives `input` the algorithm, topology and mixing of `method`.
absl::Status TakeLoopMethod(const LoopProfile::Method& method, PredictionInput* input) {
  if (method.has_recipe() == method.has_config()) {
    return absl::InvalidArgumentError("it needs either `recipe` or `config`");
  }
  Experiment given;
  TextLocations locations;
  RETURN_IF_ERROR(method.has_recipe() ? LoadExperiment(method.recipe(), &given, &locations)
                                      : ParseText(method.config(), "config", &given, &locations));
  Experiment& config = input->config;
  config.Clear();
  if (given.has_algorithm()) *config.mutable_algorithm() = given.algorithm();
  if (given.has_topology()) *config.mutable_topology() = given.topology();
  *config.mutable_mixing() = given.mixing();
  config.set_workers(input->workers);
  config.set_workers_per_node(input->cluster.workers_per_node());
  config.mutable_train()->set_dtype(input->model.loop().float64() ? Train::F64 : Train::F32);
  RETURN_IF_ERROR(ProblemsStatus(Resolve(&config), locations));
  input->mixing_interval.reset();
  input->compressor = nullptr;
  if (config.mixing().has_compressor()) {
    ASSIGN_OR_RETURN(input->compressor,
                     Registry<Compressor>::Global().Create(config.mixing().compressor(), {}));
  }
  return absl::OkStatus();
}

// Changes the plan of `starling train` into that of the own loop, as the header describes it.
void MoveToOwnLoop(const PredictionInput& input, ExchangePlan* plan, ModelProfile* model) {
  using Launch = ExchangePlan::Launch;
  using Needed = ExchangePlan::Needed;
  plan->gradients = true;  // The update comes last.
  if (plan->launch == Launch::kNever) return;
  if (input.config.algorithm().name() == "allreduce" && input.compressor == nullptr) return;
  if (plan->needed == Needed::kBucketReady && plan->needed_steps_later > 0) {
    plan->launch = Launch::kStepBegin;
    --plan->needed_steps_later;
  } else if (plan->launch == Launch::kBucketReady) {
    plan->launch = Launch::kStepEnd;
  }
  plan->needed = Needed::kStepEnd;
  if (!model->loop().on_gpu()) return;
  const double mb = ModelMb(*model);
  model->clear_bucket();  // A GPU hands over the whole model at once.
  BucketProfile* const whole = model->add_bucket();
  whole->set_mb(mb);
  whole->set_backward_share(1);
  if (plan->launch != Launch::kStepBegin) return;
  const double passes = ComputeMs(*model, input.workers);
  model->set_update_ms(model->update_ms() + passes * model->forward_share());
  model->set_fixed_ms(passes * (1 - model->forward_share()));
  model->set_scaled_ms(0);
  model->set_forward_share(0);
}

// Lengthens the passes beside which messages travel by the processor time of these, `ms` per step.
void SlowDownPasses(const ExchangePlan& plan, double ms, int workers, ModelProfile* model) {
  const bool ends_in_step = plan.needed_steps_later == 0;
  if (!plan.overlap || (plan.launch == ExchangePlan::Launch::kStepEnd && ends_in_step)) return;
  const bool by_bucket = plan.launch == ExchangePlan::Launch::kBucketReady && ends_in_step;
  const double passes = ComputeMs(*model, workers), mb = ModelMb(*model);
  const double forward = passes * model->forward_share() + (by_bucket ? 0 : ms);
  std::vector<double> buckets_ms;
  double of_earlier = 0;  // A bucket travels while the next one is computed.
  for (const BucketProfile& bucket : model->bucket()) {
    buckets_ms.push_back(passes * (1 - model->forward_share()) * bucket.backward_share() +
                         of_earlier);
    if (by_bucket) of_earlier = ms * bucket.mb() / mb;
  }
  const double backward = std::accumulate(buckets_ms.begin(), buckets_ms.end(), 0.0);
  if (forward + backward == 0) return;
  model->set_fixed_ms(forward + backward);
  model->set_scaled_ms(0);
  model->set_forward_share(forward / (forward + backward));
  for (int b = 0; backward > 0 && b < model->bucket_size(); ++b) {
    model->mutable_bucket(b)->set_backward_share(buckets_ms[b] / backward);
  }
}

absl::StatusOr<StepPrediction> PredictOwnLoop(const PredictionInput& input,
                                              const Candidate& candidate, double method_ms) {
  ExchangePlan plan = candidate.plan;
  ModelProfile model = input.model;
  model.set_update_ms(model.update_ms() + method_ms);
  MoveToOwnLoop(input, &plan, &model);
  const auto predict = [&]() -> absl::StatusOr<StepPrediction> {
    ASSIGN_OR_RETURN(const RuntimeModel runtime,
                     RuntimeModel::Create(input.cluster, model, input.workers,
                                          OptionsFor(input.workers, input.config.seed())));
    return runtime.Predict(plan, candidate.made.get());
  };
  ASSIGN_OR_RETURN(const StepPrediction undisturbed, predict());
  const bool sums = plan.everyone && !plan.groups_as_edges;
  const double ms = undisturbed.sent_mb *
                    (sums ? input.cluster.sum_cpu_ms_per_mb() : input.cluster.send_cpu_ms_per_mb());
  if (ms == 0 || model.loop().on_gpu()) return undisturbed;
  SlowDownPasses(plan, ms, input.workers, &model);
  ASSIGN_OR_RETURN(StepPrediction step, predict());
  step.exposed_ms = step.mean_ms - undisturbed.compute_ms;  // That time is the messages' too.
  return step;
}

}  // namespace

absl::StatusOr<Layout> LayoutOfLoop(const LoopProfile& loop) {
  constexpr double kMostElements = 1e14;
  constexpr size_t kMostTensors = 1'000'000;
  std::vector<TensorInfo> tensors;
  double elements = 0;
  for (const LoopProfile::Tensors& alike : loop.tensor()) {
    TensorInfo tensor;
    tensor.shape.assign(alike.shape().begin(), alike.shape().end());
    double count = alike.count();
    for (const int64_t size : tensor.shape) count *= static_cast<double>(size);
    elements += count;
    if (elements > kMostElements || tensors.size() > kMostTensors) {
      return absl::InvalidArgumentError("the profile's loop.tensor is larger than any model");
    }
    tensors.insert(tensors.end(), alike.count(), tensor);
  }
  if (tensors.empty()) return absl::InvalidArgumentError("the profile's loop.tensor is missing");
  return MakeLayout(std::move(tensors), INT64_MAX, loop.float64() ? 8 : 4);
}

absl::StatusOr<MethodAdvice> AdviseMethods(const PredictionInput& input) {
  PredictionInput own = input;
  ASSIGN_OR_RETURN(own.layout, LayoutOfLoop(input.model.loop()));
  MethodAdvice advice;
  for (const LoopProfile::Method& method : input.model.loop().method()) {
    if (const absl::Status taken = TakeLoopMethod(method, &own); !taken.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("the profile's method \"", method.name(), "\": ", taken.message()));
    }
    const Candidates candidates = CandidatesOf(own, own.config.algorithm().name());
    const auto found =
        std::find_if(candidates.legal.begin(), candidates.legal.end(), [&](const Candidate& c) {
          return c.made == nullptr || c.topology == own.config.topology().name();
        });
    if (found == candidates.legal.end()) {
      advice.notes.push_back(absl::StrCat(method.name(), " is left out, because it does not fit ",
                                          input.workers, " workers; `starling predict` says why"));
      continue;
    }
    ASSIGN_OR_RETURN(const StepPrediction step, PredictOwnLoop(own, *found, method.ms()));
    advice.methods.push_back({method.name(), found->algorithm, found->topology, step,
                              method.has_ms() ? std::optional(method.ms()) : std::nullopt});
    if (!method.has_ms()) {
      advice.notes.push_back(absl::StrCat("what ", method.name(), " computes was not measured, ",
                                          "and is not counted"));
    }
  }
  if (advice.methods.empty()) return absl::InvalidArgumentError(absl::StrJoin(advice.notes, "\n"));
  std::stable_sort(
      advice.methods.begin(), advice.methods.end(),
      [](const RankedMethod& a, const RankedMethod& b) { return a.step.mean_ms < b.step.mean_ms; });
  return advice;
}

std::string MethodAdviceText(const PredictionInput& input, const MethodAdvice& advice) {
  const int per_node = input.cluster.workers_per_node();
  const int nodes = (input.workers + per_node - 1) / per_node;
  std::string text = absl::StrFormat(
      "%s: %d workers on %s, %s of %.4g MB\n", input.cluster.name(), input.workers,
      nodes == 1 ? "1 machine"
                 : absl::StrFormat("%d machines at %.3g Gbit/s", nodes, input.cluster.nic_gbps()),
      input.model.name(), ModelMb(input.model));
  for (const auto* notes : {&input.notes, &advice.notes}) {
    for (const std::string& note : *notes) absl::StrAppend(&text, RowText("note", note, 8));
  }
  absl::StrAppendFormat(&text, "\n%-32s%10s%12s%12s%10s\n", "", "step ms", "waiting ms",
                        "method ms", "sent MB");
  for (const RankedMethod& m : advice.methods) {
    absl::StrAppendFormat(&text, "%-32s%10.1f%12.1f%12s%10.3g\n", m.name, m.step.mean_ms,
                          std::max(0.0, m.step.exposed_ms),
                          m.method_ms ? absl::StrFormat("%.1f", *m.method_ms) : "?",
                          m.step.sent_mb);
  }
  absl::StrAppend(&text, "\n", RowText("Fastest", advice.methods.front().name, 11),
                  RowText("",
                          "This ranks step times, not convergence. A method that sends less "
                          "may need more steps, which only training shows.",
                          11));
  return text;
}

std::string MethodAdviceJson(const MethodAdvice& advice) {
  auto rows = Json::array();
  for (const RankedMethod& m : advice.methods) {
    rows.push_back({{"method", m.name},
                    {"algorithm", m.algorithm},
                    {"topology", m.topology},
                    {"step_ms", m.step.mean_ms},
                    {"waiting_ms", std::max(0.0, m.step.exposed_ms)},
                    {"method_ms", NumberOrNull(m.method_ms)},
                    {"sent_mb", m.step.sent_mb},
                    {"regime", RegimeName(m.step.regime)}});
  }
  return JsonText(rows, 1) + "\n";
}

}  // namespace starling
