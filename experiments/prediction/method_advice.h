// Ranks the methods of a profile from the own loop (docs/predict.md) by the time of their steps.
//
// The own loop leaves the update to the script's step(), so it overlaps less than `starling train`:
//
//   plain all-reduce    sends each bucket during the backward pass, as DDP does
//   overlapped gossip   sends from the forward pass on, and on a GPU from the backward pass on
//   all others          send in step()
//
// The optimizer, the method's own work and whatever else the loop does overlap with nothing.
// Messages that overlap with passes lengthen these by their processor time.
#ifndef EXPERIMENTS_PREDICTION_METHOD_ADVICE_H_
#define EXPERIMENTS_PREDICTION_METHOD_ADVICE_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/prediction/predict.h"

namespace starling {

struct RankedMethod {
  std::string name;  // as the profile has it
  std::string algorithm;
  std::string topology;  // "none" if the algorithm takes none
  StepPrediction step;
  std::optional<double> method_ms;  // of mixing and compressing; absent if it was not measured
};

struct MethodAdvice {
  std::vector<RankedMethod> methods;  // the fastest first
  std::vector<std::string> notes;     // what was left out or is not counted, and why
};

// Returns the script's tensors. INVALID_ARGUMENT if the profile has none, or absurdly many.
absl::StatusOr<Layout> LayoutOfLoop(const LoopProfile& loop);

// Ranks input.model.loop().method(). INVALID_ARGUMENT names a method that is no valid config, or
// says that none of them fits these workers.
absl::StatusOr<MethodAdvice> AdviseMethods(const PredictionInput& input);

std::string MethodAdviceText(const PredictionInput& input, const MethodAdvice& advice);

// [{"method":..,"algorithm":..,"topology":..,"step_ms":..,"waiting_ms":..,"method_ms":..,
//   "sent_mb":..,"regime":..}]
std::string MethodAdviceJson(const MethodAdvice& advice);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_METHOD_ADVICE_H_
