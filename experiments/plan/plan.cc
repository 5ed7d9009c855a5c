#include "experiments/plan/plan.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/cluster.h"
#include "comm/backend_facts.h"
#include "comm/simulation.h"
#include "core/clock.h"
#include "core/state.h"
#include "core/status.h"
#include "data/class_coverage.h"
#include "data/first_examples.h"
#include "data/flip_labels.h"
#include "data/graph.h"
#include "data/partition.h"
#include "data/parts/joined.h"
#include "data/token_sampler.h"
#include "experiments/plan/bucket_size.h"
#include "experiments/plan/compatibility/compatibility.h"
#include "experiments/plan/evaluation_traffic.h"
#include "experiments/plan/faults/conditions.h"
#include "experiments/plan/inner_optimizer.h"
#include "experiments/plan/make_plugin.h"
#include "experiments/plan/pipeline/placing.h"
#include "experiments/plan/shared_norms.h"
#include "experiments/plan/simulated_parts.h"
#include "experiments/plan/stacks/stacked_model.h"
#include "experiments/plan/timed_model.h"
#include "models/fixed_state.h"
#include "models/starting_weights.h"
#include "optim/bucket_messages.h"

namespace starling {
namespace {

// How many steps `train` asks for.
int64_t StepsOf(const Train& train, int64_t steps_per_epoch) {
  const int64_t steps = train.has_max_steps() ? train.max_steps() : INT64_MAX;
  if (!train.has_epochs()) return steps;
  // A part of a step counts as one, but not the rounding error of 1.1 * 10.
  const double by_epochs =
      std::ceil(train.epochs() * static_cast<double>(steps_per_epoch) * (1 - 1e-12));
  // Compared as doubles: infinitely many epochs are legal, and no integer holds them.
  return by_epochs < static_cast<double>(steps) ? static_cast<int64_t>(by_epochs) : steps;
}

// Returns an error for the conflicts among what is known of the run so far.
absl::Status RefuseConflicts(const RunSetup& setup, const TextLocations& locations) {
  std::vector<Problem> problems;
  CheckCompatibility(setup, &problems);
  return ProblemsStatus(problems, locations);
}

// Refuses train.workers_per_pass for a model that knows it cannot, and suggests it where it pays.
absl::Status CheckStacking(const RunSetup& setup, const ModelTraits& traits,
                           const TextLocations& locations, Plan* plan) {
  constexpr int kFewWorkers = 16, kGoodStack = 32;
  const Experiment& config = plan->config;
  if (setup.time_only) return absl::OkStatus();
  if (const int count = config.train().workers_per_pass(); count > 1) {
    if (traits.why_not_stacked.empty()) return absl::OkStatus();
    return CannotStack(count, traits.why_not_stacked, locations);
  }
  FeatureSet features(setup);
  features.Add(Feature::kStackedPasses);
  if (!config.train().has_workers_per_pass() && config.workers() >= kFewWorkers &&
      traits.why_not_stacked.empty() && traits.has_small_operators && AreCompatible(features) &&
      !features.Has(Feature::kSyncSeconds)) {
    plan->notes.push_back(absl::StrCat(
        "this model's operators are small, so it probably trains much faster if workers compute "
        "their passes as one batch: set train.workers_per_pass=",
        std::min(kGoodStack, config.workers()), ", which changes results only by rounding"));
  }
  return absl::OkStatus();
}

// Lets the workers see what the partition gives them of a graph, if it divides one.
absl::Status DivideGraph(Plan* plan, const TextLocations& locations) {
  const Assignment& assignment = plan->assignment;
  if (assignment.part.empty()) return absl::OkStatus();
  const std::shared_ptr<const Dataset> whole = plan->dataset;
  const GraphData& graph = *whole->graph();
  plan->graph_parts = CountParts(graph, assignment, ReplicasOf(plan->config),
                                 whole->labels(Split::kTrain), whole->spec().classes);
  if (!assignment.shared) {
    // The plan keeps the whole data set, too, so that later plans find it in memory.
    using Both = std::pair<std::shared_ptr<const Dataset>, std::shared_ptr<const Dataset>>;
    const auto both = std::make_shared<Both>(whole, graph.Within(assignment.part));
    plan->dataset = std::shared_ptr<const Dataset>(both, both->second.get());
    return absl::OkStatus();
  }
  const std::string partition =
      absl::StrCat("partition \"", plan->config.partition().name(), "\" with whole_graph: true");
  if (whole->spec().hops == 0) {
    return ProblemsStatus(
        {{"partition", absl::StrCat(partition,
                                    " sends the features of neighbours, but there are none without "
                                    "dataset.config.fanout; use partition \"iid\"")}},
        locations);
  }
  return absl::OkStatus();
}

Model::Context ModelContextOf(const Plan& plan, Communicator* comm) {
  const Train& train = plan.config.train();
  Model::Context context;
  context.data = &plan.dataset->spec();
  context.dtype = plan.dtype;
  context.bucket_bytes = BucketBytes(train, plan.layout, plan.dtype);
  if (!plan.same_layout) context.bucket_bytes = 1;
  context.place = comm == nullptr ? Place::kHost : comm->place();
  StagePlace place;
  place.stages = StagesOf(plan.config);  // as long as nobody has a stage yet
  if (!plan.places.empty()) {
    place = plan.PlaceOf(comm == nullptr ? plan.replicas[0][0] : comm->rank());
    for (const int worker : plan.replicas[place.replica]) {
      if (!plan.rooms.empty()) context.rooms.push_back(plan.rooms[worker]);
    }
  }
  context.worker = place.replica;
  context.workers = ReplicasOf(plan.config);
  context.stage = place.stage;
  context.stages = place.stages;
  context.seed = plan.config.seed();
  context.clock = comm == nullptr ? &WallClock() : &comm->clock();
  if (train.autocast() == Train::BF16) context.autocast = DType::kBF16;
  if (train.autocast() == Train::F16) context.autocast = DType::kF16;
  context.deterministic = train.deterministic();
  context.tf32 = train.tf32();
  context.micro_batches = train.micro_batches();
  context.pass_examples = plan.batches.local_examples / train.micro_batches();
  context.read_examples = FirstExamplesOf(ExamplesAt(place.replica, *plan.dataset));
  context.init_from = train.init_from();
  context.initializes_once = true;
  if (comm != nullptr) context.threads = std::max(1, train.threads_per_worker());
  return context;
}

// For algorithms that solve for layers: refuses models that have none.
absl::Status CheckHasLayers(const Experiment& config, Model* model,
                            const TextLocations& locations) {
  // A model that has layers asks for examples, and returns this error in place of a layer.
  const auto none = []() -> absl::StatusOr<const Batch*> { return absl::CancelledError(); };
  if (!absl::IsUnimplemented(model->Layer(0, none).status())) return absl::OkStatus();
  return ProblemsStatus(
      {{"model", absl::StrCat("model: algorithm \"", config.algorithm().name(),
                              "\" needs a model that can be trained layer by layer, such as "
                              "\"ssfn\"; \"",
                              config.model().name(), "\" cannot")}},
      locations);
}

// Every tensor is a layer, and each step solves for one.
void EndAfterTheLastLayer(Plan* plan) {
  const auto layers = static_cast<int64_t>(plan->layout.tensors.size());
  if (plan->steps < layers) {
    plan->notes.push_back(absl::StrCat(
        "the run ends after ", plan->steps, " of ", layers,
        " layers, because train.epochs or train.max_steps says so: each layer takes a step, which "
        "is a pass over the training data"));
  }
  plan->steps = std::min(plan->steps, layers);
}

// Returns the model as it is without stages.
absl::StatusOr<std::unique_ptr<Model>> MakeWholeModel(const Plan& plan,
                                                      const TextLocations& locations) {
  Model::Context context = ModelContextOf(plan, nullptr);
  context.stages = 1;
  context.stage = 0;
  context.rooms.clear();
  return MakePlugin<Model>(plan.config.model(), context, locations);
}

// Returns an error for state that workers average before they evaluate.
class StatisticsFinder final : public StateVisitor {
 public:
  absl::Status Visit(absl::string_view name, Buffer state) override {
    const bool real = state.type == DType::kF32 || state.type == DType::kF64;
    return real && !absl::StartsWith(name, kFixedState) ? absl::AlreadyExistsError(name)
                                                        : absl::OkStatus();
  }
  absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }
};

// Returns whether all examples have the same size.
bool AreAlike(const DataSpec& data) {
  return std::none_of(data.fields.begin(), data.fields.end(), [](const FieldSpec& field) {
    return std::count(field.shape.begin(), field.shape.end(), -1) > 0;
  });
}

// Returns a tensor that several stages share. The plan has the layout of the first stage, and a
// user's module may tie later ones, of which one is then not the last.
absl::StatusOr<std::optional<TensorInfo>> FindTiedTensor(const Plan& plan,
                                                         const TextLocations& locations) {
  const Experiment& config = plan.config;
  const bool is_users = config.model().name() == "python" || config.model().name() == "torchscript";
  Model::Context context = ModelContextOf(plan, nullptr);
  Layout layout = plan.layout;
  for (;;) {
    for (const TensorInfo& tensor : layout.tensors) {
      if (!tensor.stages.empty()) return tensor;
    }
    if (!is_users || !config.pipeline().keep_tied() || ++context.stage + 1 >= context.stages) {
      return std::nullopt;
    }
    ASSIGN_OR_RETURN(const auto stage, MakePlugin<Model>(config.model(), context, locations));
    layout = stage->layout();
  }
}

// Without pipeline.keep_tied: warns of an algorithm whose update of a tied tensor may depend on the
// rest of a stage.
void AddNoteOnTiedWeights(const TensorInfo& tied, Plan* plan) {
  const double share = plan->facts.exchange.vectors;
  const bool in_fragments = share > 0 && share < 1;
  if (plan->facts.TakesShards() && !plan->facts.takes_norms && !in_fragments) return;
  plan->notes.push_back(absl::StrCat(
      "stages ", tied.stages.front(), " and ", tied.stages.back(), " share the tensor \"",
      tied.name, "\", and their copies can drift apart, because algorithm \"",
      plan->config.algorithm().name(), "\" ",
      in_fragments ? "cuts each stage into its own fragments" : "looks at each stage as a whole",
      "; give each stage a tensor of its own (for \"gpt2\": model.config.tied: false)"));
}

// Says which worker has which stage.
absl::Status ShareStages(RunSetup setup, const TextLocations& locations, Plan* plan) {
  const Experiment& config = plan->config;
  if (StagesOf(config) == 1) {
    plan->replicas = InOrder(config.workers(), /*stages=*/1);
    plan->places = PlacesOf(plan->replicas);
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(PlacedStages placed, WithField(locations, "pipeline.placement",
                                                  PlaceStages(config, plan->layout, plan->dtype,
                                                              plan->batches.local_examples)));
  plan->replicas = std::move(placed.replicas);
  plan->rooms = std::move(placed.rooms);
  plan->simulated_model = std::move(placed.simulated);
  plan->places = PlacesOf(plan->replicas);
  plan->same_layout = plan->rooms.empty() || plan->replicas.size() == 1;
  ASSIGN_OR_RETURN(const std::optional<TensorInfo> tied, FindTiedTensor(*plan, locations));
  setup.tied = tied ? &*tied : nullptr;
  plan->keeps_stages_tied = tied && config.pipeline().keep_tied();
  // A simulation of time alone cannot cut even a single replica unequally.
  setup.unequal_replicas = setup.time_only ? !plan->rooms.empty() : !plan->same_layout;
  if (!plan->same_layout) {
    ASSIGN_OR_RETURN(const auto whole, MakeWholeModel(*plan, locations));
    StatisticsFinder finder;
    setup.batch_norm = !whole->VisitState(&finder).ok();
  }
  RETURN_IF_ERROR(RefuseConflicts(setup, locations));
  if (tied && !plan->keeps_stages_tied) AddNoteOnTiedWeights(*tied, plan);
  if (plan->rooms.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const WorkerParts parts, MakeWorkerParts(*plan, nullptr, locations));
  plan->layout = parts.model->layout();
  return absl::OkStatus();
}

// Finds out whether the weights that the run begins with fit its model. `model` is that of a
// worker.
absl::Status TryStartingWeights(Model* model, const TextLocations& locations, Plan* plan) {
  const Experiment& config = plan->config;
  std::unique_ptr<Model> whole;
  if (StagesOf(config) > 1) {
    ASSIGN_OR_RETURN(whole, MakeWholeModel(*plan, locations));
    model = whole.get();
  }
  const Arena x(model->layout().size, plan->dtype);
  ASSIGN_OR_RETURN(const auto notes,
                   WithField(locations, "train.init_from",
                             LoadStartingWeights(config.train().init_from(), model, x.buffer())));
  plan->notes.insert(plan->notes.end(), notes.begin(), notes.end());
  return absl::OkStatus();
}

// Checks the parameter groups against the whole model and the optimizer, and notes what they hold.
absl::Status TryParamGroups(Optimizer* optimizer, const TextLocations& locations, Plan* plan) {
  if (plan->param_groups.empty()) return absl::OkStatus();
  std::unique_ptr<Model> whole;
  if (StagesOf(plan->config) > 1) {
    ASSIGN_OR_RETURN(whole, MakeWholeModel(*plan, locations));
  }
  const Layout& layout = whole == nullptr ? plan->layout : whole->layout();
  absl::Status status =
      WithContext(optimizer->SetGroups(plan->param_groups),
                  absl::StrCat("optimizer \"", plan->config.optimizer().name(), "\""));
  std::string field = "optimizer";
  for (size_t i = 0; status.ok() && i < plan->param_groups.size(); ++i) {
    status = CheckGroupsMatch(absl::MakeConstSpan(plan->param_groups).first(i + 1), layout);
    field = absl::StrCat("param_group[", i, "]");
  }
  if (!status.ok()) return ProblemsStatus({{field, std::string(status.message())}}, locations);
  for (std::string& note : DescribeGroups(plan->param_groups, layout)) {
    plan->notes.push_back(std::move(note));
  }
  return absl::OkStatus();
}

// Workers that share all examples count alike.
std::vector<int64_t> ExamplesByWorker(const Plan& plan) {
  const int workers = ReplicasOf(plan.config);
  const int64_t share = std::max<int64_t>(1, plan.dataset->size(Split::kTrain) / workers);
  std::vector<int64_t> examples(workers, share);
  for (size_t worker = 0; worker < plan.assignment.owned.size(); ++worker) {
    examples[worker] = static_cast<int64_t>(plan.assignment.owned[worker].size());
  }
  return examples;
}

absl::Status CheckSecondGradient(const Plan& plan) {
  const Train& train = plan.config.train();
  const char* const obstacle = StagesOf(plan.config) > 1        ? "pipeline.stages"
                               : train.workers_per_pass() > 1   ? "train.workers_per_pass"
                               : train.autocast() == Train::F16 ? "train.autocast F16"
                               : plan.reads_together()          ? "partition.config.whole_graph"
                                                                : nullptr;
  if (obstacle == nullptr) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("a worker computes a second gradient on its own, and with ", obstacle,
                   " its passes depend on other workers; leave that out"));
}

// Any worker must be able to compute the whole model's gradient on any training example.
absl::Status CheckGradientNorm(const Plan& plan, const TextLocations& locations) {
  if (!plan.config.train().has_gradient_norm_examples()) return absl::OkStatus();
  const std::pair<bool, absl::string_view> obstacles[] = {
      {!plan.second_gradient.ok(), plan.second_gradient.message()},
      {plan.facts.solves_layers || plan.facts.deals_units,
       "this algorithm's workers compute no gradient of the whole model"},
      {plan.dataset->spec().is_stream || plan.dataset->graph() != nullptr ||
           AsJoined(*plan.dataset) != nullptr,
       "it takes neither a stream, nor a graph, nor private data"},
      {!plan.personalization.local.empty(), "local parameters have no average"}};
  for (const auto& [applies, cause] : obstacles) {
    if (!applies) continue;
    const std::string field = "train.gradient_norm_examples";
    return ProblemsStatus({{field, absl::StrCat(field, ": ", cause)}}, locations);
  }
  return absl::OkStatus();
}

// Notes how much memory compressed mixing takes (optim/known_copies.h), if that is much.
void AddNoteOnCopies(Plan* plan) {
  if (plan->compressor == nullptr || plan->topology == nullptr) return;
  if (plan->config.mixing().memory() == 0) return;
  const double copies =
      2 * static_cast<double>(plan->topology->facts().period) * plan->facts.exchange.vectors;
  const double gb = copies * static_cast<double>(plan->layout.size * SizeOf(plan->dtype)) / 1e9;
  if (gb < 1) return;
  plan->notes.push_back(absl::StrFormat(
      "with mixing.compressor every worker keeps %.0f vectors of the model's size, which take "
      "%.1f GB: two for each round of the topology's period",
      copies, gb));
}

// Our own matrix product has the CPU's bits, and so uses neither tensor cores nor fused operations.
void AddNoteOnMuon(Plan* plan) {
  constexpr int64_t kLargeSide = 512;
  const Experiment& config = plan->config;
  if (config.optimizer().name() != "muon" || !config.train().deterministic()) return;
  const auto is_large = [](const TensorInfo& tensor) {
    return tensor.shape.size() > 1 && tensor.shape[0] >= kLargeSide &&
           tensor.count >= kLargeSide * tensor.shape[0];
  };
  if (BackendFactsOf(config.backend()).on_gpu &&
      std::any_of(plan->layout.tensors.begin(), plan->layout.tensors.end(), is_large)) {
    plan->notes.emplace_back(
        "train.deterministic is true, which is the slower choice for Muon on matrices this large; "
        "with --set=train.deterministic=false it multiplies them with cuBLAS");
  }
}

}  // namespace

