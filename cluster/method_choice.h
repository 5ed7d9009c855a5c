// Chooses among training methods from one measurement of a job. method="auto", `starling advise`
// and `starling doctor` all call ChooseMethod, so they agree.
#ifndef CLUSTER_METHOD_CHOICE_H_
#define CLUSTER_METHOD_CHOICE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cluster/interval_choice.h"
#include "cluster/job_measurement.h"

namespace starling {

// Another method replaces the running one if it needs at most this share of its time for a loss.
inline constexpr double kMostTimeOfSuccessor = 0.9;

// What a method would make of a job.
struct MethodPrediction {
  std::string method;
  double step_ms = 0;
  double goodput = 0;  // as in IntervalChoice
  // The time that the fastest process alone needs for the same loss, over the time taken.
  double speedup = 0;
  bool is_extrapolated = false;             // The job has more workers than were ever measured.
  std::optional<IntervalChoice> timetable;  // of a method that makes local steps
};

// A candidate knows its method's traffic, its processor time, and what its step is worth.
using MethodCandidate = std::function<MethodPrediction(const JobMeasurement&)>;

// All-reduce of all processes in every step. It takes `time_share` of the exact one's time, and
// to convert the gradients takes `conversion_ms`.
MethodCandidate AllReduceCandidate(std::string method, double time_share, double conversion_ms);

// A worker for each node, with exact all-reduce inside.
MethodCandidate LocalStepsCandidate(std::string method, LocalSteps recipe);

// A model whose costs are not measured yet.
struct ModelSize {
  double parameters = 0;
  double item_bytes = 4;  // of a gradient's entry
  double message_mb = 0;  // of the whole model, in the compressor of the recipe
  bool on_gpu = false;
};

inline constexpr char kExactMethod[] = "all-reduce";
inline constexpr char kBfloat16Method[] = "all-reduce in bfloat16";
inline constexpr char kRecipeMethod[] = "local steps";

// Returns those of method="auto" in one job, in the order in which it may pass through them. It
// estimates their processor time, and takes only the fragments from `recipe`.
std::vector<MethodCandidate> CandidatesOfAuto(const JobMeasurement& job, const ModelSize& model,
                                              LocalSteps recipe);

// The predictions of all candidates, and the index of the one to run.
struct MethodChoice {
  std::vector<MethodPrediction> predictions;
  int chosen = 0;
};

// The first candidate is the running one. Each further one is less exact or less certain, so it
// wins only if it is clearly sooner at a loss than the winner among those before it.
MethodChoice ChooseMethod(const JobMeasurement& job,
                          const std::vector<MethodCandidate>& candidates);

}  // namespace starling

#endif  // CLUSTER_METHOD_CHOICE_H_
