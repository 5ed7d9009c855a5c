#include "optim/algorithm.h"

#include "absl/strings/match.h"

namespace starling {

absl::Status Algorithm::OnNewParameters() {
  return absl::UnimplementedError(
      "this algorithm cannot continue from other parameters than its own");
}

absl::Status Algorithm::OnMembership(const Membership&) {
  return absl::UnimplementedError("this algorithm cannot continue when workers leave or return");
}

AlgorithmFacts CurrentFacts(const Algorithm& algorithm) {
  AlgorithmFacts facts = algorithm.facts();
  if (facts.launch == Moment::kNever) return facts;
  facts.exchange.starts = facts.launch;
  facts.exchange.needed = facts.needed;
  facts.exchange.steps_later = facts.needed_steps_later;
  facts.exchange.vectors = facts.vectors_per_message;
  facts.exchange.groups_as_edges = facts.groups_as_edges;
  facts.takes_compressor = false;
  return facts;
}

bool IsErrorFeedback(absl::string_view name) {
  return name == "left_out" || absl::EndsWith(name, "/left_out");
}

}  // namespace starling
