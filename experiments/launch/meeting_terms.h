// What the workers of a run must have in common, and how those of backend "tcp" meet if all are
// needed.
#ifndef EXPERIMENTS_LAUNCH_MEETING_TERMS_H_
#define EXPERIMENTS_LAUNCH_MEETING_TERMS_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/processes/fixed_meeting.h"
#include "comm/processes/process_group.h"
#include "experiments/plan/plan.h"

namespace starling {

// Workers fit if their configs, their commits and the fingerprints that both have are equal. Misfit
// returns why `worker` does not fit `other`, or "".
std::string IdentityOf(Experiment config, const Fingerprints& fingerprints);
std::string Misfit(int worker, const std::string& identity, int other, const std::string& others);

// Returns for how long a machine may be silent, which is `usual` unless the config says otherwise.
absl::Duration SilenceOf(const Experiment& config, absl::Duration usual);

// Opens the meeting of all workers, at the sites of `network` or else in the run directory. Calls
// `on_long_wait` once if the others take long.
absl::StatusOr<std::unique_ptr<FixedMeeting>> OpenMeeting(
    const Plan& plan, const std::string& run_directory, const Network& network,
    const std::function<void()>& on_long_wait);

// Compares processes that a launcher has started, which hold no meeting. All of `group` call it
// before they write anything, and all get FAILED_PRECONDITION if one does not fit.
absl::Status CheckAllFit(const Plan& plan, ProcessGroup* group);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_MEETING_TERMS_H_
