// `starling list` and `starling describe` show which plug-ins, clusters and fields of configs there
// are.
#include <algorithm>
#include <cstdio>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/types/span.h"
#include "cluster/cluster.h"
#include "cluster/library.h"
#include "core/config/fields.h"
#include "core/config/nearest.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/plugin_table.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/dataset.h"
#include "data/graph_parts.h"
#include "data/partition.h"
#include "experiments/commands/commands.h"
#include "experiments/output/columns.h"
#include "experiments/plan/batches/batches.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/compatibility/compatibility_text.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/recipes/recipes.h"
#include "experiments/sweep/sweep.pb.h"
#include "optim/algorithm.h"
#include "optim/disagreement.h"
#include "topology/analysis/describe.h"

namespace starling {
namespace {

struct ListOptions {
  void AddTo(Flags*) {}
};

struct DescribeOptions {
  int workers = 8, workers_per_node = 0;
  double model_mb = 0;
  bool json = false;
  std::string dataset;
  std::vector<std::string> set;

  void AddTo(Flags* flags) {
    flags->Add("workers", &workers, "world size of a topology or partition; default: 8");
    flags->Add("workers_per_node", &workers_per_node, "workers on one machine; default: all");
    flags->Add("model_mb", &model_mb, "size of the model in MB (10^6 bytes), for traffic in bytes");
    flags->Add("json", &json, "print a topology as JSON");
    flags->Add("dataset", &dataset, "dataset to partition, e.g. block_model");
    flags->Add("set", &set, "override a field of the topology, partition or algorithm; repeatable");
  }
};

// Clusters and recipes are listed and described like kinds of plug-ins, although they are no code.
constexpr char kCluster[] = "cluster";
constexpr char kRecipe[] = "recipe";

std::vector<std::string> Kinds() {
  std::vector<std::string> kinds = PluginTable::Global().Kinds();
  for (const char* kind : {kCluster, kRecipe}) {
    kinds.insert(std::lower_bound(kinds.begin(), kinds.end(), kind), kind);
  }
  return kinds;
}

// Returns whether `word` is `name`, also in the plural or the singular.
bool IsWordFor(const std::string& word, const std::string& name) {
  const std::string stem = name.substr(0, name.size() - 1);
  return word == name || word == name + "s" || word == stem + "ies" || word + "s" == name;
}

// Returns the recipes in the folder that `word` names, such as "methods".
std::vector<const Recipe*> RecipesIn(const std::string& word) {
  std::vector<const Recipe*> found;
  for (const Recipe& recipe : Recipes()) {
    const size_t slash = recipe.name.find('/');
    if (slash == std::string::npos) continue;
    if (IsWordFor(std::string(absl::StripSuffix(word, "/")), recipe.name.substr(0, slash))) {
      found.push_back(&recipe);
    }
  }
  return found;
}

// Returns the kind that `word` names, or an empty string. A folder of recipes is of their kind.
std::string KindOf(const std::string& word) {
  for (const std::string& kind : Kinds()) {
    if (IsWordFor(word, kind)) return kind;
  }
  return RecipesIn(word).empty() ? "" : kRecipe;
}

std::string KindsText() { return absl::StrJoin(Kinds(), ", "); }

absl::Status NoKind(const std::string& kind) {
  std::vector<std::string> kinds = Kinds();
  kinds.emplace_back("methods");
  return absl::InvalidArgumentError(absl::StrCat("no kind \"", kind, "\"", DidYouMean(kind, kinds),
                                                 " The kinds are ", KindsText(),
                                                 ", and methods, which are recipes"));
}

void Row(const std::string& left, const std::string& right, int column) {
  std::printf("%s", RowText(left, right, column).c_str());
}

void Row(const std::string& what, const std::string& found) { Row(what, found, 20); }

void ListClusters() {
  for (const auto& [name, text] : ClusterLibrary()) {
    // The comment at the head of a cluster's file says what it is.
    std::vector<absl::string_view> comment;
    for (absl::string_view line : absl::StrSplit(text, '\n')) {
      if (!absl::ConsumePrefix(&line, "# ")) break;
      comment.push_back(line);
    }
    const auto cluster = LoadCluster(name);
    CHECK_OK(cluster.status());
    if (absl::StartsWith(cluster->source(), "assumed")) comment.push_back("Assumed, not measured.");
    Row(name, absl::StrJoin(comment, " "), 28);
  }
}

// Lists a kind, or a folder of recipes.
void ListKind(const std::string& word) {
  const std::string kind = KindOf(word);
  std::printf("%s\n", kind.c_str());
  if (kind == kCluster) return ListClusters();
  if (kind == kRecipe) {
    for (const Recipe* recipe : RecipesIn(word)) Row(recipe->name, recipe->summary, 28);
    if (!IsWordFor(word, kRecipe)) return;
    for (const Recipe& recipe : Recipes()) Row(recipe.name, recipe.summary, 28);
    return;
  }
  for (const PluginInfo* info : PluginTable::Global().List(kind)) {
    Row(info->facts.name, info->facts.summary, 28);
  }
}

// Prints the name, type, default, range and meaning of each field of a config message.
void PrintOwnFields(const google::protobuf::Descriptor& config) {
  std::printf("config (%s):\n", std::string(config.full_name()).c_str());
  if (config.field_count() == 0) std::printf("  nothing to configure\n");
  for (int i = 0; i < config.field_count(); ++i) {
    const auto& field = *config.field(i);
    const FieldRules& rules = RulesOf(field);
    if (rules.hidden()) continue;
    std::string type(field.enum_type() != nullptr ? "" : field.cpp_type_name());
    if (const auto* values = field.enum_type()) {
      std::vector<std::string> names;
      for (int v = 0; v < values->value_count(); ++v) names.emplace_back(values->value(v)->name());
      type = absl::StrJoin(names, "|");
    }
    if (const auto* message = field.message_type()) type = message->name();
    if (field.is_repeated()) absl::StrAppend(&type, " list");
    if (!rules.default_().empty()) absl::StrAppend(&type, ", default ", rules.default_());
    if (!rules.unit().empty()) absl::StrAppend(&type, " ", rules.unit());
    if (rules.has_min() || rules.has_max()) absl::StrAppend(&type, ", ", RangeText(rules));
    Row(std::string(field.name()), type, 24);
    if (!rules.help().empty()) Row("", rules.help(), 24);
  }
}

// Prints them for every message inside too, once each. A sweep's experiment is described apart.
void PrintFields(const google::protobuf::Descriptor& config) {
  std::vector<const google::protobuf::Descriptor*> messages = {&config};
  for (size_t m = 0; m < messages.size(); ++m) {
    PrintOwnFields(*messages[m]);
    for (int i = 0; i < messages[m]->field_count(); ++i) {
      const auto& field = *messages[m]->field(i);
      const auto* inner = field.message_type();
      if (!IsPlainMessage(field) || inner == Experiment::descriptor()) continue;
      if (std::count(messages.begin(), messages.end(), inner) == 0) messages.push_back(inner);
    }
  }
}

void PrintPlugin(const PluginInfo& info, const OptionSupport* support = nullptr) {
  const PluginFacts& facts = info.facts;
  std::printf("%s %s\n", info.kind.c_str(), facts.name.c_str());
  Row("what", facts.summary);
  if (!facts.source.empty()) Row("source", facts.source);
  if (!facts.aliases.empty()) Row("also called", absl::StrJoin(facts.aliases, ", "));
  if (!facts.limits.empty()) Row("needs", facts.limits);
  if (support != nullptr) {
    Row("accepts", absl::StrJoin(support->accepted, ", "));
    if (!support->refused.empty()) Row("refuses", absl::StrJoin(support->refused, ", "));
  }
  std::printf("\n");
  PrintFields(*info.default_config->GetDescriptor());
}

// Prints the figures of a cluster in the form of a cluster's file, and what the fields mean.
absl::Status DescribeCluster(const std::string& name) {
  ASSIGN_OR_RETURN(const ClusterSpec cluster, LoadCluster(name));
  std::printf("%s\n", PrintText(cluster).c_str());
  PrintFields(*ClusterSpec::descriptor());
  return absl::OkStatus();
}

bool IsNameOf(const Recipe& recipe, const std::string& name) {
  return recipe.name == name || WithoutFolder(recipe.name) == name;
}

// Prints the text of a recipe, which is the beginning of a config of one's own.
absl::Status PrintRecipe(const std::string& name) {
  std::vector<std::string> names;
  for (const Recipe& recipe : Recipes()) {
    if (IsNameOf(recipe, name)) {
      std::printf("%s", recipe.text.c_str());
      return absl::OkStatus();
    }
    names.push_back(recipe.name);
  }
  return absl::InvalidArgumentError(
      absl::StrCat("no recipe \"", name, "\"", DidYouMean(name, names)));
}

// Returns by which factor plain gossip over the topology changes the workers' disagreement per
// mixing. Absent if gossip does not take its weights.
std::optional<double> GossipGrowth(const Topology& topology) {
  const TopologyFacts facts = topology.facts();
  if (!facts.rows_sum_to_one || !facts.columns_sum_to_one) return std::nullopt;
  PluginRef gossip;
  gossip.set_name("gossip");
  const auto growth = DisagreementGrowth(gossip, &topology, MixingOptions());
  return growth.ok() ? *growth : std::nullopt;
}

// The first is that of a run. The analysis of a topology takes time in the cube of its workers.
constexpr int kMostWorkers = 65536, kMostAnalyzedWorkers = 1024;

absl::Status CheckWorkersFlag(int workers, int most) {
  if (workers >= 1 && workers <= most) return absl::OkStatus();
  const std::string bound = workers < 1 ? "at least 1" : absl::StrCat("at most ", most);
  return absl::InvalidArgumentError(absl::StrCat("--workers=", workers, ": it must be ", bound));
}

// Returns the plug-in with the settings of the command line, after it has checked --workers.
absl::StatusOr<PluginRef> Configured(const PluginInfo& info, const DescribeOptions& options) {
  RETURN_IF_ERROR(CheckWorkersFlag(options.workers, kMostWorkers));
  PluginRef ref;
  ref.set_name(info.facts.name);
  for (const std::string& assignment : options.set) {
    std::vector<std::string> notes;
    ASSIGN_OR_RETURN(auto config, UnpackedConfig(info, ref));
    RETURN_IF_ERROR(WithContext(SetField(config.get(), assignment, &notes), "--set"));
    ref.mutable_config()->PackFrom(*config);
  }
  return ref;
}

// Shows what each worker gets of the data set that --dataset names.
absl::Status DescribePartition(const PluginInfo& info, const DescribeOptions& options) {
  Experiment config;
  config.set_workers(options.workers);
  config.set_seed(1);
  ASSIGN_OR_RETURN(*config.mutable_partition(), Configured(info, options));
  std::vector<std::string> notes;
  const bool has_config = absl::StartsWith(options.dataset, "{");
  RETURN_IF_ERROR(WithContext(
      SetField(&config, absl::StrCat(has_config ? "dataset=" : "dataset.name=", options.dataset),
               &notes),
      "--dataset"));
  ASSIGN_OR_RETURN(const auto dataset, SharedDataset(config));
  ASSIGN_OR_RETURN(const Assignment assignment, AssignExamples(config, *dataset));
  const absl::Span<const int32_t> labels = dataset->labels(Split::kTrain);
  const int64_t classes = dataset->spec().classes;
  std::printf("%s", ClassTable(assignment, labels, classes, options.workers).c_str());
  if (!assignment.part.empty()) {
    const GraphParts parts =
        CountParts(*dataset->graph(), assignment, options.workers, labels, classes);
    std::printf("%s", PartTable(parts, options.workers).c_str());
  } else if (assignment.shared) {
    std::printf("all workers share the examples\n");
  } else if (labels.empty()) {
    for (int worker = 0; worker < options.workers; ++worker) {
      std::printf("worker %d has %zu examples\n", worker, assignment.owned[worker].size());
    }
  }
  std::printf("\n");
  PrintFields(*info.default_config->GetDescriptor());
  return absl::OkStatus();
}

absl::Status DescribeTopology(const PluginInfo& info, const DescribeOptions& options) {
  RETURN_IF_ERROR(CheckWorkersFlag(options.workers, kMostAnalyzedWorkers));
  const int per_node = options.workers_per_node > 0 ? options.workers_per_node : options.workers;
  ASSIGN_OR_RETURN(const PluginRef ref, Configured(info, options));
  const auto made =
      Registry<Topology>::Global().Create(ref, {options.workers, per_node, /*seed=*/1});
  if (!made.ok()) {
    // Without these, nobody could know how to set what it needs.
    if (!options.json) PrintPlugin(info);
    return made.status();
  }
  const Topology& topology = **made;
  const std::optional<double> growth = GossipGrowth(topology);
  if (options.json) {
    std::printf("%s", DescribeJson(topology, info.facts.name, growth).c_str());
    return absl::OkStatus();
  }
  std::printf("%s\n",
              DescribeText(topology, info.facts, per_node, options.model_mb * 1e6, growth).c_str());
  PrintFields(*info.default_config->GetDescriptor());
  return absl::OkStatus();
}

// Shows which options go with the algorithm as --set configures it.
absl::Status DescribeAlgorithm(const PluginInfo& info, const DescribeOptions& options) {
  ASSIGN_OR_RETURN(const PluginRef ref, Configured(info, options));
  const absl::StatusOr<AlgorithmFacts> facts = FactsOf(ref);
  if (!facts.ok()) {
    PrintPlugin(info);
    // An algorithm may need a field that has no default.
    return options.set.empty() ? absl::OkStatus() : facts.status();
  }
  const OptionSupport support = SupportOf(*facts);
  PrintPlugin(info, &support);
  return absl::OkStatus();
}

absl::StatusOr<int> List(const ListOptions&, const Call& call) {
  std::vector<std::string> kinds = Kinds();
  if (!call.words.empty()) kinds = call.words;
  if (KindOf(kinds[0]).empty()) return NoKind(kinds[0]);
  for (const std::string& kind : kinds) ListKind(kind);
  return 0;
}

struct Described {
  std::string kind, name;

