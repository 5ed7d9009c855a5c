#include "experiments/training/rehearsal/rehearsal.h"

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/training/rehearsal/verify_mixing.h"

namespace starling {

absl::StatusOr<std::string> VerifyPlan(Plan* plan, const TextLocations& locations) {
  ASSIGN_OR_RETURN(std::string mixing, VerifyMixing(plan, locations));
  if (plan->dataset->Available().ok()) return mixing;
  return absl::StrCat("  dataset ", plan->config.dataset().name(),
                      ": not on this machine; taken as the config expects it\n", mixing);
}

}  // namespace starling
