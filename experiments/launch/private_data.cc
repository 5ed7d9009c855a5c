#include "experiments/launch/private_data.h"

#include <cstdio>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "cluster/pipeline/placement.h"
#include "comm/backend_facts.h"
#include "core/config/worker_placeholder.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/parts/joined.h"
#include "data/parts/parts.pb.h"
#include "data/parts/record.h"
#include "experiments/launch/launch.h"
#include "experiments/plan/batches/batches.h"
#include "experiments/plan/identity/file_fingerprint.h"
#include "experiments/plan/make_plugin.h"
#include "experiments/plan/pipeline/stages.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {
namespace {

// A site may have to read all its data again. One that is lost is noticed long before.
constexpr absl::Duration kPartsTimeout = absl::Hours(6);

// Gives `job` the part of its plan that follows from the config alone.
absl::Status PlanWithoutData(Job* job) {
  const Train& train = job->config.train();
  job->plan = std::make_unique<Plan>();
  job->plan->steps = train.has_max_steps() ? train.max_steps() : INT64_MAX;
  return PlanExchanges(job->config, job->locations, job->plan.get());
}

absl::Status PlacementNeedsData(const Experiment& config) {
  return absl::InvalidArgumentError(absl::StrCat(
      "with {worker} in the data set a process must know its replica before it opens any data, and "
      "placement \"",
      config.pipeline().placement().name(),
      "\" depends on the model's size; use \"in_order\", \"by_stage\", or \"ravnest\" with "
      "model_gb"));
}

// Returns the part that each worker reads, which is the number of its replica.
absl::StatusOr<std::vector<int>> PartsOfWorkers(const Experiment& config) {
  std::vector<int> parts(config.workers());
  std::iota(parts.begin(), parts.end(), 0);
  if (StagesOf(config) == 1) return parts;
  const PluginRef& named = config.pipeline().placement();
  if (named.name() == "dtfm" || named.name() == "exhaustive") return PlacementNeedsData(config);
  Placement::Context context;
  context.workers = config.workers();
  context.stages = StagesOf(config);
  context.replicas = ReplicasOf(config);
  context.seed = config.seed();
  ASSIGN_OR_RETURN(const auto placement, Registry<Placement>::Global().Create(named, context));
  ASSIGN_OR_RETURN(const std::vector<double> rooms, placement->Rooms());
  if (rooms.empty() && context.workers != context.replicas * context.stages) {
    return absl::InvalidArgumentError("replicas of unequal size need placement \"ravnest\"");
  }
  ASSIGN_OR_RETURN(const Replicas replicas, placement->Place());
  parts.clear();
  for (const StagePlace& place : PlacesOf(replicas)) parts.push_back(place.replica);
  return parts;
}

absl::StatusOr<std::shared_ptr<const JoinedDataset>> JoinOwn(const Experiment& config, int part,
                                                             std::vector<DataPart> parts,
                                                             std::shared_ptr<const Dataset> own) {
  std::vector<std::shared_ptr<const Dataset>> opened(parts.size());
  opened[part] = std::move(own);
  return JoinParts(PartSourceOf(config), std::move(parts), std::move(opened));
}

// Returns the parts by worker: as each process describes its own, and the others as the newest
// record has them.
absl::StatusOr<std::vector<DataPart>> PartsIn(const std::map<int, std::string>& greetings,
                                              const std::vector<int>& part_of, size_t workers) {
  std::map<int, PartsGreeting> told;
  std::vector<DataPart> parts(workers);
  int64_t newest = -1;
  for (const auto& [process, greeting] : greetings) {
    if (!told[process].ParseFromString(greeting)) {
      return absl::DataLossError("a process of another version has joined the run");
    }
    std::vector<DataPart> recorded = PartsInRecord(told[process].record());
    if (recorded.size() != workers || told[process].step() <= newest) continue;
    newest = told[process].step();
    parts = std::move(recorded);
  }
  std::map<int, int> first_of;  // worker, by part
  for (const auto& [worker, greeting] : told) {
    const int part = part_of[worker];
    const auto [first, is_first] = first_of.emplace(part, worker);
    if (!is_first && parts[part].fingerprint() != greeting.own().fingerprint()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "workers ", first->second, " and ", worker, " are stages of replica ", part,
          ", but their data differ; both need the same files, with ", part, " for {worker}"));
    }
    parts[part] = greeting.own();
  }
  for (size_t worker = 0; worker < workers; ++worker) {
    if (parts[worker].examples_size() > 0) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("worker ", worker,
                     " is absent, and no checkpoint describes its data; with {worker} in the data "
                     "set, all workers must take part until the first checkpoint"));
  }
  return parts;
}

