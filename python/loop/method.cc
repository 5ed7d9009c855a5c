#include "python/loop/method.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "comm/backend_facts.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/config/text_builder.h"
#include "core/config/text_tree.h"
#include "core/files/file_io.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/assignments.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/recipes/recipes.h"
#include "python/loop/flat_fields.h"
#include "python/loop/optimizer_choice.h"
#include "topology/topology.h"

namespace starling {
namespace {

constexpr char kOnCpu[] = "torch.distributed (CPU)";
constexpr char kOnGpu[] = "torch.distributed";

[[maybe_unused]] const bool declared = [] {
  BackendFacts facts;
  facts.ordered = true;  // Messages carry no tags, because NCCL ignores them.
  DeclareBackend(kOnCpu, facts);
  facts.on_gpu = true;
  facts.way_to_cpu = "keep the model on the CPU";
  return DeclareBackend(kOnGpu, facts);
}();

// As torch's for NCCL. Scripts often let all others wait while rank 0 evaluates or saves.
constexpr double kTimeoutSeconds = 600;

// More steps than any loop takes.
constexpr int64_t kEndless = int64_t{1} << 50;

// Ranks that are away cost nothing, unless a topology has to connect them.
constexpr int kMostSites = 64;

// The fields of `train` that belong to the method.
constexpr absl::string_view kOfMethod[] = {"bucket_mb", "grad_clip_norm", "grad_clip_per",
                                           "sync_seconds", "continue_from_average"};

bool IsOfMethod(absl::string_view train_field) {
  return std::find(std::begin(kOfMethod), std::end(kOfMethod), train_field) != std::end(kOfMethod);
}

// Returns what takes the place of a top-level field in a loop, or nothing if it applies there.
absl::string_view Substitute(absl::string_view field, const MethodRequest& request) {
  if (field == "backend") return "torch.distributed carries the messages";
  if (field == "schedule") return "use a scheduler of torch.optim.lr_scheduler";
  if (field == "model") return "the model is its first argument";
  if (field == "dataset" || field == "partition") return "your loop reads the data";
  if (field == "metric") return "your loop evaluates the model";
  if (field == "simulated_time") return "`starling advise` predicts the step times of a script";
  if (field == "checkpoint") return "save optimizer.state_dict()";
  if (field == "name" || field == "metric_sink") return "it writes no run directory";
  if (field == "optimizer" && request.has_inner) return "the torch optimizer updates the model";
  return "";
}

Problem NoEffect(absl::string_view path, absl::string_view substitute) {
  return {std::string(path),
          absl::StrCat(path, " has no effect on starling.Optimizer or DataParallel: ", substitute)};
}

// Returns the name of the plug-in that a field chooses, or "".
std::string NameIn(const TextField& plugin) {
  if (plugin.values.empty()) return "";
  for (const TextField& field : plugin.values[0].fields) {
    if (field.name != "name" || field.values.empty()) continue;
    return absl::StrReplaceAll(field.values[0].scalar, {{"\"", ""}, {"'", ""}});
  }
  return "";
}

// Parses the fields that apply. Those of other plug-ins could not be parsed without LibTorch.
absl::Status Parse(absl::string_view text, const std::string& origin, const MethodRequest& request,
                   LoopMethod* method, int format = kFormatVersion) {
  TextValue root;
  TextValue kept;
  TextProblem syntax;
  if (!ParseTextTree(text, &root, &syntax)) return ParseText(text, origin, &method->config);
  RewriteRemovedFields(format, &root);
  const bool whole_run = !request.text.has_value();
  const auto place = [&](TextPosition at) {
    return whole_run ? absl::StrCat(origin, ":", at.line, ":", at.column) : origin;
  };
  std::vector<Problem> problems;
  kept.is_block = true;
  for (TextField& field : root.fields) {
    const absl::string_view substitute = Substitute(field.name, request);
    if (whole_run && (field.name == "workers" || field.name == "workers_per_node")) continue;
    if (substitute.empty()) {
      kept.fields.push_back(std::move(field));
    } else if (!whole_run) {
      problems.push_back(NoEffect(field.name, substitute));
    } else if (field.name == "optimizer") {
      method->replaced_optimizer = NameIn(field);
    }
  }
  TextBuilder builder(
      [&](const std::string& path, TextPosition at) { method->locations.Record(path, place(at)); });
  builder.FillMessage(kept, "", &method->config);
  for (const TextProblem& problem : builder.problems()) {
    problems.push_back({"", absl::StrCat(place(problem.position), ": ", problem.message)});
  }
  return ProblemsStatus(problems);
}

// Returns the fields that are set in `train` and are about the run, not the method.
std::vector<std::string> FieldsOfTheRun(const Train& train) {
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  train.GetReflection()->ListFields(train, &fields);
  std::vector<std::string> paths;
  for (const auto* field : fields) {
    if (!IsOfMethod(field->name())) paths.push_back(absl::StrCat("train.", field->name()));
  }
  return paths;
}

absl::Status Load(const MethodRequest& request, LoopMethod* method) {
  if (request.text) return Parse(*request.text, "method", request, method);
  const std::string& name = request.file_or_recipe;
  if (IsRecipe(name)) {
    const auto recipe = std::find_if(Recipes().begin(), Recipes().end(),
                                     [&](const Recipe& one) { return one.name == name; });
    RETURN_IF_ERROR(Parse(recipe->text, absl::StrCat("recipe ", name), request, method));
    RETURN_IF_ERROR(DropDemonstrationOptimizer(name, &method->config));
  } else {
    const std::string path = UserPath(name);
    const absl::StatusOr<std::string> text = ReadFile(path);
    if (!text.ok()) {  // LoadExperiment suggests a recipe.
      const absl::Status suggestion = LoadExperiment(name, &method->config, &method->locations);
      return suggestion.ok() ? text.status() : suggestion;
    }
    ASSIGN_OR_RETURN(const int format, FormatOfText(*text, path));
    RETURN_IF_ERROR(Parse(*text, path, request, method, format));
    UpgradeConfig(format, &method->config);
  }
  for (const std::string& path : FieldsOfTheRun(method->config.train())) {
    ClearField(path, &method->config);
  }
  return absl::OkStatus();
}

absl::Status ApplySets(const MethodRequest& request, LoopMethod* method) {
  for (const std::string& assignment : request.set) {
    const std::string path = assignment.substr(0, assignment.find('='));
    const absl::string_view substitute =
        Substitute(path.substr(0, path.find_first_of(".[")), request);
    if (!substitute.empty()) return ProblemsStatus({NoEffect(path, substitute)});
    RETURN_IF_ERROR(
        WithContext(SetExperimentField(&method->config, assignment, &method->notes), "set"));
    method->locations.Record(path, absl::StrCat("set ", assignment));
  }
  return absl::OkStatus();
}

// Whether the optimizer, if there is one, is named by a recipe and not by the script.
bool IsOptimizerOfRecipe(const MethodRequest& request) {
  const auto names_optimizer = [](const std::string& assignment) {
    return absl::StartsWith(assignment, "optimizer=") ||
           absl::StartsWith(assignment, "optimizer.name=");
  };
  return !request.text && IsRecipe(request.file_or_recipe) &&
         std::none_of(request.set.begin(), request.set.end(), names_optimizer);
}

// The alternating exponential ring needs 2, 4, 8, ... nodes. Unless the script has asked for it or
// for its nodes, a recipe takes another topology elsewhere.
void FitTopologyToNodes(const MethodRequest& request, LoopMethod* method) {
  Experiment& config = method->config;
  const auto is_about_it = [](const std::string& assignment) {
    return absl::StartsWith(assignment, "topology") ||
           absl::StartsWith(assignment, "workers_per_node");
  };
  method->topology_follows_nodes =
      config.topology().name() == "alternating_exp_ring" && !method->members && !request.text &&
      IsRecipe(request.file_or_recipe) &&
      std::none_of(request.set.begin(), request.set.end(), is_about_it);
  const Topology::Context nodes{config.workers(), config.workers_per_node()};
  if (!method->topology_follows_nodes ||
      Registry<Topology>::Global().Create(config.topology(), nodes).ok()) {
    return;
  }
  // Workers that share a network card would all send through it in a sparse graph.
  config.clear_topology();
  config.mutable_topology()->set_name(nodes.workers_per_node > 1 ? "complete" : "base_graph");
  method->notes.push_back(absl::StrCat(
      request.file_or_recipe, " takes the topology \"", config.topology().name(),
      "\", because the alternating exponential ring needs 2, 4, 8, ... nodes of equal size"));
}

// Returns the settings that need more control over the loop than an optimizer has.
std::vector<Problem> Unsupported(const Experiment& config, const MethodRequest& request) {
  std::vector<Problem> problems;
  const auto refuse = [&](const std::string& path, absl::string_view instead) {
    problems.push_back(
        {path,
         absl::StrCat(path, " is not supported by starling.Optimizer or DataParallel; ", instead)});
  };
  constexpr absl::string_view kTrain = "starling.train supports it";
  const Train& train = config.train();
  for (const std::string& path : FieldsOfTheRun(train)) {
    problems.push_back(NoEffect(path, "your loop decides that"));
  }
  if (request.sites == 0 && config.has_workers() && config.workers() != request.workers) {
    problems.push_back({"workers", absl::StrCat("workers is ", config.workers(), ", but the ",
                                                "processes form ", request.workers)});
  }
  if (config.faults().ByteSizeLong() > 0) refuse("faults", kTrain);
  if (config.conditions().ByteSizeLong() > 0) refuse("conditions", kTrain);
  if (config.local_parameters_size() > 0) {
    refuse("local_parameters",
           "give Starling only the shared part of the model, and train the rest with a torch "
           "optimizer of its own");
  }
  if (config.has_min_workers()) refuse("min_workers", "give site=, or use starling.train");
  if (config.pipeline().stages() > 1) refuse("pipeline.stages", kTrain);
  if (train.continue_from_average()) refuse("train.continue_from_average", kTrain);
  if (config.arm_size() > 0) refuse("arm", "give one variant, and change it with set=");
  if (config.param_group_size() > 0) refuse("param_group", "give groups as torch takes them");
  if (config.mixing().qsr_alpha() != 0) {
    refuse("mixing.qsr_alpha",
           "it needs all learning rates in advance, as starling.train has them");
  }
  if (train.grad_clip_norm() > 0 && train.grad_clip_per() != Train::MEAN) {
    refuse("train.grad_clip_norm",
           "set it to 0 and call clip_grad_norm_ before step(), or use train.grad_clip_per MEAN");
  }
  return problems;
}

// An algorithm that cannot be made is left to ResolveMethod, which says why.
absl::Status CheckFitsALoop(const LoopMethod& method) {
  const PluginRef& algorithm = method.config.algorithm();
  const absl::StatusOr<AlgorithmFacts> facts = FactsOf(algorithm);
  if (!facts.ok()) return absl::OkStatus();
  const absl::string_view why =
      facts->never_waits     ? "takes messages in any order, which torch.distributed cannot"
      : facts->deals_units   ? "trains subnetworks, and Starling cannot cut a script's model"
      : facts->solves_layers ? "takes no gradients, so it does not fit a training loop"
                             : "";
  if (why.empty()) return absl::OkStatus();
  return ProblemsStatus({{"algorithm", absl::StrCat("algorithm \"", algorithm.name(), "\" ", why,
                                                    "; starling.train supports it")}},
                        method.locations);
}

// Moves the settings about members out of the config, and gives it its number of workers.
absl::Status TakeMemberSettings(const MethodRequest& request, LoopMethod* method) {
  Experiment& config = method->config;
  const bool replays = config.faults().change_size() > 0;
  if (request.sites == 0 && !replays) return absl::OkStatus();
  if (request.sites > 0 && !config.has_workers()) {
    const absl::StatusOr<AlgorithmFacts> facts = FactsOf(config.algorithm());
    const bool has_topology = facts.ok() && facts->needs_topology;
    config.set_workers(has_topology ? request.sites : std::max(request.sites, kMostSites));
  }
  Experiment taken;
  if (config.has_workers()) taken.set_workers(config.workers());
  if (config.has_min_workers()) taken.set_min_workers(config.min_workers());
  if (config.mixing().has_grace_seconds()) {
    taken.mutable_mixing()->set_grace_seconds(config.mixing().grace_seconds());
  }
  taken.mutable_faults()->mutable_change()->Swap(config.mutable_faults()->mutable_change());
  config.clear_min_workers();
  config.mutable_mixing()->clear_grace_seconds();

  std::vector<Problem> problems;
  ValidateRules(taken, "", &problems);
  // The rules of the fields that were left behind are ResolveMethod's to check.
  const auto is_of_others = [](const Problem& problem) {
    return !absl::StrContains(problem.path, "workers") && problem.path != "mixing.grace_seconds" &&
           !absl::StartsWith(problem.path, "faults");
  };
  problems.erase(std::remove_if(problems.begin(), problems.end(), is_of_others), problems.end());
  if (request.sites > 0 && replays) {
    problems.push_back({"faults",
                        "a history is replayed by one job that has the processes of all "
                        "sites; leave out site="});
  }
  if (request.sites > 0 && taken.min_workers() > config.workers()) {
    problems.push_back({"min_workers", absl::StrCat("min_workers is ", taken.min_workers(),
                                                    ", but workers is only ", config.workers())});
  }
  MemberSettings& settings = method->members.emplace();
  settings.min_workers = std::max(1, taken.min_workers());
  if (taken.mixing().has_grace_seconds()) settings.grace_seconds = taken.mixing().grace_seconds();
  settings.history = taken.faults();
  return ProblemsStatus(problems, method->locations);
}

Experiment WhatStateDependsOn(const Experiment& config) {
  Experiment part;
  part.set_seed(config.seed());
  *part.mutable_algorithm() = config.algorithm();
  *part.mutable_optimizer() = config.optimizer();
  *part.mutable_mixing() = config.mixing();
  if (config.has_topology()) {
    *part.mutable_topology() = config.topology();
    part.set_workers_per_node(config.workers_per_node());
  }
  part.mutable_mixing()->clear_timeout_seconds();
  part.mutable_mixing()->clear_overlap();
  part.mutable_mixing()->clear_reset_error_feedback();
  return part;
}

}  // namespace

absl::StatusOr<LoopMethod> ReadMethod(const MethodRequest& request) {
  LoopMethod method;
  RETURN_IF_ERROR(Load(request, &method));
  RETURN_IF_ERROR(ApplySets(request, &method));
  if (IsOptimizerOfRecipe(request)) RETURN_IF_ERROR(DecoupleWeightDecay(&method.config));
  RETURN_IF_ERROR(CheckFitsALoop(method));
  RETURN_IF_ERROR(TakeMemberSettings(request, &method));
  Experiment& config = method.config;
  RETURN_IF_ERROR(ProblemsStatus(Unsupported(config, request), method.locations));
  if (config.train().has_sync_seconds()) method.sync_seconds = config.train().sync_seconds();
  config.mutable_train()->clear_sync_seconds();
  if (request.sites == 0) config.set_workers(request.workers);
  if (!config.has_workers_per_node()) {
    config.set_workers_per_node(method.members ? 1 : request.workers_per_node);
  }
  FitTopologyToNodes(request, &method);
  if (!config.mixing().has_timeout_seconds()) {
    config.mutable_mixing()->set_timeout_seconds(
        std::max(kTimeoutSeconds, request.script_timeout_seconds));
  }
  config.mutable_backend()->set_name(request.on_gpu ? kOnGpu : kOnCpu);
  config.mutable_train()->set_dtype(request.dtype == DType::kF64 ? Train::F64 : Train::F32);
  config.mutable_train()->set_max_steps(kEndless);
  config.mutable_train()->set_local_batch_size(1);
  const Experiment as_given = config;
  RETURN_IF_ERROR(ResolveMethod(method.locations, &config, &method.notes));
  if (!request.has_inner) {
    RETURN_IF_ERROR(CheckOptimizerIsChosen(as_given, request.groups_have_rates));
  }
  return method;
}

std::string MethodText(const Experiment& config) { return PrintText(WhatStateDependsOn(config)); }

std::vector<std::string> MethodFields(const Experiment& config) {
  std::vector<std::string> lines;
  for (const FlatField& field : FlatFields(WhatStateDependsOn(config))) {
    lines.push_back(absl::StrCat(field.path, ": ", field.value));
  }
  return lines;
}

std::vector<std::string> PartsInPython(const Experiment& config) {
  std::vector<std::string> parts;
  const auto add_if_in_python = [&parts](const char* kind, const PluginRef& plugin) {
    const std::vector<FlatField> fields = FlatFields(plugin);
    const bool is_in_python = std::any_of(fields.begin(), fields.end(), [](const FlatField& one) {
      return one.descriptor->containing_type() == PluginRef::descriptor() &&
             one.value == R"("python")";
    });
    if (is_in_python) parts.emplace_back(kind);
  };
  add_if_in_python("algorithm", config.algorithm());
  add_if_in_python("compressor", config.mixing().compressor());
  add_if_in_python("topology", config.topology());
  return parts;
}

absl::Status CheckSameMethod(absl::string_view saved, const Experiment& config,
                             const std::set<std::string>& ignored) {
  Experiment before;
  RETURN_IF_ERROR(ParseWithoutRemovedFields(saved, "the saved method", &before));
  Resolve(&before);  // The saved text may lack fields.
  // As with torch's Adam and AdamW, the moments do not depend on the form of the weight decay.
  if (absl::StrCat(before.optimizer().name(), "w") == config.optimizer().name()) {
    RETURN_IF_ERROR(DecoupleWeightDecay(&before));
  }
  before.set_workers_per_node(config.workers_per_node());  // The next job may have other nodes.
  std::vector<std::string> changes;
  for (const ConfigDifference& change :
       Differences(WhatStateDependsOn(before), WhatStateDependsOn(config))) {
    if (change.path == "algorithm.name") {  // The other differences follow from it.
      changes = {change.text()};
      break;
    }
    // The parameter groups hold the learning rates, and a part's source file may have moved.
    if (change.path == "optimizer.config.lr" || absl::EndsWith(change.path, ".file")) continue;
    if (change.path == "algorithm.config.reject_above") continue;
    if (ignored.count(change.path) > 0) continue;
    changes.push_back(change.text());
  }
  if (changes.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the state is that of another method: ", absl::StrJoin(changes, "; ")));
}

}  // namespace starling
