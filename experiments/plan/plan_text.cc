#include "experiments/plan/plan_text.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/python/part_names.h"
#include "data/graph_parts.h"
#include "data/partition.h"
#include "data/parts/joined.h"
#include "data/parts/record.h"
#include "experiments/plan/faults/conditions.h"
#include "experiments/plan/faults/faults.h"

namespace starling {
namespace {

// Says what was read, so that a user sees at once if it is not what they meant.
std::string DataText(const Plan& plan) {
  const Dataset& data = *plan.dataset;
  const int64_t train = data.size(Split::kTrain), classes = data.spec().classes;
  std::string text = absl::StrCat(
      "  examples: ", train == DataSpec::kEndless ? "a stream for" : absl::StrCat(train),
      " training, ", data.size(Split::kValidation), " validation, ", data.size(Split::kTest),
      " test", classes > 0 ? absl::StrCat("; ", classes, " classes") : "", "\n");
  if (plan.frozen_parameters == 0) return text;
  return absl::StrCat(text, "  parameters: ", plan.layout.parameters(), " trained, ",
                      plan.frozen_parameters, " frozen",
                      StagesOf(plan.config) > 1 ? " in the first stage" : "", "\n");
}

}  // namespace

std::string PlanText(const Plan& plan) {
  const Experiment& config = plan.config;
  const int nodes = (config.workers() + config.workers_per_node() - 1) / config.workers_per_node();
  std::string text =
      absl::StrCat(config.name(), ": ", config.workers(), " workers on ", nodes,
                   nodes == 1 ? " node" : " nodes", ", backend ", config.backend().name(), "\n");
  const size_t buckets = plan.layout.buckets.size();
  const std::string model =
      absl::StrCat("  ", config.model().name(), " (", plan.layout.parameters(),
                   StagesOf(config) > 1 ? " parameters of the first stage in " : " parameters in ",
                   buckets, buckets == 1 ? " bucket" : " buckets", ")");
  const std::string data =
      absl::StrCat(" on ", config.dataset().name(), ", partition ", ShownName(config.partition()));
  absl::StrAppend(&text, model, model.size() + data.size() > 80 ? "\n " : "", data, "\n  ",
                  ShownName(config.algorithm()));
  const bool by_layers = plan.facts.solves_layers;
  if (!by_layers) absl::StrAppend(&text, " + ", config.optimizer().name());
  if (plan.topology != nullptr) {
    const TopologyFacts facts = plan.topology->facts();
    absl::StrAppend(&text, " over ", ShownName(config.topology()), " (",
                    facts.period > 0 ? absl::StrCat("period ", facts.period) : "no period",
                    facts.exact_after > 0 ? absl::StrCat(", exact after ", facts.exact_after) : "",
                    ")");
  }
  const bool by_tokens = plan.batches.local_tokens > 0;
  const int64_t local = by_tokens ? plan.batches.local_tokens : plan.batches.local_examples;
  if (by_layers) {
    absl::StrAppend(&text, "\n  each step solves for a layer on all ",
                    plan.dataset->size(Split::kTrain), " examples: ", plan.steps, " of ",
                    plan.layout.tensors.size(), " layers\n");
  } else {
    absl::StrAppend(&text, "\n  ", plan.steps, " steps of ", by_tokens ? "up to " : "",
                    local * ReplicasOf(config), by_tokens ? " tokens (" : " examples (", local,
                    StagesOf(config) > 1 ? " per replica)" : " per worker)",
                    plan.dataset->size(Split::kTrain) == DataSpec::kEndless
                        ? ""
                        : absl::StrCat(", ", plan.batches.steps_per_epoch, " steps per epoch"),
                    "\n");
  }
  absl::StrAppend(&text, DataText(plan));
  const std::string placement = absl::StrCat(", placement ", config.pipeline().placement().name());
  if (!plan.same_layout) {
    const auto [fewest, most] = std::minmax_element(
        plan.places.begin(), plan.places.end(),
        [](const StagePlace& a, const StagePlace& b) { return a.stages < b.stages; });
    absl::StrAppend(&text, "  the workers form ", ReplicasOf(config), " replicas of ",
                    fewest->stages, " to ", most->stages, " stages", placement, "\n");
  } else if (StagesOf(config) > 1) {
    absl::StrAppend(&text, "  the model is cut into ", StagesOf(config), " stages, ",
                    ReplicasOf(config), ReplicasOf(config) == 1 ? " worker" : " workers", " each",
                    placement, "\n");
  }
  if (config.train().has_sync_seconds()) {
    absl::StrAppend(&text, "  each worker makes as many steps as it can in ",
                    config.train().sync_seconds(), " s, and then all synchronize\n");
  }
  if (plan.eval_every_steps > 0 && plan.dataset->size(Split::kValidation) == 0) {
    absl::StrAppend(&text, "  no validation examples, so there will be no validation loss\n");
  }
  if (plan.dataset->size(Split::kTest) == 0) {
    absl::StrAppend(&text, "  no test examples, so there will be no test loss\n");
  }
  absl::StrAppend(&text, FaultsText(config.faults(), plan.eras, plan.steps),
                  ConditionsText(config));
  if (const JoinedDataset* joined = AsJoined(*plan.dataset)) {
    absl::StrAppend(&text, PartsText(*joined, /*sums_examples=*/by_layers));
  } else if (!plan.assignment.shared && plan.dataset->spec().classes > 0) {
    absl::StrAppend(&text, ClassTable(plan.assignment, plan.dataset->labels(Split::kTrain),
                                      plan.dataset->spec().classes, /*max_lines=*/16));
  }
  if (plan.graph_parts) {
    absl::StrAppend(&text, PartTable(*plan.graph_parts, /*max_lines=*/16));
  }
  const double last = plan.schedule->Factor(plan.steps - 1);
  if (plan.steps > 1 && last < 1 - 1e-9 && last > plan.schedule->Factor(plan.steps - 2)) {
    absl::StrAppend(&text, "  the run ends before the learning rate has warmed up\n");
  }
  return text;
}

}  // namespace starling
