#include "experiments/record/summary.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "core/files/json.h"
#include "data/parts/joined.h"
#include "data/parts/record.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/own_models.h"
#include "experiments/record/target.h"

namespace starling {
namespace {

Json PhasesJson(const PhaseSeconds& ms) {
  Json json;
  for (Phase phase :
       {Phase::kData, Phase::kForward, Phase::kBackward, Phase::kUpdate, Phase::kWait}) {
    json[std::string(PhaseName(phase))] = ms[static_cast<int>(phase)];
  }
  return json;
}

Json NumbersOrNulls(const std::vector<double>& values) {
  Json list = Json::array();
  for (double value : values) list.push_back(NumberOrNull(value));
  return list;
}

void AddUserScores(const Experiment& config, const Evaluation& test, Json* json) {
  for (const Experiment::Metric& metric : config.metric())
    (*json)["eval_" + metric.name()] = Json();
  for (const Evaluation::UserScore& score : test.user_scores) {
    const std::string of_average = "eval_" + score.name, list = "worker_" + score.name;
    (*json)[of_average] = NumberOrNull(score.value);
    (*json)[list] = NumbersOrNulls(score.of_workers);
    if (score.of_workers.empty()) continue;
    for (const auto& [name, value] :
         WorkerStatistics(list, score.of_workers, LargerIsBetter(of_average, config))) {
      (*json)[name] = NumberOrNull(value);
    }
  }
}

void AddTimes(const TimeSplit& time, Json* json) {
  (*json)["step_ms"] = {
      {"mean", time.step_ms_mean}, {"p50", time.step_ms_p50}, {"p99", time.step_ms_p99}};
  (*json)["phase_ms"] = PhasesJson(time.phase_ms);
  (*json)["exposed_comm_ms"] = time.exposed_comm_ms;
  (*json)["overlap_fraction"] = NumberOrNull(time.overlap_fraction);
  (*json)["slowest_worker"] = {{"worker", time.slowest.worker},
                               {"compute_ms", time.slowest.compute_ms},
                               {"median_compute_ms", time.slowest.median_compute_ms},
                               {"others_wait_ms", time.slowest.others_wait_ms}};
  Json workers = Json::array();
  for (const PhaseSeconds& ms : time.worker_phase_ms) workers.push_back(PhasesJson(ms));
  (*json)["worker_phase_ms"] = std::move(workers);
  Json links = Json::array();
  for (const LinkBytes& link : time.links) {
    links.push_back({{"from", link.from}, {"to", link.to}, {"bytes", link.bytes}});
  }
  (*json)["bytes_per_link"] = std::move(links);
}

// Adds the target, if there is one, and what the run had taken when it reached it.
void AddTarget(const Experiment& config, const RunResult& result, Json* json) {
  const Train& train = config.train();
  if (!HasTarget(train)) return;
  const auto [field, value] = TargetOf(train);
  (*json)[field] = value;
  const Validation* first = FirstAtTarget(train, result.validations);
  (*json)["steps_to_target"] = first == nullptr ? Json() : Json(first->step);
  (*json)["seconds_to_target"] = first == nullptr ? Json() : Json(first->seconds);
  (*json)["bytes_to_target"] =
      first == nullptr ? Json() : Json(static_cast<double>(first->bytes_sent) / config.workers());
}

// Says what each worker has of private data, and how that counts.
void AddPrivateData(const Plan& plan, const RunResult& result, Json* json) {
  const JoinedDataset* data = plan.dataset == nullptr ? nullptr : AsJoined(*plan.dataset);
  if (data == nullptr) return;
  Json& to = (*json)["private_data"];
  for (const Split split : {Split::kTrain, Split::kValidation, Split::kTest}) {
    Json& sizes = to[absl::StrCat(SplitName(split), "_examples")];
    for (const DataPart& part : data->parts()) {
      const int64_t size = part.examples(static_cast<int>(split));
      sizes.push_back(size == DataSpec::kEndless ? Json() : Json(size));
    }
  }
  to["tested_workers"] = result.test.workers;
  to["weighting"] = absl::StrJoin(WeightingOf(*data, plan.facts.solves_layers), "; ");
  if (plan.config.metric_size() > 0) {
    to["metrics"] = "means of the values on each worker's examples, weighted by their targets";
  }
  to["classes"] = data->spec().numbering.classes;
  to["tokens"] = data->spec().numbering.tokens;
}

}  // namespace

std::string SummaryJson(const Plan& plan, const RunResult& result) {
  const Experiment& config = plan.config;
  Json json;
  json["name"] = config.name();
  json["status"] = std::string(RunStatusName(result.status));
  json["message"] = result.message;
  json["workers"] = config.workers();
  if (StagesOf(config) > 1) {
    json["stages"] = StagesOf(config);
    json["replicas"] = ReplicasOf(config);
  }
  if (result.lost_workers) json["lost_workers"] = *result.lost_workers;
  json["steps"] = result.steps;
  json["train_loss"] = NumberOrNull(result.train_loss);
  json["eval_accuracy"] = NumberOrNull(result.test.accuracy);
  json["eval_perplexity"] = NumberOrNull(result.test.perplexity);
  json["eval_bleu"] = NumberOrNull(result.test.bleu);
  json["eval_mrr"] = NumberOrNull(result.test.mrr);
  json["eval_hits_at_10"] = NumberOrNull(result.test.hits_at_10);
  json["eval_loss"] = result.evaluated ? NumberOrNull(result.test.loss) : Json();
  json["worker_accuracy"] = NumbersOrNulls(result.test.worker_accuracy);
  json["worker_loss"] = NumbersOrNulls(result.test.worker_loss);
  AddUserScores(config, result.test, &json);
  for (const auto& [name, value] : result.logged) json["method"][name] = NumberOrNull(value);
  if (const auto& sample = result.test.sample) {
    json["worker_sample"] = {{"workers", result.test.workers},
                             {"examples", sample->examples},
                             {"of_examples", sample->of_examples}};
  }
  json["consensus_distance"] = NumberOrNull(result.consensus_distance);
  json["disagreement_growth"] = NumberOrNull(plan.disagreement_growth);
  const auto per_worker = [&](int64_t bytes) {
    return static_cast<double>(bytes) / config.workers();
  };
  json["bytes_sent_per_worker"] = per_worker(result.bytes_sent);
  json["measurement_bytes_per_worker"] = per_worker(result.overhead.measurement);
  json["checkpoint_bytes_per_worker"] = per_worker(result.overhead.checkpoints);
  json["control_bytes_per_worker"] = per_worker(result.overhead.control);
  json["wall_seconds"] = result.wall_seconds;
  if (result.sim_seconds) {
    json["sim_seconds"] = *result.sim_seconds;
    json["sim_step_ms"] =
        NumberOrNull(*result.sim_seconds * 1e3 / static_cast<double>(result.steps));
  }
  AddPrivateData(plan, result, &json);
  AddTarget(config, result, &json);
  AddTimes(result.time, &json);
  const bool has_digest = result.status != RunStatus::kFailed;
  json["state_digest"] = has_digest ? Json(absl::StrFormat("%016x", result.state_digest)) : Json();
  // The message may quote bytes of a file. Bytes that are no UTF-8 become U+FFFD.
  return JsonText(json, 2) + "\n";
}

}  // namespace starling
