#include "experiments/prediction/auto_advice.h"

#include <algorithm>
#include <numeric>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/cluster.h"
#include "cluster/compute_times.h"
#include "cluster/exchange_costs.h"
#include "cluster/method_choice.h"
#include "cluster/step_speedup.h"
#include "comm/compressor.h"
#include "core/config/resolve.h"
#include "core/config/text_builder.h"
#include "core/config/text_tree.h"
#include "core/files/json.h"
#include "core/plugin_table.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/output/columns.h"
#include "experiments/recipes/recipes.h"
#include "optim/algorithm.h"

namespace starling {
namespace {

constexpr char kRecipeOfAuto[] = "methods/slow_link";
constexpr int kTextColumn = 11;
constexpr int64_t kSideOfLargeMatrix = 1024;
constexpr int kUnitsOfFsdp = 32;  // the blocks of a transformer of several billion parameters

// Every complete profile has `loop`, with its defaults.
bool IsFromScript(const ModelProfile& model) { return model.loop().tensor_size() > 0; }

// Returns the recipe's algorithm and mixing. Its model and its data need not be in this program.
absl::StatusOr<Experiment> MethodOfAuto() {
  const std::vector<Recipe>& recipes = Recipes();
  const auto recipe = std::find_if(recipes.begin(), recipes.end(),
                                   [](const Recipe& one) { return one.name == kRecipeOfAuto; });
  TextValue root;
  TextProblem problem;
  if (recipe == recipes.end() || !ParseTextTree(recipe->text, &root, &problem)) {
    return absl::InternalError(absl::StrCat("the recipe ", kRecipeOfAuto, " cannot be read"));
  }
  const auto is_unused = [](const TextField& field) {
    return field.name != "algorithm" && field.name != "mixing";
  };
  const auto unused = std::remove_if(root.fields.begin(), root.fields.end(), is_unused);
  root.fields.erase(unused, root.fields.end());
  Experiment method;
  TextBuilder builder;
  builder.FillMessage(root, "", &method);
  if (builder.problems().empty()) return method;
  return absl::FailedPreconditionError(builder.problems().front().message);
}

// Reads by name, because only a plug-in may depend on its config's type. An absent field means 1.
absl::StatusOr<int> CountInConfig(const google::protobuf::Message& config, const char* name) {
  const auto* const field = config.GetDescriptor()->FindFieldByName(name);
  if (field == nullptr) return absl::NotFoundError(absl::StrCat("its algorithm has no ", name));
  return std::max(config.GetReflection()->GetInt32(config, field), 1);
}

absl::StatusOr<LocalSteps> LocalStepsOfRecipe(const Experiment& recipe) {
  ASSIGN_OR_RETURN(const PluginInfo* info,
                   PluginTable::Global().Get(Algorithm::kKind, recipe.algorithm().name()));
  ASSIGN_OR_RETURN(const auto config, ResolvedConfig(*info, recipe.algorithm()));
  LocalSteps steps;
  ASSIGN_OR_RETURN(steps.fragments, CountInConfig(*config, "fragments"));
  return steps;
}

// The buckets give the size, since --model_bytes changes them and not the tensors.
absl::StatusOr<ModelSize> SizeOfPlannedModel(const PlannedJob& planned, const Experiment& recipe) {
  ASSIGN_OR_RETURN(const auto compressor,
                   Registry<Compressor>::Global().Create(recipe.mixing().compressor(), {}));
  TensorInfo matrix;
  matrix.shape = {kSideOfLargeMatrix, kSideOfLargeMatrix};
  const Layout layout =
      planned.layout.tensors.empty() ? MakeLayout({matrix}, INT64_MAX, 4) : planned.layout;
  double message_bytes = 0;
  for (const TensorInfo& tensor : layout.tensors) {
    message_bytes += static_cast<double>(compressor->Bytes(tensor, planned.dtype));
  }
  const double bytes_per_parameter = message_bytes / static_cast<double>(layout.size);
  ModelSize size;
  size.item_bytes = static_cast<double>(SizeOf(planned.dtype));
  size.parameters = 1e6 * ModelMb(planned.model) / size.item_bytes;
  size.message_mb = size.parameters * bytes_per_parameter / 1e6;
  size.on_gpu = !IsFromScript(planned.model) || planned.model.loop().on_gpu();
  return size;
}

// Takes the link's figures from the cost of an all-reduce, which is where auto measures them.
void SetLinkOfJob(const PlannedJob& planned, JobMeasurement* job) {
  if (planned.workers == 1) return;
  const ExchangeCosts costs(planned.cluster, planned.workers);
  const ExchangeCost sum = costs.OfEveryone().cost.front();
  const double ring_passes = 2.0 * (planned.workers - 1) / planned.workers;
  job->latency_ms = sum.Ms(0);
  job->ms_per_mb = sum.ms_per_mb / ring_passes;
}

JobMeasurement MeasurementOfPlannedJob(const PlannedJob& planned) {
  const ModelProfile& model = planned.model;
  const double passes_ms = ComputeMs(model, planned.workers);
  const ComputeTimes times(planned.cluster, planned.workers, /*seed=*/0);
  JobMeasurement job;
  for (int worker = 0; worker < planned.workers; ++worker) {
    job.step_ms.push_back(times.persistent(worker) * passes_ms + model.update_ms());
    job.may_idle.push_back(false);
    job.node.push_back(worker / planned.cluster.workers_per_node());
  }
  SetLinkOfJob(planned, &job);
  job.model_mb = ModelMb(model);
  job.run_steps = planned.run_steps;
  const double backward_ms = (1 - model.forward_share()) * passes_ms;
  const double after_first_bucket_ms = (1 - model.bucket(0).backward_share()) * backward_ms;
  job.overlap_share = after_first_bucket_ms / (passes_ms + model.update_ms());
  std::vector<double> bucket_mb;
  for (const auto& bucket : model.bucket()) bucket_mb.push_back(bucket.mb());
  job.SetBuckets(bucket_mb);
  return job;
}

// Returns the job as HSDP's hook measures it. Each machine is a worker, and each of its `shards`
// sends its part of the gradients, unit by unit, over its part of the link.
JobMeasurement ByReplica(const JobMeasurement& job, int shards, double backward_share) {
  JobMeasurement replicas = job;
  const size_t machines = job.step_ms.size() / shards;
  replicas.step_ms.assign(machines, 0);
  for (size_t worker = 0; worker < job.step_ms.size(); ++worker) {
    double& of_machine = replicas.step_ms[job.node[worker]];
    of_machine = std::max(of_machine, job.step_ms[worker]);
  }
  replicas.may_idle.assign(machines, false);
  replicas.node.resize(machines);
  std::iota(replicas.node.begin(), replicas.node.end(), 0);
  replicas.model_mb /= shards;
  replicas.ms_per_mb *= shards;
  replicas.SetBuckets(std::vector<double>(kUnitsOfFsdp, 1));
  replicas.may_merge_buckets = false;
  replicas.overlap_share = backward_share * (1 - replicas.last_bucket_share);
  return replicas;
}

// FSDP2 gathers the weights twice and scatters the gradients once, beside both passes. Each of
// these is half of a ring all-reduce over all workers.
MethodPrediction PredictWithoutReplicas(JobMeasurement replicas, int workers) {
  const auto machines = static_cast<double>(replicas.step_ms.size());
  const double time_share = 1.5 * (1 - 1.0 / workers) / (1 - 1 / machines);
  replicas.overlap_share = 1 - replicas.last_bucket_share;
  return AllReduceCandidate("FSDP2 across the machines", time_share, 0)(replicas);
}

AutoCandidate AsAutoCandidate(const MethodPrediction& prediction) {
  AutoCandidate candidate;
  candidate.method = prediction.method;
  if (prediction.timetable) candidate.interval = prediction.timetable->interval;
  candidate.step_ms = prediction.step_ms;
  candidate.speedup = prediction.speedup;
  candidate.is_extrapolated = prediction.is_extrapolated;
  return candidate;
}

std::string AutoVerdict(const AutoAdvice& advice) {
  const AutoCandidate& chosen = advice.candidates[advice.chosen];
  if (advice.candidates.size() == 1) return "It stays with exact all-reduce on one machine.";
  if (advice.chosen == 0 && advice.without_replicas) {
    return absl::StrFormat(
        "It stays with exact all-reduce, because fewer bits should not reach a loss %.0f %% "
        "sooner.",
        100 * (1 - kMostTimeOfNarrower));
  }
  if (advice.chosen == 0) {
    return absl::StrFormat(
        "It stays with exact all-reduce, because no other width should reach a loss %.0f %% "
        "sooner, and local steps not %.0f %% sooner than any width.",
        100 * (1 - kMostTimeOfNarrower), 100 * (1 - kMostTimeOfLocalSteps));
  }
  if (!chosen.interval) return absl::StrCat("It changes to ", chosen.method, ".");
  return absl::StrFormat("It changes to %s between the machines, by %s with an interval of %d.",
                         chosen.method, kRecipeOfAuto, *chosen.interval);
}

std::string AutoAssumptions(const PlannedJob& planned, const AutoAdvice& advice) {
  std::string text = absl::StrCat(
      "auto goes by the expected time to a loss, and has only these candidates. A speed-up is "
      "over ",
      planned.is_sharded ? "one machine" : "one worker",
      " alone, and is estimated from runs of small models.");
  if (planned.is_sharded) {
    absl::StrAppend(&text, " The model is taken to have ", kUnitsOfFsdp,
                    " equal units, and a step's time includes the collectives inside a machine.");
  }
  const auto is_extrapolated = [](const AutoCandidate& one) { return one.is_extrapolated; };
  if (std::any_of(advice.candidates.begin(), advice.candidates.end(), is_extrapolated)) {
    absl::StrAppend(&text, " Those had up to ", kMostMeasuredWorkers,
                    " workers, so the figures for more are extrapolated.");
  }
  if (planned.run_steps > 0) {
    absl::StrAppend(&text, " The run is taken to have ", planned.run_steps,
                    " steps (--target_steps).");
  }
  if (IsFromScript(planned.model)) return text;
  absl::StrAppend(&text, " The script is taken to train on GPUs.");
  if (!planned.is_sharded) {
    absl::StrAppend(&text,
                    " The ranking of topologies is for `starling train`, which has no auto.");
  }
  return text;
}

Json AutoCandidateJson(const AutoCandidate& candidate) {
  return {{"method", candidate.method},
          {"interval", candidate.interval ? Json(*candidate.interval) : Json()},
          {"step_ms", candidate.step_ms},
          {"speedup", candidate.speedup},
          {"extrapolated", candidate.is_extrapolated}};
}

}  // namespace

absl::StatusOr<AutoAdvice> AdviseOnAuto(const PlannedJob& planned) {
  const double step_ms = ComputeMs(planned.model, planned.workers) + planned.model.update_ms();
  if (step_ms <= 0) return absl::InvalidArgumentError("a step takes no time; say --compute_ms");
  if (ModelMb(planned.model) <= 0) {
    return absl::InvalidArgumentError("the model has no parameters; say --model_bytes");
  }
  ASSIGN_OR_RETURN(const Experiment recipe, MethodOfAuto());
  ASSIGN_OR_RETURN(std::optional<LocalSteps> steps, LocalStepsOfRecipe(recipe));
  ASSIGN_OR_RETURN(ModelSize size, SizeOfPlannedModel(planned, recipe));
  JobMeasurement job = MeasurementOfPlannedJob(planned);
  AutoAdvice advice;
  advice.steps_to_send = job.model_mb * job.ms_per_mb / step_ms;
  if (planned.is_sharded) {
    const int shards = std::min(planned.workers, planned.cluster.workers_per_node());
    if (planned.workers % shards != 0) {
      return absl::InvalidArgumentError(absl::StrCat(
          "HSDP needs equal machines, and ", planned.workers, " is no multiple of ", shards));
    }
    job = ByReplica(job, shards, 1 - planned.model.forward_share());
    size.parameters /= shards;
    size.message_mb /= shards;
    steps.reset();
    if (shards < planned.workers) {
      advice.without_replicas = AsAutoCandidate(PredictWithoutReplicas(job, planned.workers));
    }
  }
  const MethodChoice choice = ChooseMethod(job, CandidatesOfAuto(job, size, steps));
  advice.chosen = choice.chosen;
  for (const MethodPrediction& prediction : choice.predictions) {
    advice.candidates.push_back(AsAutoCandidate(prediction));
  }
  return advice;
}

std::string AutoAdviceText(const PlannedJob& planned, const AutoAdvice& advice) {
  std::string text =
      absl::StrFormat("%-32s%12s%10s\n", "method=\"auto\" in a script", "ms per step", "speed-up");
  const auto add_row = [&text](std::string label, const AutoCandidate& candidate) {
    if (candidate.interval) absl::StrAppend(&label, ", interval ", *candidate.interval);
    absl::StrAppendFormat(&text, "%-32s%12.1f%10.2f%s\n", label, candidate.step_ms,
                          candidate.speedup, candidate.is_extrapolated ? "   extrapolated" : "");
  };
  if (advice.without_replicas) add_row(advice.without_replicas->method, *advice.without_replicas);
  for (const AutoCandidate& candidate : advice.candidates) {
    add_row(absl::StrCat(planned.is_sharded ? "HSDP, " : "", candidate.method), candidate);
  }
  const std::string link =
      absl::StrFormat("Sending the model takes as long as %.2f steps.", advice.steps_to_send);
  absl::StrAppend(&text, "\n", RowText("link", link, kTextColumn),
                  RowText("auto", AutoVerdict(advice), kTextColumn),
                  RowText("", AutoAssumptions(planned, advice), kTextColumn));
  return text;
}

std::string AutoAdviceJson(const AutoAdvice& advice) {
  Json json = AutoCandidateJson(advice.candidates[advice.chosen]);
  json["steps_to_send"] = advice.steps_to_send;
  if (advice.without_replicas)
    json["without_replicas"] = AutoCandidateJson(*advice.without_replicas);
  for (const AutoCandidate& candidate : advice.candidates) {
    json["candidates"].push_back(AutoCandidateJson(candidate));
  }
  return JsonText(json, 1) + "\n";
}

}  // namespace starling
