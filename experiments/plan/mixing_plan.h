// The part of a plan that needs no model and no data: who exchanges what with whom, in which steps,
// and at which learning rate. It is all that engines (optim/engine.h) are made of.
#ifndef EXPERIMENTS_PLAN_MIXING_PLAN_H_
#define EXPERIMENTS_PLAN_MIXING_PLAN_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "comm/compressor.h"
#include "core/buffer.h"
#include "core/config/problem.h"
#include "core/layout.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/faults/faults.h"
#include "experiments/plan/mixing_steps.h"
#include "optim/algorithm.h"
#include "optim/condition_options.h"
#include "optim/engine.h"
#include "optim/schedule.h"
#include "optim/worker.h"
#include "topology/topology.h"

namespace starling {

// All workers of this process read one plan, at the same time.
struct MixingPlan {
  // From PlanExchanges.
  Experiment config;               // resolved, so every field has its value
  DType dtype = DType::kF32;       // of parameters and gradients
  std::optional<DType> precision;  // of exchanged values; absent if they are exchanged as dtype
  AlgorithmFacts facts;
  std::unique_ptr<Topology> topology;            // null if the algorithm takes none
  std::unique_ptr<const Compressor> compressor;  // null if messages carry whole vectors
  PluginRef compressor_config;                   // the config's, unless AdaptToSgd has changed it

  // From PlanSteps.
  int64_t steps = 0;      // of the whole run
  std::vector<Era> eras;  // who takes part when
  std::unique_ptr<Schedule> schedule;
  int64_t warmup_steps = 0;  // before the learning rate is at its largest
  MixingSteps mixing_steps;

  // False if pipeline replicas are cut in different ways. Each tensor is a bucket then, and workers
  // mix it with those who have it, too.
  bool same_layout = true;

  // By which factor the workers' disagreement changes per mixing (optim/disagreement.h), once
  // VerifyMixing has measured it. Absent if it could not be measured.
  std::optional<double> disagreement_growth;

  std::vector<std::string> notes;  // what the user should know before the run starts

  std::vector<ParamGroup> param_groups;  // from PlanExchanges
  ConditionOptions conditions;           // the same

  // Whoever knows the data and the model fills these in: Worker::examples, and the error with which
  // Worker::gradient_at is refused.
  std::vector<int64_t> examples;
  absl::Status second_gradient;
};

// Gives a plan from PlanExchanges the compressor that its algorithm wants if the inner optimizer is
// SGD. Messages keep their format, so the config stays as it is, and other workers need not follow.
absl::Status AdaptToSgd(MixingPlan* plan);

// The two halves of planning, which are apart because a run's length may follow from its data.
// `config` has all defaults filled in, `length` is what the schedule is made for, and `lr` is the
// optimizer's. INVALID_ARGUMENT gives the place where `locations` says that a value was written.
absl::Status PlanExchanges(const Experiment& config, const TextLocations& locations,
                           MixingPlan* plan);
absl::Status PlanSteps(int64_t steps, const Schedule::Context& length, double lr,
                       const TextLocations& locations, MixingPlan* plan);

// Replaces the faults of a plan, which says anew who takes part when.
void SetFaults(const Faults& faults, MixingPlan* plan);

// Returns the type in which values are exchanged, or nothing if it is that of the parameters.
std::optional<DType> PrecisionOf(const Mixing& mixing);

// Returns the switches of mixing as algorithms take them. `compressor` is what mixing.compressor
// names, or null. It is not owned.
MixingOptions MixingOptionsOf(const Mixing& mixing, const Compressor* compressor);

// Returns how the engine clips the mean gradient. A pipeline's stages are left to the caller.
MeanClipping MeanClippingOf(const Train& train);

// Returns what an algorithm is told about the worker that `comm` belongs to. If the model is cut
// into stages, `comm` connects the workers with the same stage. The caller still has to set its
// layout.
Worker WorkerOf(const MixingPlan& plan, Communicator* comm);

// Returns the parts of that worker's engine, with a new algorithm and a new optimizer.
absl::StatusOr<Engine::Parts> EnginePartsOf(const MixingPlan& plan, Communicator* comm,
                                            const Layout* layout);

// Returns what an algorithm is told about `step` of a run that ends after `steps`. `lr` is the
// learning rate of the worker's optimizer, before the schedule scales it.
StepInfo StepInfoOf(const MixingPlan& plan, int64_t step, int64_t steps, double lr);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIXING_PLAN_H_
