#include "experiments/plan/check_experiment.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/backend_facts.h"
#include "core/python/part_names.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/batches/check_batches.h"
#include "experiments/plan/check_metrics.h"
#include "experiments/plan/compatibility/compatibility.h"
#include "experiments/plan/faults/conditions.h"
#include "experiments/plan/faults/faults.h"
#include "experiments/plan/pipeline/stages.h"

namespace starling {
namespace {

void CheckWorld(const Experiment& config, std::vector<Problem>* problems) {
  if (config.workers_per_node() <= config.workers()) return;
  problems->push_back(
      {"workers_per_node",
       absl::StrCat("workers_per_node is ", config.workers_per_node(), ", but workers is only ",
                    config.workers(), "; it must be at most ", config.workers())});
}

void CheckMinWorkers(const Experiment& config, std::vector<Problem>* problems) {
  if (!config.has_min_workers()) return;
  const std::string found = absl::StrCat("min_workers is ", config.min_workers());
  if (config.min_workers() > config.workers()) {
    problems->push_back(
        {"min_workers", absl::StrCat(found, ", but workers is only ", config.workers(),
                                     "; it must be at most ", config.workers())});
  }
  // Until then nobody knows which two workers cannot reach each other (comm/backends/tcp).
  constexpr double kShortestTimeout = 8;
  if (config.mixing().timeout_seconds() < kShortestTimeout) {
    problems->push_back(
        {"mixing.timeout_seconds",
         absl::StrCat("mixing.timeout_seconds is ", config.mixing().timeout_seconds(),
                      "; with min_workers it must be at least ", kShortestTimeout,
                      ", so that the run learns which worker cannot be reached")});
  }
  if (config.checkpoint().keep() > 0) return;
  problems->push_back({"checkpoint.keep",
                       "checkpoint.keep is 0, but a run with min_workers resumes from its newest "
                       "checkpoint when all workers are lost; it must be at least 1"});
}

void CheckFieldsOfLoops(const Experiment& config, std::vector<Problem>* problems) {
  if (config.mixing().has_grace_seconds()) {
    problems->push_back({"mixing.grace_seconds",
                         "mixing.grace_seconds is for a training loop with site=; leave it out"});
  }
  const BackendFacts backend = BackendFactsOf(config.backend());
  if (config.faults().change_size() > 0 && backend.needs_launcher && !backend.fault_tolerant) {
    problems->push_back({"faults.change",
                         "faults.change is the history of a run that has survived failures, which "
                         "only backends \"threads\" and \"sim\" repeat; use one of them"});
  }
}

void CheckLength(const Train& train, std::vector<Problem>* problems) {
  if (train.has_epochs() || train.has_max_steps()) return;
  problems->push_back(
      {"train",
       "train.epochs and train.max_steps are both missing; give one, e.g. train { epochs: 2 }"});
}

void CheckTarget(const Train& train, std::vector<Problem>* problems) {
  if (!train.stop_at_target() || train.target_case() != Train::TARGET_NOT_SET) return;
  problems->push_back({"train.stop_at_target",
                       "train.stop_at_target is true, but there is no target; give "
                       "train.target_loss, target_accuracy or target_mrr"});
}

// Each stale mixing keeps a copy of the model, and each round is an exchange of every mixing.
void CheckMixingLimits(const Mixing& mixing, std::vector<Problem>* problems) {
  const auto check = [&](const char* field, int value, int limit) {
    if (value <= limit) return;
    problems->push_back({field, absl::StrCat(field, " is ", value, ", and the limit is ", limit)});
  };
  check("mixing.staleness", mixing.staleness(), 65535);
  check("mixing.rounds", mixing.rounds(), 100000);
}

void CheckPrecision(const Experiment& config, std::vector<Problem>* problems) {
  if (config.train().dtype() == Train::F64 || config.mixing().precision() != Mixing::F64) return;
  problems->push_back(
      {"mixing.precision",
       "mixing.precision is F64, but there is no more than train.dtype F32 to exchange; it must "
       "be SAME, F32, F16 or BF16"});
}

}  // namespace

absl::StatusOr<AlgorithmFacts> FactsOf(const PluginRef& algorithm) {
  ASSIGN_OR_RETURN(auto made, Registry<Algorithm>::Global().Create(algorithm, {}));
  return made->facts();
}

void CheckExperiment(const Experiment& config, const AlgorithmFacts& facts,
                     std::vector<Problem>* problems) {
  CheckWorld(config, problems);
  CheckMinWorkers(config, problems);
  CheckFieldsOfLoops(config, problems);
  CheckPipeline(config, problems);
  CheckTarget(config.train(), problems);
  // A step that solves for a layer reads everything, and the last layer ends the run.
  if (!facts.solves_layers) {
    CheckLength(config.train(), problems);
    CheckBatches(config, problems);
  }
  CheckCompatibility(RunSetup(config, facts), problems);
  CheckPrecision(config, problems);
  CheckMixingLimits(config.mixing(), problems);
  CheckFaults(config, problems);
  CheckConditions(config, problems);
  CheckUserMetrics(config, problems);
  if (!facts.needs_topology || config.has_topology()) return;
  problems->push_back(
      {"topology",
       absl::StrCat("topology is missing, and algorithm \"", ShownName(config.algorithm()),
                    "\" needs one; `starling list topology` prints the choice")});
}

std::vector<Misfit> MisfitsOf(const AlgorithmFacts& needs, const Topology& topology,
                              const Experiment& config) {
  const TopologyFacts facts = topology.facts();
  const Mixing& mixing = config.mixing();
  const std::string name = absl::StrCat("\"", ShownName(config.topology()), "\"");
  const std::string algorithm =
      absl::StrCat("algorithm \"", ShownName(config.algorithm()), "\" needs weights ");
  std::vector<Misfit> misfits;
  const auto refuse = [&](const std::string& needed, absl::string_view found_and_instead) {
    misfits.push_back({{"topology", absl::StrCat("topology: ", algorithm, needed, "; those of ",
                                                 name, found_and_instead)},
                       needed});
  };
  // With other weights plain mixing lets the average of the workers drift. Push-sum conserves it if
  // the columns sum to one.
  if (!facts.columns_sum_to_one) {
    refuse(needs.directed_ok ? "whose columns sum to one"
                             : "that are doubly stochastic (rows and columns sum to one)",
           " do not have that: use another topology, e.g. \"exponential\"");
  } else if (!facts.rows_sum_to_one && !needs.directed_ok) {
    const bool is_users = config.algorithm().name() == kPythonPart;
    refuse("that are doubly stochastic (rows and columns sum to one)",
           absl::StrCat(" only have columns that do: use algorithm \"sgp\", which takes them",
                        is_users ? ", or set directed_ok = True if yours is a push-sum" : ""));
  }
  constexpr char kStatic[] =
      " are not: use one of \"ring\", \"torus\", \"hypercube\", \"complete\"";
  if (needs.needs_symmetric && !facts.symmetric) refuse("that are symmetric", kStatic);
  if (needs.needs_static && facts.period != 1) refuse("that are equal in all rounds", kStatic);
  if (mixing.has_compressor() && mixing.memory() != 0 && facts.period == 0) {
    misfits.push_back(
        {{"mixing.memory", absl::StrCat("mixing.memory is ", mixing.memory(),
                                        ", so that workers remember what their "
                                        "neighbours know; ",
                                        name,
                                        " has other neighbours in every round: it must be "
                                        "0")},
         "that repeat"});
  }
  if (!needs.needs_static) return misfits;
  RunSetup setup(config, needs);
  setup.has_topology = true;
  const FeatureSet features(setup);
  for (const Conflict& conflict : AllConflicts()) {
    if (conflict.other != Feature::kStaticWeights || !conflict.HoldsIn(features)) continue;
    misfits.push_back({conflict.problem(setup), "that are equal in all steps"});
  }
  return misfits;
}

}  // namespace starling
