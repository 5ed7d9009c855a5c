#include "experiments/prediction/placements/placement_advice.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/cluster.h"
#include "cluster/pipeline/step_time.h"
#include "cluster/pipeline/worker_links.h"
#include "cluster/simulation_facts.h"
#include "core/files/json.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/output/columns.h"
#include "experiments/prediction/placements/pipeline_prediction.h"

namespace starling {
namespace {

bool IsGpipe(const PredictionInput& input) {
  return input.config.pipeline().schedule() == Pipeline::GPIPE;
}

double ChosenMs(const PredictionInput& input, const JudgedPlacement& placement) {
  return IsGpipe(input) ? placement.gpipe_ms : placement.one_f_one_b_ms;
}

// Returns "2.50 s" or "3.1 ms".
std::string TimeText(double ms) {
  return ms < 1e3 ? absl::StrFormat("%.1f ms", ms) : absl::StrFormat("%.2f s", ms / 1e3);
}

// Returns "0-3, 6" for {0, 1, 2, 3, 6}.
std::string Ranges(const std::vector<int>& numbers) {
  std::vector<std::string> ranges;
  for (size_t i = 0; i < numbers.size();) {
    size_t end = i + 1;
    while (end < numbers.size() && numbers[end] == numbers[end - 1] + 1) ++end;
    ranges.push_back(end == i + 1 ? absl::StrCat(numbers[i])
                                  : absl::StrCat(numbers[i], "-", numbers[end - 1]));
    i = end;
  }
  return absl::StrJoin(ranges, ", ");
}

// Says how many of the workers are where: "4 in ohio, 2 each in oregon, virginia", or "1 each on
// machines 0-7" if the cluster has no sites.
std::string PlacesText(const ClusterSpec& cluster, const std::vector<int>& workers) {
  std::map<int, int> count;  // by site or machine
  for (const int worker : workers) {
    const int node = worker / cluster.workers_per_node();
    ++count[cluster.site().empty() ? node : SiteOfNode(cluster, node)];
  }
  std::map<int, std::vector<int>, std::greater<int>> places;  // by count
  for (const auto& [place, workers_there] : count) places[workers_there].push_back(place);
  std::vector<std::string> parts;
  for (const auto& [workers_there, where] : places) {
    const bool one = where.size() == 1;
    if (cluster.site().empty()) {
      parts.push_back(
          absl::StrCat(workers_there, one ? " on machine " : " each on machines ", Ranges(where)));
      continue;
    }
    std::vector<std::string> names;
    for (const int site : where) names.push_back(cluster.site(site).name());
    parts.push_back(
        absl::StrCat(workers_there, one ? " in " : " each in ", absl::StrJoin(names, ", ")));
  }
  return absl::StrJoin(parts, "; ");
}

// Says where the workers of each stage are. Neighbouring stages that are alike share a row.
std::string StagesText(const ClusterSpec& cluster, const Replicas& replicas) {
  const StageGroups groups = Transposed(replicas);
  std::string text;
  for (size_t stage = 0; stage < groups.size();) {
    const std::string places = PlacesText(cluster, groups[stage]);
    size_t end = stage + 1;
    while (end < groups.size() && PlacesText(cluster, groups[end]) == places) ++end;
    const std::string stages = end == stage + 1 ? absl::StrCat("stage ", stage)
                                                : absl::StrCat("stages ", stage, "-", end - 1);
    absl::StrAppend(&text, RowText("", absl::StrCat(stages, ": ", places), 4));
    stage = end;
  }
  return text;
}

// Only a simulated backend tells a placement of the network. A real run gets these replicas, unless
// the placement needs a cluster.
absl::StatusOr<Replicas> PlaceWithoutNetwork(const PluginRef& ref, Placement::Context context) {
  context.cluster = nullptr;
  ASSIGN_OR_RETURN(const auto placement, Registry<Placement>::Global().Create(ref, context));
  return placement->Place();
}

}  // namespace

absl::StatusOr<PlacementAdvice> AdvisePlacements(const PredictionInput& input) {
  const int stages = input.config.pipeline().stages();
  const Pipeline& pipeline = input.config.pipeline();
  if (pipeline.has_replicas() && pipeline.replicas() * stages != input.workers) {
    return absl::InvalidArgumentError(absl::StrCat("pipeline.replicas is ", pipeline.replicas(),
                                                   ", but placements are compared for replicas of "
                                                   "pipeline.stages workers each; leave it out"));
  }
  if (input.workers % stages != 0) {
    return absl::InvalidArgumentError(absl::StrCat(
        "pipeline.stages is ", stages, ", which does not divide ", input.workers, " workers"));
  }
  ASSIGN_OR_RETURN(DescribedPipeline described, DescribePipeline(input));
  const Placement::Context& context = described.context;
  PipelineRun& run = described.run;
  const int flush_every = run.work.steps;
  ASSIGN_OR_RETURN(WorkerLinks links, WorkerLinks::Create(input.cluster, input.workers));
  const PlacementCosts costs(std::move(links), context.mixed_gb.value_or(context.stage_gb),
                             context.activation_gb, context.mixing_interval);
  const auto simulation = SimulationFactsOf(input.config.backend());
  const bool simulated = !simulation.ok() || simulation->has_value();  // Only those can fail.

  PlacementAdvice advice;
  for (const std::string& name : Registry<Placement>::Global().Names()) {
    PluginRef ref = input.config.pipeline().placement();
    if (ref.name() != name) {
      ref.Clear();
      ref.set_name(name);
    }
    ASSIGN_OR_RETURN(const auto placement, Registry<Placement>::Global().Create(ref, context));
    auto replicas = simulated ? placement->Place() : PlaceWithoutNetwork(ref, context);
    if (!simulated && !replicas.ok()) replicas = placement->Place();
    if (!replicas.ok()) {
      advice.left_out.emplace_back(replicas.status().message());
      continue;
    }
    JudgedPlacement judged;
    judged.name = name;
    judged.cost = costs.Of(*replicas);
    run.work = {stages, /*forward_first=*/false, flush_every, run.work.parts};
    judged.one_f_one_b_ms = MeanStepMs(run, *replicas, input.cluster);
    run.work = {stages, /*forward_first=*/true, /*steps=*/1, run.work.parts};  // It always flushes.
    judged.gpipe_ms = MeanStepMs(run, *replicas, input.cluster);
    judged.replicas = *std::move(replicas);
    advice.judged.push_back(std::move(judged));
  }
  if (advice.judged.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("no placement fits: ", absl::StrJoin(advice.left_out, "; ")));
  }
  std::stable_sort(advice.judged.begin(), advice.judged.end(),
                   [&](const JudgedPlacement& a, const JudgedPlacement& b) {
                     return ChosenMs(input, a) < ChosenMs(input, b);
                   });
  return advice;
}

