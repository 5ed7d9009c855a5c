#include "experiments/plan/resolve_experiment.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/config/paths.h"
#include "core/config/resolve.h"
#include "core/config/worker_placeholder.h"
#include "core/files/file_io.h"
#include "core/plugin_table.h"
#include "core/python/part_names.h"
#include "core/status.h"
#include "experiments/plan/bucket_size.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/identity/identity.h"

namespace starling {
namespace {

// Clears settings that have no effect, and says so in `notes`.
void DropUnused(const AlgorithmFacts& facts, Experiment* config, std::vector<std::string>* notes) {
  Train* train = config->mutable_train();
  if (train->grad_clip_norm() == 0 && train->grad_clip_per() != Train::GLOBAL) {
    notes->push_back(
        absl::StrCat("without train.grad_clip_norm nothing is clipped: train.grad_clip_per ",
                     Train::ClipPer_Name(train->grad_clip_per()), " is dropped"));
    train->set_grad_clip_per(Train::GLOBAL);
  }
  Mixing* mixing = config->mutable_mixing();
  if (!mixing->has_compressor() && mixing->memory() != 1) {
    notes->push_back(absl::StrCat("without mixing.compressor nothing is left out: mixing.memory ",
                                  mixing->memory(), " is dropped"));
    mixing->set_memory(1);
  }
  if (facts.needs_topology) return;
  const std::string algorithm = absl::StrCat("algorithm \"", ShownName(config->algorithm()), "\"");
  if (config->has_topology()) {
    notes->push_back(absl::StrCat(algorithm, " takes no topology: \"",
                                  ShownName(config->topology()), "\" is dropped"));
    config->clear_topology();
  }
  const auto drop = [&](absl::string_view field, double value) {
    notes->push_back(
        absl::StrCat(algorithm, " does not mix: mixing.", field, " ", value, " is dropped"));
  };
  // Gradients are averaged in every step, whatever the switches say.
  if (facts.equals_mean_gradient && mixing->every_steps() != 1) {
    drop("every_steps", mixing->every_steps());
    mixing->set_every_steps(1);
  }
  if (facts.equals_mean_gradient && mixing->qsr_alpha() != 0) {
    drop("qsr_alpha", mixing->qsr_alpha());
    mixing->set_qsr_alpha(0);
  }
  if (mixing->rounds() != 1) {
    drop("rounds", mixing->rounds());
    mixing->set_rounds(1);
  }
  if (mixing->gamma() != 1) {
    drop("gamma", mixing->gamma());
    mixing->set_gamma(1);
  }
}

// Clears mixing.at_interval_start unless workers gossip at a fixed interval of several steps.
void DropIntervalStart(const AlgorithmFacts& facts, Mixing* mixing,
                       std::vector<std::string>* notes) {
  if (mixing->at_interval_start() && mixing->every_steps() > 1) {
    if (facts.needs_topology && mixing->qsr_alpha() == 0) return;
    notes->push_back(
        "mixing.at_interval_start is for mixing over a topology without qsr_alpha: it is dropped");
  }
  mixing->set_at_interval_start(false);
}

// Says how large buckets are if the result depends on it. Otherwise their size follows from that of
// the model.
void FixBucketsThatMatter(Train* train) {
  constexpr double kBucketMb = 25;
  if (ResultDependsOnBuckets(*train) && !train->has_bucket_mb()) train->set_bucket_mb(kBucketMb);
}

// Drops the settings of a pipeline if there is none, and else says who has which stage.
void ResolvePipeline(Experiment* config, std::vector<std::string>* notes) {
  Pipeline* const pipeline = config->mutable_pipeline();
  if (pipeline->stages() > 1) {
    if (!pipeline->has_placement()) pipeline->mutable_placement()->set_name("in_order");
    return;
  }
  Pipeline none;
  ResolveDefaults(&none);
  none.set_place_by_gradients(pipeline->place_by_gradients());  // as stored runs have it
  // Configs of earlier formats come with these values.
  if (pipeline->precision() == Pipeline::SAME) none.set_precision(Pipeline::SAME);
  none.set_keep_tied(pipeline->keep_tied());
  if (pipeline->SerializeAsString() != none.SerializeAsString()) {
    notes->push_back("pipeline.stages is 1: the other settings of pipeline are dropped");
  }
  config->clear_pipeline();
}

// Says so in `notes` if an algorithm that lives from local steps has none.
void NoteLocalSteps(const AlgorithmFacts& facts, const Experiment& config,
                    std::vector<std::string>* notes) {
  const Mixing& mixing = config.mixing();
  if (facts.usual_every_steps.empty()) return;
  if (mixing.every_steps() != 1 || mixing.qsr_alpha() != 0) return;
  if (config.train().has_sync_seconds()) return;
  // Compressing every step's update is error feedback as published.
  if (mixing.has_compressor() && config.algorithm().name() == "local_sgd") return;
  notes->push_back(
      absl::StrCat("algorithm \"", ShownName(config.algorithm()),
                   "\" averages in every step, but is made for local steps in between: "
                   "mixing.every_steps is usually ",
                   facts.usual_every_steps));
}

// Gives the settings that say how to use gradients their defaults, because the algorithm has none,
// and says in `notes` which were others.
void DropGradientSettings(Experiment* config, std::vector<std::string>* notes) {
  constexpr absl::string_view kPaths[] = {"optimizer",
                                          "schedule",
                                          "mixing.every_steps",
                                          "mixing.qsr_alpha",
                                          "train.global_batch_size",
                                          "train.local_batch_size",
                                          "train.global_batch_tokens",
                                          "train.local_batch_tokens",
                                          "train.micro_batches",
                                          "train.grad_clip_norm",
                                          "train.grad_clip_per",
                                          "train.schedule_steps",
                                          "train.log_every_steps",
                                          "train.autocast"};
  const Experiment before = *config;
  for (absl::string_view path : kPaths) ClearField(path, config);
  std::vector<Problem> none;
  ResolveDefaults(config);
  ResolvePlugins(config, "", &none);
  // The mean loss of several layers says nothing, so each is logged. Who asks for that gets no
  // note.
  constexpr int kEachLayer = 1;
  Train* const train = config->mutable_train();
  if (before.train().log_every_steps() == kEachLayer) train->set_log_every_steps(kEachLayer);
  const std::vector<ConfigDifference> differences = Differences(before, *config);
  std::vector<absl::string_view> dropped;
  for (absl::string_view path : kPaths) {
    for (const ConfigDifference& difference : differences) {
      if (!absl::StartsWith(difference.path, path)) continue;
      dropped.push_back(path);
      break;
    }
  }
  train->set_log_every_steps(kEachLayer);
  if (dropped.empty()) return;
  notes->push_back(absl::StrCat(
      "algorithm \"", ShownName(config->algorithm()), "\" solves for layers and has no gradients: ",
      absl::StrJoin(dropped, ", "), dropped.size() == 1 ? " is dropped" : " are dropped"));
}

// With `{worker}` in the data set, the files say who has which examples.
void ResolvePrivatePartition(Experiment* config, std::vector<std::string>* notes) {
  const std::string& name = config->partition().name();
  if (!(name.empty() || name == "iid") || !HasWorkerPlaceholder(config->dataset())) return;
  if (!name.empty()) {
    notes->emplace_back(
        "with {worker} in the dataset each worker keeps its own examples: partition \"iid\" is "
        "dropped");
  }
  config->clear_partition();
  config->mutable_partition()->set_name("natural");
}

// Fills in and checks each field by itself.
std::vector<Problem> ResolveFields(Experiment* config, std::vector<std::string>* notes) {
  std::vector<Problem> problems;
  ResolveDefaults(config);
  ValidateRules(*config, "", &problems);
  if (config->faults().ByteSizeLong() == 0) config->clear_faults();
  ResolvePipeline(config, notes);
  if (!config->has_workers_per_node()) config->set_workers_per_node(config->workers());
  if (config->metric_sink().empty()) {
    for (const PluginInfo* sink : PluginTable::Global().List("metric_sink")) {
      config->add_metric_sink()->set_name(sink->facts.name);
    }
  }
  ResolvePlugins(config, "", &problems);
  return problems;
}

// Checks that the fields fit together, unless there are `problems` already.
absl::Status ResolveWhole(std::vector<Problem> problems, const TextLocations& locations,
                          Experiment* config, std::vector<std::string>* notes) {
  // The record of the run then says where the files were, whoever reads it.
  VisitPaths(config, [](const std::string&, std::string* path) {
    if (absl::StartsWith(*path, "~")) *path = UserPath(*path);
  });
  if (problems.empty()) {
    ASSIGN_OR_RETURN(const AlgorithmFacts facts, FactsOf(config->algorithm()));
    // Such workers need to meet only to be measured and saved.
    constexpr double kSyncSeconds = 60;
    Train* train = config->mutable_train();
    if (facts.never_waits && !train->has_sync_seconds()) train->set_sync_seconds(kSyncSeconds);
    if (facts.solves_layers) DropGradientSettings(config, notes);
    // No worker has a whole model of its own then.
    if (facts.deals_units) train->set_evaluate_each_worker(false);
    CheckExperiment(*config, facts, &problems);
    DropUnused(facts, config, notes);
    if (config->conditions().ByteSizeLong() == 0) config->clear_conditions();
    if (config->simulated_time().ByteSizeLong() == 0) config->clear_simulated_time();
    DropIntervalStart(facts, config->mutable_mixing(), notes);
    FixBucketsThatMatter(train);
    NoteLocalSteps(facts, *config, notes);
  }
  return ProblemsStatus(problems, locations);
}

}  // namespace

absl::Status ResolveExperiment(const TextLocations& locations, Experiment* config,
                               std::vector<std::string>* notes) {
  ResolvePrivatePartition(config, notes);
  std::vector<Problem> problems = ResolveFields(config, notes);
  for (const char* kind : {"model", "dataset"}) {
    const auto* field = Experiment::descriptor()->FindFieldByName(kind);
    if (!config->GetReflection()->HasField(*config, field)) {
      problems.push_back(
          {kind, absl::StrCat(kind, " is missing; `starling list ", kind, "` prints the choice")});
    }
  }
  return ResolveWhole(std::move(problems), locations, config, notes);
}

absl::Status ResolveMethod(const TextLocations& locations, Experiment* config,
                           std::vector<std::string>* notes) {
  std::vector<Problem> problems = ResolveFields(config, notes);
  const auto is_the_callers = [](const Problem& problem) {
    return absl::StartsWith(problem.path, "backend") || absl::StartsWith(problem.path, "partition");
  };
  problems.erase(std::remove_if(problems.begin(), problems.end(), is_the_callers), problems.end());
  return ResolveWhole(std::move(problems), locations, config, notes);
}

}  // namespace starling
