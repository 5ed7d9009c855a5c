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

bool IsErrorFeedback(absl::string_view name) {
  return name == "left_out" || absl::EndsWith(name, "/left_out");
}

}  // namespace starling
