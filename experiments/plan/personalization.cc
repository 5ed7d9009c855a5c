#include "experiments/plan/personalization.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "data/parts/joined.h"
#include "experiments/plan/pipeline/stages.h"
#include "optim/param_groups.h"

namespace starling {
namespace {

std::vector<Problem> ProblemsOfLocal(const std::vector<std::string>& local, const Layout& layout) {
  std::vector<Problem> problems;
  for (size_t i = 0; i < local.size(); ++i) {
    const std::string field = absl::StrCat("local_parameters[", i, "]");
    const absl::Status matches = CheckPatternMatches(field, local[i], layout);
    if (!matches.ok()) problems.push_back({field, std::string(matches.message())});
  }
  const auto is_local = [&](const TensorInfo& tensor) { return MatchesAny(local, tensor.name); };
  if (std::all_of(layout.tensors.begin(), layout.tensors.end(), is_local)) {
    problems.push_back({"local_parameters[0]",
                        "local_parameters match all parameters, so nothing is left to send; for "
                        "workers that train alone, see the recipe methods/alone"});
  }
  return problems;
}

int WorkersWithout(const DealtExamples& own) {
  return static_cast<int>(
      std::count_if(own.of_worker.begin(), own.of_worker.end(),
                    [](const std::vector<int64_t>& ids) { return ids.empty(); }));
}

std::string NoteOnOwnData(const DealtExamples& own, Split split) {
  const char* const which = own.by == DealtExamples::By::kGroup ? "of its own groups"
                            : own.by == DealtExamples::By::kClass
                                ? "with the class proportions of its training examples"
                                : "that are drawn at random, whatever it has trained on";
  const int without = WorkersWithout(own);
  return absl::StrCat("each worker is evaluated on ", SplitName(split), " examples ", which,
                      without == 0 ? "" : absl::StrCat("; workers that have none: ", without));
}

}  // namespace

absl::StatusOr<Personalization> PlanPersonalization(const Experiment& config, const Layout& layout,
                                                    const Dataset& dataset,
                                                    const Assignment& assignment,
                                                    const TextLocations& locations,
                                                    std::vector<std::string>* notes) {
  Personalization plan;
  plan.local.assign(config.local_parameters().begin(), config.local_parameters().end());
  if (!plan.local.empty()) {
    RETURN_IF_ERROR(ProblemsStatus(ProblemsOfLocal(plan.local, layout), locations));
    notes->push_back(absl::StrCat("local_parameters keeps ", DescribeMatches(plan.local, layout)));
  }
  const Train& train = config.train();
  const bool on_own_data =
      train.has_evaluate_on_own_data() ? train.evaluate_on_own_data() : !plan.local.empty();
  if (!on_own_data || AsJoined(dataset) != nullptr) return plan;
  const int workers = ReplicasOf(config);
  for (const Split split : {Split::kValidation, Split::kTest}) {
    DealtExamples& own = split == Split::kTest ? plan.test : plan.validation;
    own = DealOwnExamples(dataset, split, assignment, workers,
                          /*by_group=*/config.partition().name() == "natural", config.seed());
    if (dataset.size(split) == 0) continue;
    if (WorkersWithout(own) == workers) {
      return ProblemsStatus(
          {{"train.evaluate_on_own_data",
            absl::StrCat("no ", SplitName(split), " example is of a ",
                         own.by == DealtExamples::By::kGroup ? "group" : "class",
                         " that a worker trains on; hold out examples of every one, or set "
                         "train.evaluate_on_own_data to false")}},
          locations);
    }
    if (split == Split::kTest || dataset.size(Split::kTest) == 0) {
      notes->push_back(NoteOnOwnData(own, split));
    }
  }
  return plan;
}

}  // namespace starling
