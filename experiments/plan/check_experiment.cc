#include "experiments/plan/check_experiment.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/simulation_facts.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/batches/batches.h"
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

void CheckMinWorkers(const Experiment& config, const AlgorithmFacts& facts,
                     std::vector<Problem>* problems) {
  if (!config.has_min_workers()) return;
  const std::string found = absl::StrCat("min_workers is ", config.min_workers());
  if (config.min_workers() > config.workers()) {
    problems->push_back(
        {"min_workers", absl::StrCat(found, ", but workers is only ", config.workers(),
                                     "; it must be at most ", config.workers())});
  } else if (config.min_workers() < config.workers() && !facts.takes_membership) {
    problems->push_back(
        {"min_workers",
         absl::StrCat(found, "; algorithm \"", config.algorithm().name(),
                      "\" cannot go on without a worker: it must be ", config.workers(),
                      ", so that the run waits until a lost worker is back")});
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
                       "checkpoint.keep is 0, but a run with min_workers goes on from its newest "
                       "checkpoint when it has lost a worker; it must be at least 1"});
}

// On the backend "nccl" a message has come when the cards are ordered to move it. Whoever needs it
// then waits for the other card, even if that one has much to compute before.
void CheckBackend(const Experiment& config, const AlgorithmFacts& facts,
                  std::vector<Problem>* problems) {
  if (config.backend().name() != "nccl") return;
  if (facts.solves_layers) {
    problems->push_back(
        {"backend", absl::StrCat("backend is \"nccl\", which trains on cards; algorithm \"",
                                 config.algorithm().name(),
                                 "\" solves for layers on the host: use \"threads\", \"mpi\" or "
                                 "\"tcp\"")});
  }
  if (!facts.never_waits) return;
  problems->push_back(
      {"backend", absl::StrCat("backend is \"nccl\", whose cards wait for each other; algorithm \"",
                               config.algorithm().name(),
                               "\" never waits: use \"threads\", \"mpi\", \"tcp\" or \"sim\"")});
}

// Where only time is simulated there is nothing to solve.
void CheckSimulation(const Experiment& config, const AlgorithmFacts& facts,
                     std::vector<Problem>* problems) {
  if (!facts.solves_layers && !facts.deals_units) return;
  const auto simulated = SimulationFactsOf(config.backend());
  if (!simulated.ok() || !*simulated || !(*simulated)->time_only) return;
  problems->push_back(
      {"backend", absl::StrCat("backend: \"", config.backend().name(),
                               "\" as configured computes nothing but time, and algorithm \"",
                               config.algorithm().name(), "\" needs numbers to ",
                               facts.solves_layers ? "solve for layers" : "deal hidden units",
                               ": use mode NUMERIC")});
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

// Checks what cannot be together with train.sync_seconds.
void CheckPace(const Experiment& config, const AlgorithmFacts& facts,
               std::vector<Problem>* problems) {
  const Train& train = config.train();
  const Mixing& mixing = config.mixing();
  if (!train.has_sync_seconds()) return;
  if (!facts.own_pace) {
    problems->push_back(
        {"train.sync_seconds",
         absl::StrCat(
             "train.sync_seconds is ", train.sync_seconds(), "; algorithm \"",
             config.algorithm().name(),
             "\" as configured needs the same number of steps of all workers: leave it out "
             "(the config of a run with ad_psgd has it by default)")});
    return;
  }
  if (mixing.every_steps() != 1 && !facts.never_waits) {
    problems->push_back({"mixing.every_steps",
                         absl::StrCat("mixing.every_steps is ", mixing.every_steps(),
                                      "; with train.sync_seconds the clock says when algorithm \"",
                                      config.algorithm().name(), "\" mixes: it must be 1")});
  }
  if (mixing.qsr_alpha() != 0) {
    problems->push_back(
        {"mixing.qsr_alpha", absl::StrCat("mixing.qsr_alpha is ", mixing.qsr_alpha(),
                                          "; with train.sync_seconds it must be 0")});
  }
  if (train.autocast() == Train::F16) {
    problems->push_back({"train.autocast",
                         "train.autocast is F16, for which all workers agree on the scale of the "
                         "loss in every step; with train.sync_seconds it must be NONE or BF16"});
  }
}

void CheckMixing(const Experiment& config, const AlgorithmFacts& facts,
                 std::vector<Problem>* problems) {
  const Mixing& mixing = config.mixing();
  if (mixing.staleness() != 0 && !facts.takes_staleness) {
    problems->push_back(
        {"mixing.staleness", absl::StrCat("mixing.staleness is ", mixing.staleness(),
                                          "; algorithm \"", config.algorithm().name(),
                                          "\" as configured mixes no stale values: it must be 0")});
  }
  if (mixing.has_compressor() && !facts.takes_compressor) {
    problems->push_back({"mixing.compressor",
                         absl::StrCat("mixing.compressor: algorithm \"", config.algorithm().name(),
                                      "\" exchanges what cannot be compressed; leave it out")});
  }
  if (mixing.rounds() > 1 && facts.needs_topology && !facts.takes_compressor) {
    problems->push_back(
        {"mixing.rounds", absl::StrCat("mixing.rounds is ", mixing.rounds(), "; algorithm \"",
                                       config.algorithm().name(),
                                       "\" mixes what arrives some steps later: it must be 1")});
  }
  if (mixing.has_compressor() && mixing.precision() != Mixing::SAME) {
    problems->push_back({"mixing.precision",
                         "mixing.precision: the compressor decides how values travel; it must be "
                         "SAME, or use compressor \"quantize\" with more bits"});
  }
  for (const auto& [field, set] : {std::make_pair("mixing.compressor", mixing.has_compressor()),
                                   std::make_pair("mixing.rounds", mixing.rounds() > 1)}) {
    if (!set || mixing.staleness() == 0) continue;
    problems->push_back(
        {"mixing.staleness", absl::StrCat("mixing.staleness is ", mixing.staleness(), "; with ",
                                          field, " it must be 0")});
  }
  if (config.train().continue_from_average() && !facts.takes_new_parameters) {
    problems->push_back(
        {"train.continue_from_average",
         absl::StrCat("train.continue_from_average is true; algorithm \"",
                      config.algorithm().name(), "\" ",
                      facts.equals_mean_gradient
                          ? "keeps the workers equal anyway"
                          : "keeps state that belongs to each worker's own parameters",
                      ": it must be false")});
  }
  CheckPace(config, facts, problems);
  const bool f64 = config.train().dtype() == Train::F64;
  if (!f64 && mixing.precision() == Mixing::F64) {
    problems->push_back(
        {"mixing.precision",
         "mixing.precision is F64, but there is no more than train.dtype F32 to exchange; it must "
         "be SAME, F32, F16 or BF16"});
  }
}

}  // namespace

