// `starling advise` says which topology to use on a cluster, and why, or which placement if the
// config cuts the model into stages, or which method if the profile is from the own loop. It also
// says what method="auto" would choose.
#include <cstdio>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/commands/prediction/predict_input.h"
#include "experiments/output/columns.h"
#include "experiments/prediction/advise.h"
#include "experiments/prediction/auto_advice.h"
#include "experiments/prediction/checked_range.h"
#include "experiments/prediction/method_advice.h"
#include "experiments/prediction/placements/placement_advice.h"

namespace starling {
namespace {

struct AdviseOptions {
  PredictionInputOptions input;
  int64_t target_steps = 10000;
  bool only_auto = false;
  bool is_sharded = false;
  bool json = false;

  void AddTo(Flags* flags) {
    input.AddTo(flags);
    flags->Add("target_steps", &target_steps, "steps in which All-Reduce reaches the target");
    flags->Add("auto", &only_auto, "print only what method=\"auto\" would choose in a script");
    flags->Add("sharded", &is_sharded, "as --auto, for HSDP with a replica in each machine");
    flags->Add("json", &json, "print JSON");
  }
};

absl::StatusOr<PlannedJob> PlannedJobOf(const PredictionInput& input, int64_t run_steps) {
  PlannedJob planned;
  planned.cluster = input.cluster;
  planned.model = input.model;
  planned.workers = input.workers;
  planned.run_steps = run_steps;
  const LoopProfile& loop = input.model.loop();
  if (loop.float64() || input.config.train().dtype() == Train::F64) planned.dtype = DType::kF64;
  if (loop.tensor_size() > 0) {
    ASSIGN_OR_RETURN(planned.layout, LayoutOfLoop(loop));
  } else {
    planned.layout = input.layout;
  }
  return planned;
}

absl::StatusOr<std::string> ChoiceOfAuto(const AdviseOptions& options,
                                         const PredictionInput& input) {
  ASSIGN_OR_RETURN(PlannedJob planned, PlannedJobOf(input, options.target_steps));
  planned.is_sharded = options.is_sharded;
  ASSIGN_OR_RETURN(const AutoAdvice advice, AdviseOnAuto(planned));
  return options.json ? AutoAdviceJson(advice) : AutoAdviceText(planned, advice);
}

// Follows a ranking, which stays of use if auto cannot be predicted. In JSON, a ranking is a list
// that has no place for it.
void AppendChoiceOfAuto(const AdviseOptions& options, const PredictionInput& input) {
  if (options.json) return;
  const absl::StatusOr<std::string> choice = ChoiceOfAuto(options, input);
  const std::string failure =
      absl::StrCat("method=\"auto\" is not predicted: ", choice.status().message());
  std::printf("\n%s", (choice.ok() ? *choice : RowText("note", failure, 8)).c_str());
}

absl::StatusOr<int> PrintOnlyChoiceOfAuto(const AdviseOptions& options,
                                          const PredictionInput& input) {
  if (input.config.pipeline().stages() > 1) {
    return absl::InvalidArgumentError("--auto: method=\"auto\" trains no pipeline");
  }
  ASSIGN_OR_RETURN(const std::string choice, ChoiceOfAuto(options, input));
  for (const std::string& note : input.notes) std::fprintf(stderr, "note: %s\n", note.c_str());
  std::printf("%s", choice.c_str());
  return 0;
}

// Ranks All-Reduce and gossip over every topology by the time in which they are predicted to reach
// a target. Of a pipeline it ranks the placements by the time of a step, and of the own loop the
// methods that its profile lists.
absl::StatusOr<int> PrintAdvice(const AdviseOptions& options, const Call& call) {
  if (options.target_steps < 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("--target_steps=", options.target_steps, ": at least 1"));
  }
  const double steps = static_cast<double>(options.target_steps);
  ASSIGN_OR_RETURN(PredictionInput input, ReadPredictionInput(options.input, call.built_in));
  const bool is_pipeline = input.config.pipeline().stages() > 1;
  const auto unchecked = BeyondCheckedRange(input.cluster, input.workers, is_pipeline);
  input.notes.insert(input.notes.end(), unchecked.begin(), unchecked.end());
  if (options.only_auto || options.is_sharded) return PrintOnlyChoiceOfAuto(options, input);
  if (options.json) {
    for (const auto& notes : {WhatPredictionsLeaveOut(input.config), unchecked}) {
      for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
    }
  }
  if (is_pipeline) {
    ASSIGN_OR_RETURN(const PlacementAdvice advice, AdvisePlacements(input));
    std::printf(
        "%s",
        (options.json ? PlacementAdviceJson(advice) : PlacementAdviceText(input, advice)).c_str());
    return 0;
  }
  if (input.model.loop().method_size() > 0) {
    if (!options.input.config.config.empty()) {
      return absl::InvalidArgumentError(
          "a profile of the own loop lists the methods to rank, so leave out --config; give others "
          "to profile(methods=...), or ask `starling predict`");
    }
    ASSIGN_OR_RETURN(const MethodAdvice advice, AdviseMethods(input));
    std::printf(
        "%s", (options.json ? MethodAdviceJson(advice) : MethodAdviceText(input, advice)).c_str());
    AppendChoiceOfAuto(options, input);
    return 0;
  }
  ASSIGN_OR_RETURN(const std::vector<Advice> advice, Advise(input, steps));
  std::printf("%s", (options.json ? AdviceJson(advice) : AdviceText(input, steps, advice)).c_str());
  AppendChoiceOfAuto(options, input);
  return 0;
}

const bool registered = RegisterVerb(
    {"advise", "advise --cluster=NAME_OR_FILE [--workers=N] [flags]",
     "recommend a topology or a method for a cluster", "the cluster is --cluster=NAME_OR_FILE"},
    PrintAdvice);

}  // namespace
}  // namespace starling