int64_t ScheduleSteps(const Train& train, int64_t steps_per_epoch) {
  return train.has_schedule_steps() ? train.schedule_steps() : StepsOf(train, steps_per_epoch);
}

absl::StatusOr<std::unique_ptr<Plan>> MakePlan(const Experiment& config,
                                               const TextLocations& locations) {
  return MakePlan(config, locations, /*dataset=*/nullptr);
}

absl::StatusOr<std::unique_ptr<Plan>> MakePlan(const Experiment& config,
                                               const TextLocations& locations,
                                               std::shared_ptr<const Dataset> dataset) {
  auto plan = std::make_unique<Plan>();
  RETURN_IF_ERROR(PlanExchanges(config, locations, plan.get()));
  if (UsesSgd(config)) RETURN_IF_ERROR(AdaptToSgd(plan.get()));
  const Train& train = config.train();
  const int replicas = ReplicasOf(config);
  plan->dataset = std::move(dataset);
  if (plan->dataset == nullptr) {
    ASSIGN_OR_RETURN(plan->dataset, WithField(locations, "dataset", SharedDataset(config)));
  }
  ASSIGN_OR_RETURN(plan->assignment,
                   WithField(locations, Partition::kKind, AssignExamples(config, *plan->dataset)));
  for (const std::string& note : plan->dataset->spec().notes) plan->notes.push_back(note);
  for (std::string& note : NotesOnClasses(*plan->dataset)) plan->notes.push_back(std::move(note));
  if (const GraphData* graph = plan->dataset->graph()) {
    for (std::string& note : graph->reading_notes()) plan->notes.push_back(std::move(note));
  }
  RunSetup setup(config, plan->facts);
  setup.whole_graph = plan->reads_together();
  RETURN_IF_ERROR(RefuseConflicts(setup, locations));
  RETURN_IF_ERROR(DivideGraph(plan.get(), locations));
  if (FlipsLabels(config) && !LabelFieldOf(plan->dataset->spec())) {
    return ProblemsStatus({{"conditions.attack",
                            "conditions.attack is LABEL_FLIP, but the dataset has no classes; "
                            "choose an attack on the messages"}},
                          locations);
  }
  plan->examples = ExamplesByWorker(*plan);
  plan->second_gradient = CheckSecondGradient(*plan);
  if (plan->facts.solves_layers) {
    if (plan->dataset->spec().is_stream && AsJoined(*plan->dataset) != nullptr) {
      return ProblemsStatus({{"dataset",
                              "dataset: to solve for layers, a worker's own examples must be no "
                              "stream; write list() around it"}},
                            locations);
    }
    if (plan->dataset->size(Split::kTrain) == DataSpec::kEndless) {
      return ProblemsStatus({{"train",
                              "train: each layer takes a pass over the stream of training "
                              "examples, so train.epochs must be given"}},
                            locations);
    }
    plan->batches = WholeEpochs(*plan->dataset, replicas);
  } else {
    ASSIGN_OR_RETURN(plan->batches,
                     PlanBatches(config, *plan->dataset, plan->assignment, locations));
  }
  const int64_t steps_per_epoch = plan->batches.steps_per_epoch;

  // One worker's parts are made here already, so that a user hears of what is wrong with them
  // before anything runs.
  ASSIGN_OR_RETURN(const WorkerParts parts, MakeWorkerParts(*plan, nullptr, locations));
  plan->layout = InBuckets(train, parts.model->layout(), plan->dtype);
  const ModelTraits traits = parts.model->traits();
  plan->frozen_parameters = traits.frozen_parameters;
  plan->notes.insert(plan->notes.end(), traits.notes.begin(), traits.notes.end());
  setup.uneven_examples = plan->batches.local_tokens > 0 || !AreAlike(plan->dataset->spec());
  setup.uneven_targets = plan->dataset->spec().uneven_targets || traits.uneven_targets;
  setup.host_only_model = parts.model->host_only();
  setup.host_only_optimizer = parts.optimizer->host_only();
  setup.plain_optimizer = parts.optimizer->is_plain();
  RETURN_IF_ERROR(RefuseConflicts(setup, locations));
  RETURN_IF_ERROR(ShareStages(setup, locations, plan.get()));
  RETURN_IF_ERROR(CheckStacking(setup, traits, locations, plan.get()));
  plan->steps = StepsOf(train, steps_per_epoch);
  if (plan->facts.solves_layers) {
    RETURN_IF_ERROR(CheckHasLayers(config, parts.model.get(), locations));
    EndAfterTheLastLayer(plan.get());
  }
  RETURN_IF_ERROR(PlanSteps(plan->steps, {ScheduleSteps(train, steps_per_epoch), steps_per_epoch},
                            parts.optimizer->lr(), locations, plan.get()));
  plan->eval_every_steps = train.has_eval_every_steps()                  ? train.eval_every_steps()
                           : plan->dataset->size(Split::kValidation) > 0 ? steps_per_epoch
                                                                         : 0;
  if (train.has_init_from()) {
    RETURN_IF_ERROR(TryStartingWeights(parts.evaluated(), locations, plan.get()));
  }
  RETURN_IF_ERROR(TryParamGroups(parts.optimizer.get(), locations, plan.get()));
  ASSIGN_OR_RETURN(plan->personalization,
                   PlanPersonalization(config, plan->layout, *plan->dataset, plan->assignment,
                                       locations, &plan->notes));
  RETURN_IF_ERROR(CheckGradientNorm(*plan, locations));
  if (!plan->personalization.local.empty()) {
    SharedNorms norms(plan->personalization.local);
    RETURN_IF_ERROR(parts.evaluated()->VisitState(&norms));
    norms.AddNote(&plan->notes);
  }
  if (std::string note = parts.optimizer->Note(plan->layout); !note.empty()) {
    plan->notes.push_back(std::move(note));
  }
  if (plan->compressor != nullptr) {
    const absl::Status fits = CheckTensors(*plan->compressor, plan->layout, plan->dtype);
    if (!fits.ok()) return WithField<std::unique_ptr<Plan>>(locations, "mixing.compressor", fits);
  }
  AddNoteOnCopies(plan.get());
  AddNoteOnMuon(plan.get());
  if (plan->facts.warning) {
    std::string note = plan->facts.warning(plan->layout, replicas);
    if (!note.empty()) plan->notes.push_back(std::move(note));
  }
  if (std::string note = NoteOnEvaluationTraffic(*plan, plan->layout, plan->eval_every_steps);
      !note.empty()) {
    plan->notes.push_back(std::move(note));
  }
  if (plan->facts.all_reduce_steps >= plan->steps) {
    plan->notes.push_back(
        absl::StrCat("there are no local steps: the first ", plan->facts.all_reduce_steps,
                     " steps are all-reduce (start_step), and the run has ", plan->steps));
  } else if (replicas > 1 && !plan->facts.equals_mean_gradient &&
             plan->facts.all_reduce_steps == 0 && !config.mixing().at_interval_start() &&
             config.mixing().every_steps() > plan->steps) {
    plan->notes.push_back(absl::StrCat("the workers never mix: mixing.every_steps is ",
                                       config.mixing().every_steps(), ", and the run has ",
                                       plan->steps, " steps"));
  } else if (const double mixings = plan->steps / plan->mixing_steps.mean_interval();
             replicas > 1 && mixings * plan->facts.exchange.vectors < 1) {
    plan->notes.push_back(absl::StrCat("some parameters are never averaged: each mixing takes ",
                                       plan->facts.exchange.vectors,
                                       " of the model, and the run has ", std::floor(mixings)));
  }
  if (train.has_sync_seconds() && !plan->assignment.shared && plan->assignment.part.empty()) {
    plan->notes.push_back(absl::StrCat(
        "with train.sync_seconds fast workers make more steps, and partition \"",
        config.partition().name(),
        "\" gives workers different data: the result leans towards the data of the fast ones; "
        "partition \"iid\" avoids that"));
  }
  plan->fingerprints = FingerprintsOf(config, *plan->dataset, plan->assignment);
  return plan;
}