absl::StatusOr<AlgorithmFacts> FactsOf(const PluginRef& algorithm) {
  ASSIGN_OR_RETURN(auto made, Registry<Algorithm>::Global().Create(algorithm, {}));
  return CurrentFacts(*made);
}

void CheckExperiment(const Experiment& config, const AlgorithmFacts& facts,
                     std::vector<Problem>* problems) {
  CheckWorld(config, problems);
  CheckMinWorkers(config, facts, problems);
  CheckBackend(config, facts, problems);
  CheckPipeline(config, facts, problems);
  CheckSimulation(config, facts, problems);
  CheckTarget(config.train(), problems);
  // A step that solves for a layer reads everything, and the last layer ends the run.
  if (!facts.solves_layers) {
    CheckLength(config.train(), problems);
    CheckBatches(config, problems);
  }
  CheckMixing(config, facts, problems);
  CheckFaults(config, facts, problems);
  if (!facts.needs_topology || config.has_topology()) return;
  problems->push_back(
      {"topology", absl::StrCat("topology is missing, and algorithm \"", config.algorithm().name(),
                                "\" needs one; `starling list topology` prints the choice")});
}

std::vector<Misfit> MisfitsOf(const AlgorithmFacts& needs, const Topology& topology,
                              const Experiment& config) {
  const TopologyFacts facts = topology.facts();
  const Mixing& mixing = config.mixing();
  const std::string name = absl::StrCat("\"", config.topology().name(), "\"");
  const std::string algorithm =
      absl::StrCat("algorithm \"", config.algorithm().name(), "\" needs weights ");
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
    refuse("that are doubly stochastic (rows and columns sum to one)",
           " only have columns that do: use algorithm \"sgp\", which takes them");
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
  const std::string needed = "that are equal in all steps";
  if (needs.needs_static && mixing.qsr_alpha() != 0) {
    misfits.push_back(
        {{"mixing.qsr_alpha", absl::StrCat("mixing.qsr_alpha is ", mixing.qsr_alpha(), "; ",
                                           algorithm, needed, ": it must be 0")},
         needed});
  }
  if (needs.needs_static && mixing.every_steps() != 1) {
    misfits.push_back(
        {{"mixing.every_steps", absl::StrCat("mixing.every_steps is ", mixing.every_steps(), "; ",
                                             algorithm, needed, ": it must be 1")},
         needed});
  }
  return misfits;
}

}  // namespace starling