void PrintNotes(const std::vector<std::string>& notes) {
  for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
}

}  // namespace

void PrivateData::Recall(const Job& job, Pending* pending) const {
  if (options_.resumed_run.empty()) return;
  const CheckpointDirectory checkpoints(
      job.name.empty() ? options_.resumed_run : absl::StrCat(options_.resumed_run, "/", job.name));
  for (const int64_t step : checkpoints.Steps()) {
    const auto manifest = checkpoints.ReadManifest(step);
    if (!manifest.ok()) continue;
    pending->record = manifest->data_parts;
    pending->step = step;
    return;
  }
}

absl::Status PrivateData::Prepare(Job* job) {
  const Experiment& config = job->config;
  const bool has_peers = BackendFactsOf(config.backend()).needs_launcher && Launch()->size != 1;
  if (!has_peers || !HasWorkerPlaceholder(config.dataset())) return PlanJob(job);
  absl::Status status = OpenOwnPart(job);
  if (!status.ok()) SetLead(true);  // The lead has other data, and so nothing to tell the user.
  return status;
}

absl::Status PrivateData::OpenOwnPart(Job* job) {
  const Experiment& config = job->config;
  const int rank = Launch()->rank;
  if (rank >= config.workers()) {
    return absl::InvalidArgumentError(
        absl::StrCat("this process is worker ", rank, ", but workers is ", config.workers()));
  }
  Pending& pending = pending_[job->name];
  ASSIGN_OR_RETURN(pending.part_of,
                   WithField(job->locations, "pipeline.placement", PartsOfWorkers(config)));
  const int worker = pending.part_of[rank];  // as {worker} counts
  ASSIGN_OR_RETURN(pending.own,
                   WithField(job->locations, "dataset", OpenPart(PartSourceOf(config), worker)));
  const DataPart& own = pending.own.description;
  Recall(*job, &pending);
  std::vector<DataPart> parts = PartsInRecord(pending.record);
  if (parts.size() != static_cast<size_t>(ReplicasOf(config))) parts.clear();
  const bool is_known = !parts.empty() && parts[worker].fingerprint() == own.fingerprint();
  // Such a worker must be turned away before it is let in, or it would end the run of all.
  const bool must_be_known = config.has_min_workers() && !options_.accept_changes;
  if (must_be_known && !parts.empty() && !is_known) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the data of worker ", worker, " have changed since the checkpoint after step ",
        pending.step, "; restore them, or stop all workers and resume with --accept_changes"));
  }
  if (is_known && !options_.accept_changes) {
    parts[worker] = own;
    ASSIGN_OR_RETURN(const auto data, JoinOwn(config, worker, parts, std::move(pending.own.data)));
    pending.own.data = std::shared_ptr<const Dataset>(data, &data->Opened(worker));
    RETURN_IF_ERROR(PlanJob(job, data));
    pending.fingerprints = job->plan->fingerprints;
  } else {
    RETURN_IF_ERROR(PlanWithoutData(job));
    job->plan->fingerprints = FingerprintsOf(config, *pending.own.data, {});
  }
  // Workers compare those fingerprints that both know when they meet.
  Fingerprints& shown = job->plan->fingerprints;
  shown.erase("data");
  shown.erase("partition");
  return absl::OkStatus();
}

absl::Status PrivateData::PlanAnew(const Job& job, std::shared_ptr<const Dataset> data) const {
  Jobs jobs;
  Job& anew = jobs.list.emplace_back();
  anew.name = job.name;
  anew.config = job.config;
  anew.format = job.format;
  anew.locations = job.locations;
  RETURN_IF_ERROR(PlanJob(&anew, std::move(data)));
  RETURN_IF_ERROR(CheckTargets(jobs.list));
  ASSIGN_OR_RETURN(const std::string memory,
                   CheckMemory(anew, options_.memory, Launch()->local_size));
  if (!memory.empty()) anew.notes.push_back(memory);
  RETURN_IF_ERROR(CheckData(jobs));
  PrintNotes(IsLead() ? anew.notes : anew.plan->dataset->spec().notes);
  // The meeting has said who takes part.
  SetFaults(job.plan->config.faults(), anew.plan.get());
  *job.plan = std::move(*anew.plan);
  return absl::OkStatus();
}