absl::Status CannotStack(int workers_per_pass, absl::string_view why,
                         const TextLocations& locations) {
  return ProblemsStatus({CannotBatch(workers_per_pass, why)}, locations);
}

std::string WhyNoValidation(const Plan& plan) {
  if (plan.dataset->size(Split::kValidation) == 0) return "the data set has no validation examples";
  if (plan.eval_every_steps > 0 && plan.eval_every_steps < plan.steps) return "";
  return absl::StrCat("a run of ", plan.steps,
                      " steps ends before the first validation (train.eval_every_steps)");
}

absl::StatusOr<WorkerParts> MakeWorkerParts(const Plan& plan, Communicator* comm,
                                            const TextLocations& locations) {
  const Experiment& config = plan.config;
  Simulation* simulation = comm == nullptr ? nullptr : comm->simulation();
  WorkerParts parts;
  TimedPasses passes;
  if (simulation != nullptr && simulation->time_only()) {
    const Layout* whole = simulation->layout();
    if (whole == nullptr) whole = &plan.layout;
    // Without stages thousands of workers share the layout, which outlives them.
    std::shared_ptr<const Layout> layout(std::shared_ptr<void>(), whole);
    if (StagesOf(config) > 1) {
      layout = std::make_shared<const Layout>(
          StageLayout(plan.simulated_model, plan.layout, plan.PlaceOf(comm->rank()).stage,
                      StagesOf(config), plan.dtype, plan.batches.local_examples));
    }
    parts.model = MakeSizesOnlyModel(std::move(layout), plan.dtype);
  } else {
    Model::Context context = ModelContextOf(plan, comm);
    if (plan.facts.deals_units && context.workers > 1) {
      ASSIGN_OR_RETURN(parts.whole, MakePlugin<Model>(config.model(), context, locations));
      context.shares = context.workers;
    }
    ASSIGN_OR_RETURN(parts.model, MakePlugin<Model>(config.model(), context, locations));
    if (const int count = config.train().workers_per_pass(); count > 1 && comm != nullptr) {
      ASSIGN_OR_RETURN(auto stacked,
                       StackedModel::Create(std::move(parts.model), count, plan.dtype, comm));
      parts.x = stacked->x();
      parts.g = stacked->g();
      passes.stacked = stacked.get();
      parts.model = std::move(stacked);
    }
  }
  ASSIGN_OR_RETURN(parts.optimizer, MakePlugin<Optimizer>(config.optimizer(), {}, locations));
  ASSIGN_OR_RETURN(parts.algorithm, MakePlugin<Algorithm>(config.algorithm(), {}, locations));
  DescribeInnerOptimizer(UsesSgd(config), parts.algorithm.get());
  if (config.local_parameters_size() > 0) {
    ASSIGN_OR_RETURN(parts.local_optimizer,
                     MakePlugin<Optimizer>(config.optimizer(), {}, locations));
  }
  if (simulation == nullptr) return parts;
  if (parts.local_optimizer != nullptr) {
    parts.local_optimizer = MakeTimedOptimizer(std::move(parts.local_optimizer), comm);
  }
  // The simulation is told of the whole model, even if this worker has one stage of it.
  const int stages = StagesOf(config);
  Layout whole = stages == 1 ? parts.evaluated()->layout() : plan.layout;
  if (stages > 1 && simulation->layout() != nullptr) {
    whole = *simulation->layout();
  } else if (stages > 1) {
    whole.size = plan.layout.whole_size;
    whole.buckets = {{0, whole.size}};  // Nobody knows those of all stages.
  }
  simulation->SetModel(whole, plan.dtype);
  double share =
      stages == 1 || !plan.rooms.empty()
          ? 1
          : StageOfProfile(plan.simulated_model, plan.PlaceOf(comm->rank()).stage, stages).share;
  if (parts.whole != nullptr) {
    share = static_cast<double>(parts.model->layout().parameters()) /
            static_cast<double>(whole.parameters());
  } else if (!plan.rooms.empty()) {
    share = static_cast<double>(parts.model->layout().size) /
            static_cast<double>(plan.layout.whole_size);
  }
  // The simulation times a worker's share of the global batch, and stages have a replica's.
  if (const double ms = ComputeMs(plan.simulated_model, config.workers()); stages > 1 && ms > 0) {
    share *= ComputeMs(plan.simulated_model, ReplicasOf(config)) / ms;
  }
  passes.back_to_back = stages == 1 && config.train().autocast() != Train::F16;
  parts.model =
      MakeTimedModel(std::move(parts.model), config.train().micro_batches(), share, comm, passes);
  parts.optimizer = MakeTimedOptimizer(std::move(parts.optimizer), comm);
  return parts;
}

