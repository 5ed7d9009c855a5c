// The plan of a training: a resolved config that was checked as a whole, and everything that its
// workers share.
#ifndef EXPERIMENTS_PLAN_PLAN_H_
#define EXPERIMENTS_PLAN_PLAN_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/config/problem.h"
#include "core/layout.h"
#include "data/dataset.h"
#include "data/graph_parts.h"
#include "data/partition.h"
#include "data/sampler.h"
#include "experiments/plan/batches/batches.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/plan/mixing_plan.h"
#include "experiments/plan/pace/position.h"
#include "experiments/plan/personalization.h"
#include "experiments/plan/pipeline/stages.h"
#include "models/model.h"
#include "optim/algorithm.h"
#include "optim/optimizer.h"

namespace starling {

// Adds the model and the data.
struct Plan : MixingPlan {
  int64_t eval_every_steps = 0;  // 0 if the workers are evaluated at the end only

  // The workers of each replica of the model, by its stages. Without stages each worker is one.
  // `topology`, `assignment` and `batches` are about replicas.
  Replicas replicas;

  // How much room for layers each worker has (PlacedStages). Empty if all have as much.
  std::vector<double> rooms;

  // With stages and simulated time: the backend's profile, which may say how they differ.
  ModelProfile simulated_model;

  // Whether stages share a tensor, and so the algorithm treats them as shards of one model.
  bool keeps_stages_tied = false;

  std::shared_ptr<const Dataset> dataset;
  Assignment assignment;                  // of the training examples to the workers
  std::optional<GraphParts> graph_parts;  // if it divides a graph
  BatchPlan batches;
  Personalization personalization;
  Fingerprints fingerprints;  // of all that is read from files

  // If this run repeats a recorded one with train.sync_seconds: its laps. Workers then follow this
  // record and not the clock.
  Laps recorded_laps;

  Layout layout;                  // of the model, or of its first stage
  int64_t frozen_parameters = 0;  // of the same

  // Which stage of which replica a worker has.
  StagePlace PlaceOf(int worker) const { return places[worker]; }
  std::vector<StagePlace> places;  // by worker

  // Whether workers send each other features of a graph's nodes when they read a batch.
  bool reads_together() const { return assignment.shared && !assignment.part.empty(); }

  // The examples that all workers together read in one step. Where batches are measured in tokens,
  // this is the mean over an epoch.
  double examples_per_step() const {
    if (batches.local_tokens == 0) {
      return static_cast<double>(batches.local_examples * ReplicasOf(config));
    }
    return static_cast<double>(batches.costs.size()) / static_cast<double>(batches.steps_per_epoch);
  }
};

// Makes what the workers share, and checks that it fits together. `config` comes from
// ResolveExperiment. INVALID_ARGUMENT lists the problems, each with the place where `locations`
// says that its value was written. Other errors are those of files that cannot be read.
absl::StatusOr<std::unique_ptr<Plan>> MakePlan(const Experiment& config,
                                               const TextLocations& locations);

// The same with data that the caller has opened. Null stands for those that the config names.
absl::StatusOr<std::unique_ptr<Plan>> MakePlan(const Experiment& config,
                                               const TextLocations& locations,
                                               std::shared_ptr<const Dataset> dataset);

// Returns the error for a model whose passes cannot be batched. `why` can follow the word "but".
absl::Status CannotStack(int workers_per_pass, absl::string_view why,
                         const TextLocations& locations);

// Returns why no validation data are evaluated before the run ends, or "" if some are. The text can
// follow the word "because".
std::string WhyNoValidation(const Plan& plan);

// Returns the length of run that the schedule is made for: train.schedule_steps, or without it the
// planned length.
int64_t ScheduleSteps(const Train& train, int64_t steps_per_epoch);

// What one worker owns.
struct WorkerParts {
  std::unique_ptr<Model> model;

  // The whole model, if `model` has a share of its hidden units (AlgorithmFacts::deals_units).
  // Otherwise null.
  std::unique_ptr<Model> whole;

  // The model that is evaluated and saved.
  Model* evaluated() const { return whole == nullptr ? model.get() : whole.get(); }

  std::unique_ptr<Optimizer> optimizer;
  std::unique_ptr<Algorithm> algorithm;

  // Where parameters and gradients must lie if train.workers_per_pass stacks them. Otherwise empty.
  Buffer x, g;

  std::unique_ptr<Optimizer> local_optimizer;  // null without local_parameters
};

// Makes the parts of the worker that `comm` belongs to. They keep `comm`, and they take simulated
// time if it has a simulation. Without a communicator these are worker 0's parts, on the host and
// in real time. An error begins with the place where `locations` says that the part was configured.
absl::StatusOr<WorkerParts> MakeWorkerParts(const Plan& plan, Communicator* comm = nullptr,
                                            const TextLocations& locations = {});

// Returns the layout of each stage of the first replica. It makes their models, one at a time.
absl::StatusOr<std::vector<Layout>> StageLayoutsOf(const Plan& plan);

// Makes the sampler that tells the workers of a replica which training examples they read in each
// step.
std::unique_ptr<Sampler> MakeSampler(const Plan& plan, int replica);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_PLAN_H_
