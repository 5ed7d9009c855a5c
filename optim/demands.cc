#include "optim/demands.h"

#include "absl/strings/str_cat.h"
#include "core/status.h"

namespace starling {
namespace {

absl::string_view DemandName(AlgorithmDemand demand) {
  switch (demand) {
    case AlgorithmDemand::kCompressor:
      return "mixing.compressor";
    case AlgorithmDemand::kRounds:
      return "mixing.rounds";
    case AlgorithmDemand::kStaleness:
      return "mixing.staleness";
    case AlgorithmDemand::kMembership:
      break;
  }
  return "elastic membership";
}

absl::Status CheckDemand(AlgorithmDemand demand, const AlgorithmFacts& facts) {
  const absl::string_view why = WhyRefused(demand, facts);
  if (why.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(DemandName(demand), ": the algorithm ", why));
}

}  // namespace

absl::string_view WhyRefused(AlgorithmDemand demand, const AlgorithmFacts& facts) {
  switch (demand) {
    case AlgorithmDemand::kCompressor:
      return facts.takes_compressor ? "" : "exchanges what cannot be compressed";
    case AlgorithmDemand::kRounds:
      // Without a topology one round is exact, so further ones are dropped.
      return facts.TakesRounds() || !facts.needs_topology ? ""
                                                          : "mixes what arrives some steps later";
    case AlgorithmDemand::kStaleness:
      return facts.takes_staleness ? "" : "as configured mixes no stale values";
    case AlgorithmDemand::kMembership:
      break;
  }
  return facts.takes_membership ? "" : "cannot continue when workers leave or return";
}

absl::Status CheckDemands(const Worker& worker, const AlgorithmFacts& facts) {
  const MixingOptions& mixing = worker.mixing;
  const bool compresses = mixing.compressor != nullptr, repeats = mixing.rounds > 1;
  if (worker.is_live) RETURN_IF_ERROR(CheckDemand(AlgorithmDemand::kMembership, facts));
  if (compresses) RETURN_IF_ERROR(CheckDemand(AlgorithmDemand::kCompressor, facts));
  if (repeats) RETURN_IF_ERROR(CheckDemand(AlgorithmDemand::kRounds, facts));
  if (mixing.staleness == 0) return absl::OkStatus();
  RETURN_IF_ERROR(CheckDemand(AlgorithmDemand::kStaleness, facts));
  if (!compresses && !repeats) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("mixing.staleness is ", mixing.staleness, "; with ",
                   DemandName(compresses ? AlgorithmDemand::kCompressor : AlgorithmDemand::kRounds),
                   " it must be 0"));
}

}  // namespace starling