std::string PlacementAdviceText(const PredictionInput& input, const PlacementAdvice& advice) {
  const int stages = input.config.pipeline().stages();
  const int parts = input.config.train().micro_batches();
  std::string text =
      absl::StrFormat("%s: %d workers, %s of %.4g MB in %d stages\n", input.cluster.name(),
                      input.workers, input.model.name(), ModelMb(input.model), stages);
  for (const std::string& note : input.notes) absl::StrAppend(&text, RowText("note", note, 8));
  absl::StrAppendFormat(&text, "\n%-24s%10s%16s%12s\n", "", "cost", "ONE_F_ONE_B", "GPIPE");
  for (const JudgedPlacement& placement : advice.judged) {
    absl::StrAppendFormat(&text, "%-24s%10s%16s%12s\n", placement.name,
                          TimeText(1e3 * placement.cost.total()),
                          TimeText(placement.one_f_one_b_ms), TimeText(placement.gpipe_ms));
    absl::StrAppend(&text, StagesText(input.cluster, placement.replicas));
  }
  for (const std::string& line : advice.left_out) {
    absl::StrAppend(&text, RowText("left out", line, 12));
  }
  const JudgedPlacement& best = advice.judged.front();
  std::string verdict = absl::StrCat("placement \"", best.name, "\", with which a step takes ",
                                     TimeText(ChosenMs(input, best)));
  const JudgedPlacement& gpipe = *std::min_element(
      advice.judged.begin(), advice.judged.end(),
      [](const JudgedPlacement& a, const JudgedPlacement& b) { return a.gpipe_ms < b.gpipe_ms; });
  if (!IsGpipe(input) && gpipe.gpipe_ms < 0.99 * best.one_f_one_b_ms) {
    absl::StrAppend(&verdict, ". With schedule: GPIPE ",
                    &gpipe == &best ? "it" : absl::StrCat("\"", gpipe.name, "\""), " takes ",
                    TimeText(gpipe.gpipe_ms), ", if the activations of all ", parts,
                    " micro-batches fit into memory");
  }
  absl::StrAppend(
      &text, "\n", RowText("Take", verdict + ".", 7), "\n",
      RowText("",
              absl::StrFormat(
                  "The cost is what placements minimize. It is the transfer time of a step's share "
                  "of the mixing, and of its activations as one message per stage. The other "
                  "columns give the step time under each schedule, with %d micro-batch%s and with "
                  "the algorithm, mixing and flushes of the config.",
                  parts, parts == 1 ? "" : "es"),
              7));
  return text;
}

std::string PlacementAdviceJson(const PlacementAdvice& advice) {
  auto rows = Json::array();
  for (const JudgedPlacement& placement : advice.judged) {
    rows.push_back({{"placement", placement.name},
                    {"cost_seconds", placement.cost.total()},
                    {"one_f_one_b_ms", placement.one_f_one_b_ms},
                    {"gpipe_ms", placement.gpipe_ms},
                    {"replicas", placement.replicas}});
  }
  return JsonText(rows, 1) + "\n";
}

}  // namespace starling