  std::string Command() const { return absl::StrCat("`starling describe ", kind, " ", name, "`"); }
};

// Returns what a name without a kind stands for. A recipe that only lacks its folder yields to a
// plug-in of that name, and is mentioned.
absl::StatusOr<Described> FindByName(const std::string& name) {
  std::vector<Described> found;
  std::vector<std::string> names = {"experiment", "sweep", "compatibility"};
  for (const std::string& kind : PluginTable::Global().Kinds()) {
    if (PluginTable::Global().Find(kind, name) != nullptr) found.push_back({kind, name});
    for (const PluginInfo* info : PluginTable::Global().List(kind)) {
      names.push_back(info->facts.name);
    }
  }
  for (const auto& [cluster, text] : ClusterLibrary()) {
    if (cluster == name) found.push_back({kCluster, name});
    names.emplace_back(cluster);
  }
  for (const Recipe& recipe : Recipes()) {
    names.push_back(recipe.name);
    if (!IsNameOf(recipe, name)) continue;
    const Described one{kRecipe, recipe.name};
    if (recipe.name == name || found.size() != 1) {
      found.push_back(one);
    } else {
      std::fprintf(stderr, "note: for the recipe, see %s\n", one.Command().c_str());
    }
  }
  if (found.size() == 1) return found[0];
  if (found.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("no plug-in, cluster or recipe \"", name, "\"",
                                                   DidYouMean(name, names),
                                                   " `starling list` prints them all"));
  }
  std::string text = absl::StrCat("\"", name, "\" has several meanings; say which:");
  for (const Described& one : found) absl::StrAppend(&text, "\n  ", one.Command());
  return absl::InvalidArgumentError(text);
}

// Prints the facts and config fields of a plug-in, or the fields that every config has. For a
// topology it also computes and draws the rounds for --workers and --workers_per_node, and for a
// partition what it makes of --dataset.
absl::StatusOr<int> Describe(const DescribeOptions& options, const Call& call) {
  const std::string only = call.words.size() == 1 ? call.words[0] : "";
  if (only == "experiment" || only == "sweep") {
    PrintFields(only == "sweep" ? *Sweep::descriptor() : *Experiment::descriptor());
    return 0;
  }
  if (only == "compatibility") {
    std::printf("%s", CompatibilityPage().c_str());
    return 0;
  }
  if (call.words.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "usage: starling describe [KIND] NAME, or describe experiment, or describe sweep, or "
        "describe compatibility; kinds: ",
        KindsText()));
  }
  Described described{KindOf(call.words[0]), call.words.back()};
  if (call.words.size() == 1) {
    if (!described.kind.empty() && !options.json) return List({}, call);
    ASSIGN_OR_RETURN(described, FindByName(only));
  }
  const auto& [kind, name] = described;
  if (kind.empty()) return NoKind(call.words[0]);
  if (options.json && kind != Topology::kKind) {
    return absl::InvalidArgumentError("--json describes topologies only");
  }
  if (kind == kCluster) {
    RETURN_IF_ERROR(DescribeCluster(name));
    return 0;
  }
  if (kind == kRecipe) {
    RETURN_IF_ERROR(PrintRecipe(name));
    return 0;
  }
  if (kind == Algorithm::kKind && PluginTable::Global().Find(kind, name) == nullptr) {
    for (const Recipe& recipe : Recipes()) {
      if (!IsNameOf(recipe, name)) continue;
      return absl::InvalidArgumentError(absl::StrCat(
          "\"", name,
          "\" is no algorithm, but a recipe: ", Described{kRecipe, recipe.name}.Command()));
    }
  }
  ASSIGN_OR_RETURN(const PluginInfo* info, PluginTable::Global().Get(kind, name));
  if (kind == Topology::kKind) {
    RETURN_IF_ERROR(DescribeTopology(*info, options));
  } else if (kind == Algorithm::kKind) {
    RETURN_IF_ERROR(DescribeAlgorithm(*info, options));
  } else if (kind == Partition::kKind && !options.dataset.empty()) {
    RETURN_IF_ERROR(DescribePartition(*info, options));
  } else {
    PrintPlugin(*info);
  }
  return 0;
}

const bool list_registered = RegisterVerb(
    {"list", "list [KIND | methods]", "print the plug-ins, clusters and recipes, by kind",
     "it lists one kind, or all", 1},
    List);
const bool describe_registered =
    RegisterVerb({"describe", "describe [KIND] NAME | experiment | sweep | compatibility",
                  "print a recipe or a plug-in's options; draw a topology",
                  "it describes one thing at a time", 2},
                 Describe);

}  // namespace
}  // namespace starling
