// Makes runs that are ready to start. A run is a base config in which some fields are set: those of
// an arm, or those that a sweep varies. Its config is resolved and planned, and the plan verified.
#ifndef EXPERIMENTS_LAUNCH_JOBS_H_
#define EXPERIMENTS_LAUNCH_JOBS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "core/config/problem.h"
#include "experiments/launch/built_in_config.h"
#include "experiments/launch/options.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/migration/format_version.h"
#include "experiments/plan/plan.h"
#include "google/protobuf/repeated_field.h"

namespace starling {

// One run that is to be made.
struct Job {
  std::string name;  // the arm's name; empty if there are no arms
  Experiment config;
  int format = kFormatVersion;     // whose defaults hold for what the config leaves open
  TextLocations locations;         // where the values of the config come from
  std::vector<std::string> notes;  // what the user should know, such as fields without effect
  std::vector<std::string> upgrade_notes;  // those that a sweep shows unasked
  std::unique_ptr<Plan> plan;
  std::string verified;  // the report of VerifyPlan on what it has checked
};

// A config as the user gave it, and the runs that it asks for.
struct Jobs {
  Experiment config;
  std::vector<Job> list;  // at least one
};

// Loads the config that `options` name, or `built_in` if they name none, and applies the changes of
// --set. The config is neither resolved nor checked yet, and still contains its arms. A stored
// config, and that of a run that is resumed, keeps the defaults and the recipe of its time.
absl::StatusOr<Job> LoadBase(const ConfigOptions& options, const BuiltInConfig& built_in);

// Returns what is wrong with the arms of an experiment or of a sweep.
std::vector<Problem> CheckArms(const google::protobuf::RepeatedPtrField<Arm>& arms);

// Returns a run whose config is that of `base` without its arms, changed by each of the
// `assignments` ("path=value"). It needs a plan before it can start. An error names the assignment
// that is wrong.
absl::StatusOr<Job> Vary(const Job& base, const std::vector<std::string>& assignments);

// Resolves the config of `job` and makes its plan. Returns INVALID_ARGUMENT with all problems of
// the config, each with the place that it comes from.
absl::Status PlanWithoutVerifying(Job* job);

// Makes the dry runs of a plan, which only a job that will train needs.
absl::Status VerifyJob(Job* job);

// Makes and verifies the plan of a job whose config is resolved. `dataset` is as in MakePlan.
absl::Status PlanJob(Job* job, std::shared_ptr<const Dataset> dataset = nullptr);

// Takes the place of PlanJob (private_data.h). It may leave a plan without a `dataset`, which the
// checks below pass over.
using Planner = std::function<absl::Status(Job* job)>;

// Loads the config as LoadBase does, and makes it ready or, if it has arms, each of them. This
// writes no files. An error means that no run may start. It is a mistake of the user, unless a file
// cannot be read.
absl::StatusOr<Jobs> PlanJobs(const ConfigOptions& options, const BuiltInConfig& built_in,
                              const Planner& planner = nullptr);

// Returns INVALID_ARGUMENT if a job has a target (train.target_loss, target_accuracy or target_mrr)
// and no validation of the run could show that it is reached. The data must be here to tell; jobs
// without them pass.
absl::Status CheckTargets(absl::Span<const Job> jobs);

// Returns INVALID_ARGUMENT if a job's `simulated_time` is incomplete or names no cluster. A cluster
// that does not hold the workers is no reason not to train them.
absl::Status CheckSimulatedTime(const Jobs& jobs);

// Returns OK if this machine has the data of every job and the models can do what the runs will ask
// of them. A plan can be checked without its data, but not trained. Every process of a training
// calls this, so models that would take it longer than a few seconds are not tried.
absl::Status CheckData(const Jobs& jobs);

// Calls TryModel (experiments/training/rehearsal/trial.h) for every job whose model has at most
// `most_parameters`. It skips jobs whose data are not here.
absl::Status TryModels(const Jobs& jobs, int64_t most_parameters = INT64_MAX);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_JOBS_H_
