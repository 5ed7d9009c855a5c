// `starling predict` predicts the step times of algorithms and topologies on a cluster, for which
// it only needs a description of the cluster.
#include <cstdio>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/commands/prediction/predict_input.h"
#include "experiments/prediction/crossover_map.h"
#include "experiments/prediction/predict.h"
#include "experiments/prediction/predict_text.h"
#include "experiments/record/record_files.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

struct PredictOptions {
  PredictionInputOptions input;
  std::string sweep, csv, svg;
  bool json = false;

  void AddTo(Flags* flags) {
    input.AddTo(flags);
    flags->Add("sweep", &sweep,
               "map the fastest method over parameters: nodes=2:64 nic_gbps=1:400 jitter=0:0.3; "
               "FROM:TO, FROM:TO:POINTS or A,B,C of any cluster parameter, compute_ms or model_mb");
    flags->Add("csv", &csv, "with --sweep: a file to write the points to");
    flags->Add("svg", &svg, "with --sweep: a file to draw the map into");
    flags->Add("json", &json, "print JSON");
  }
};

absl::StatusOr<int> PrintMap(const PredictOptions& options, const PredictionInput& input,
                             std::vector<std::string> words) {
  words.insert(words.begin(), options.sweep);
  ASSIGN_OR_RETURN(const std::vector<CrossoverAxis> axes, ParseAxes(words));
  ASSIGN_OR_RETURN(const CrossoverMap map, MapCrossovers(input, axes));
  for (const auto& [file, text] :
       {std::pair(options.csv, CrossoverCsv(map)), {options.svg, CrossoverSvg(map)}}) {
    if (!file.empty()) RETURN_IF_ERROR(WriteFileAtomically(UserPath(file), text));
  }
  std::printf("%s", (options.json ? CrossoverJson(map) : CrossoverText(map)).c_str());
  return 0;
}

absl::StatusOr<int> PrintPrediction(const PredictOptions& options, const Call& call) {
  if (options.sweep.empty() && !call.words.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("predict takes no \"", call.words[0], "\"; axes of a map follow --sweep"));
  }
  if (options.sweep.empty() && !(options.csv.empty() && options.svg.empty())) {
    return absl::InvalidArgumentError("--csv and --svg write the map of a --sweep");
  }
  const std::vector<std::string> inputs = {options.input.config.config, options.input.cluster,
                                           options.input.model.model};
  RETURN_IF_ERROR(CheckMayReplace("--csv", options.csv, inputs));
  RETURN_IF_ERROR(CheckMayReplace("--svg", options.svg, inputs));
  ASSIGN_OR_RETURN(const PredictionInput input, ReadPredictionInput(options.input, call.built_in));
  if (options.json) {
    for (const std::string& note : WhatPredictionsLeaveOut(input.config)) {
      std::fprintf(stderr, "note: %s\n", note.c_str());
    }
  }
  if (input.config.pipeline().stages() > 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("predict compares how whole models are mixed, and pipeline.stages is ",
                     input.config.pipeline().stages(), "; `starling advise` predicts pipelines"));
  }
  if (!options.sweep.empty()) return PrintMap(options, input, call.words);
  RETURN_IF_ERROR(CheckPredictedWorkers(input.workers));
  const Candidates candidates = AllCandidates(input);
  ASSIGN_OR_RETURN(
      const PredictionTable table,
      PredictAll(input, candidates.legal, OptionsFor(input.workers, input.config.seed())));
  std::printf("%s", (options.json ? PredictionJson(table)
                                  : PredictionText(input, table, candidates.left_out))
                        .c_str());
  return 0;
}

const bool registered = RegisterVerb(
    {"predict", "predict --cluster=NAME_OR_FILE [--config=FILE] [flags]",
     "predict step times on a cluster from the performance model", "", Verb::kAnyNumber},
    PrintPrediction);

}  // namespace
}  // namespace starling
