// The terms on which a worker meets the others: what they must agree on, and how long a machine may
// be silent.
#ifndef EXPERIMENTS_LAUNCH_MEETING_TERMS_H_
#define EXPERIMENTS_LAUNCH_MEETING_TERMS_H_

#include <vector>

#include "absl/status/status.h"
#include "comm/processes/meeting.h"
#include "comm/processes/process_group.h"
#include "experiments/plan/plan.h"
#include "experiments/record/era_log.h"

namespace starling {

// Sets `network.silence`, `identity`, `misfit` and `notice` of `options`, whose `worker` and
// `network.sites` are set. Workers fit if their configs, their commits and the fingerprints that
// both have are equal. Of `plan` only the config and the fingerprints are read.
//
// Unless the config sets the silence, each of `eras` that began after a false alarm makes it four
// times as long.
absl::Status SetMeetingTerms(const Plan& plan, const std::vector<EraRecord>& eras,
                             Meeting::Options* options);

// Compares the same among processes that a launcher has started, which hold no meeting. All of
// `group` call it before they write anything, and all get FAILED_PRECONDITION if one does not fit.
absl::Status CheckAllFit(const Plan& plan, ProcessGroup* group);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_MEETING_TERMS_H_