absl::StatusOr<std::vector<Layout>> StageLayoutsOf(const Plan& plan) {
  std::vector<Layout> layouts;
  Model::Context context = ModelContextOf(plan, nullptr);
  for (context.stage = 0; context.stage < context.stages; ++context.stage) {
    ASSIGN_OR_RETURN(const auto model, MakePlugin<Model>(plan.config.model(), context, {}));
    layouts.push_back(model->layout());
  }
  return layouts;
}

std::unique_ptr<Sampler> MakeSampler(const Plan& plan, int replica) {
  const int workers = ReplicasOf(plan.config);
  const uint64_t seed = plan.config.seed();
  const BatchPlan& batches = plan.batches;
  if (batches.local_tokens > 0) {
    return std::make_unique<TokenSampler>(&plan.assignment, batches.costs, replica, workers,
                                          batches.local_tokens, seed);
  }
  if (plan.dataset->spec().is_stream) {
    if (const JoinedDataset* joined = AsJoined(*plan.dataset)) {
      return joined->SamplerOfStream(replica, batches.local_examples, batches.steps_per_epoch);
    }
    return std::make_unique<StreamSampler>(replica, workers, batches.local_examples,
                                           batches.steps_per_epoch);
  }
  return std::make_unique<ExampleSampler>(&plan.assignment, plan.dataset->size(Split::kTrain),
                                          replica, workers, batches.local_examples, seed);
}

}  // namespace starling
