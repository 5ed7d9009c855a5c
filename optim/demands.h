// What a run may ask of its algorithm beyond plain mixing, and why an algorithm refuses it. Configs
// (experiments/plan/compatibility) and the engine both refuse by WhyRefused.
#ifndef OPTIM_DEMANDS_H_
#define OPTIM_DEMANDS_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "optim/algorithm.h"
#include "optim/worker.h"

namespace starling {

enum class AlgorithmDemand { kCompressor, kRounds, kStaleness, kMembership };

// Returns the cause, as words that can follow the algorithm's name, or "" if it meets the demand.
absl::string_view WhyRefused(AlgorithmDemand demand, const AlgorithmFacts& facts);

// Returns INVALID_ARGUMENT, with the option and the cause, unless all that `worker` demands is met.
absl::Status CheckDemands(const Worker& worker, const AlgorithmFacts& facts);

}  // namespace starling

#endif  // OPTIM_DEMANDS_H_