std::string PrivateData::GreetingOf(const Job& job) {
  const auto found = pending_.find(job.name);
  if (found == pending_.end()) return "";
  Pending& pending = found->second;
  if (!pending.is_complete) Recall(job, &pending);  // An empty disk may have got a manifest since.
  PartsGreeting greeting;
  *greeting.mutable_own() = pending.own.description;
  if (BackendFactsOf(job.config.backend()).fault_tolerant) greeting.set_record(pending.record);
  greeting.set_step(pending.step);
  return greeting.SerializeAsString();
}

absl::Status PrivateData::Complete(const Job& job, const std::map<int, std::string>& greetings) {
  const auto found = pending_.find(job.name);
  if (found == pending_.end() || found->second.is_complete) return absl::OkStatus();
  Pending& pending = found->second;
  ASSIGN_OR_RETURN(auto parts, PartsIn(greetings, pending.part_of, ReplicasOf(job.config)));
  ASSIGN_OR_RETURN(const auto data, JoinOwn(job.config, pending.part_of[Launch()->rank],
                                            std::move(parts), std::move(pending.own.data)));
  if (job.plan->dataset != nullptr && RecordOfParts(*job.plan->dataset) == RecordOfParts(*data)) {
    job.plan->fingerprints = std::move(pending.fingerprints);
  } else {
    RETURN_IF_ERROR(WithoutExamples(PlanAnew(job, data)));
  }
  for (int worker = 0; worker < job.config.workers(); ++worker) {
    if (job.plan->PlaceOf(worker).replica != pending.part_of[worker]) {
      return PlacementNeedsData(job.config);
    }
  }
  pending.is_complete = true;
  pending.record = RecordOfParts(*data);
  pending.step = INT64_MAX;  // It holds for whoever joins later.
  return absl::OkStatus();
}

absl::Status PrivateData::Complete(const Job& job, ProcessGroup* group) {
  if (pending_.count(job.name) == 0) return absl::OkStatus();
  if (group == nullptr || group->worker() != Launch()->rank) {
    return absl::FailedPreconditionError(
        absl::StrCat("{worker} in the data set needs a backend in which the launcher's process ",
                     Launch()->rank, " is worker ", Launch()->rank));
  }
  ASSIGN_OR_RETURN(const auto told, group->AllGather(GreetingOf(job), kPartsTimeout));
  std::map<int, std::string> greetings;
  for (size_t i = 0; i < told.size(); ++i) greetings[group->workers()[i]] = told[i];
  RETURN_IF_ERROR(Complete(job, greetings));
  // No timeout of the training may run while a site still plans.
  return group->AllGather("ready", kPartsTimeout).status();
}

Fingerprints PrivateData::Shown(const Job& job) const {
  Fingerprints shown = job.plan->fingerprints;
  const auto found = pending_.find(job.name);
  if (found == pending_.end()) return shown;
  const Pending& pending = found->second;
  const auto show = [&shown](size_t of, const DataPart& part) {
    shown[absl::StrCat("the data of worker ", of)] = FingerprintText(part.fingerprint());
  };
  if (pending.is_complete || !options_.accept_changes) {
    const std::vector<DataPart> parts = PartsInRecord(pending.record);
    for (size_t other = 0; other < parts.size(); ++other) show(other, parts[other]);
  }
  show(pending.part_of[Launch()->rank], pending.own.description);
  return shown;
}

absl::Status PlanWithoutPrivateData(Job* job) {
  return HasWorkerPlaceholder(job->config.dataset()) ? PlanWithoutData(job) : PlanJob(job);
}

Planner PlanWithDataOf(int worker) {
  return [worker](Job* job) -> absl::Status {
    const Experiment& config = job->config;
    if (!HasWorkerPlaceholder(config.dataset()) || worker < 0 || worker >= ReplicasOf(config)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--worker=", worker, " needs {worker} in the data set's config, and must be ",
          "from 0 to ", ReplicasOf(config) - 1));
    }
    ASSIGN_OR_RETURN(const auto data, WithField(job->locations, "dataset",
                                                OnePartForAll(PartSourceOf(config), worker)));
    RETURN_IF_ERROR(PlanJob(job, data));
    absl::StrAppend(&job->verified, "  the data of worker ", worker,
                    " stood for those of all; whether they fit is seen at the start\n");
    return absl::OkStatus();
  };
}

}  // namespace starling
