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

// Another all-reduce replaces the exact one if it needs at most this share of its time for a loss.
inline constexpr double kMostTimeOfNarrower = 0.95;

// Local steps replace all-reduce if they need at most this share of the time of any width.
inline constexpr double kMostTimeOfLocalSteps = 0.9;

// What a method would make of a job.
struct MethodPrediction {
  std::string method;
  double step_ms = 0;
  double goodput = 0;  // as in IntervalChoice
  // The time that the fastest process alone needs for the same loss, over the time taken.
  double speedup = 0;
  bool is_extrapolated = false;             // The job has more workers than were ever measured.
  std::optional<IntervalChoice> timetable;  // of a method that makes local steps

  // These are of an all-reduce.
  double wait_ms = 0;
  double work_ms = 0;
  int bits = 0;          // if it is quantized
  double bucket_mb = 0;  // in MiB, if it wants larger buckets than the job has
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
  double codec_ms = 0;  // to encode and decode all of it once, or 0 for an estimate
};

// The all-reduce of comm/quantized_all_reduce.h, with the best number of buckets.
MethodCandidate QuantizedCandidate(int bits, const ModelSize& model);

inline constexpr char kExactMethod[] = "all-reduce";
inline constexpr char kBfloat16Method[] = "all-reduce in bfloat16";
inline constexpr char kRecipeMethod[] = "local steps";

// Returns those of method="auto" in one job, from the exact all-reduce to the narrowest, and then
// local steps if there is a `recipe`. It estimates their processor time, and takes only the
// fragments from that.
std::vector<MethodCandidate> CandidatesOfAuto(const JobMeasurement& job, const ModelSize& model,
                                              std::optional<LocalSteps> recipe);

// The predictions of all candidates, and the index of the one to run.
struct MethodChoice {
  std::vector<MethodPrediction> predictions;
  int chosen = 0;
};

// The candidates are in the order of CandidatesOfAuto. An all-reduce that is `running` and not
// exact stays unless another is clearly better, so that noise does not change it back and forth.
MethodChoice ChooseMethod(const JobMeasurement& job, const std::vector<MethodCandidate>& candidates,
                          int running = 0);

}  // namespace starling

#endif  // CLUSTER_METHOD_CHOICE_H_
