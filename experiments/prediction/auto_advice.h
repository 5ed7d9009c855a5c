// What method="auto" of a script would choose, by the chooser that it calls itself
// (cluster/method_choice.h). A cluster and a model's profile stand in for its measurement.
#ifndef EXPERIMENTS_PREDICTION_AUTO_ADVICE_H_
#define EXPERIMENTS_PREDICTION_AUTO_ADVICE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/cluster.pb.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// A job that has not run.
struct PlannedJob {
  ClusterSpec cluster;  // complete
  ModelProfile model;   // complete; one that is not from a script is taken to train on GPUs
  int workers = 1;
  // The size of a compressed message follows from its tensors. Without any, they are large
  // matrices.
  Layout layout;
  DType dtype = DType::kF32;
  int64_t run_steps = 0;    // 0 if unknown
  bool is_sharded = false;  // by HSDP, with a replica in each machine
};

// A MethodPrediction of the chooser.
struct AutoCandidate {
  std::string method;
  std::optional<int64_t> interval;  // of the recipe
  double step_ms = 0;
  double speedup = 0;  // in the time to a loss, over one worker alone
  bool is_extrapolated = false;
};

struct AutoAdvice {
  std::vector<AutoCandidate> candidates;  // exact all-reduce first
  int chosen = 0;
  double steps_to_send = 0;  // the model, at the rate that an all-reduce reaches
  // Of a sharded job on several machines: FSDP2 over all workers, which is none of auto's choices.
  std::optional<AutoCandidate> without_replicas;
};

// Fails if this program lacks the recipe's algorithm or compressor, or if a step takes no time.
absl::StatusOr<AutoAdvice> AdviseOnAuto(const PlannedJob& planned);

// Returns the advice for people, in lines of at most 80 columns.
std::string AutoAdviceText(const PlannedJob& planned, const AutoAdvice& advice);

// {"method":..,"interval":..,"step_ms":..,"speedup":..,"extrapolated":..,"steps_to_send":..,
// "candidates":[..]}, in which each candidate has the first five keys. So does
// "without_replicas", if there is such a prediction.
std::string AutoAdviceJson(const AutoAdvice& advice);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_AUTO_ADVICE_H_
