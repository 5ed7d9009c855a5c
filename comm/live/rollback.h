// The rules by which a run that resumes waits for a later state, or says what it loses.
#ifndef COMM_LIVE_ROLLBACK_H_
#define COMM_LIVE_ROLLBACK_H_

#include <cstdint>
#include <string>
#include <vector>

#include "comm/live/job_report.h"
#include "comm/live/notes.pb.h"

namespace starling {

// Returns the sites without which `run` must not resume from the state of `reference`.
std::vector<int> SitesWithLaterState(const JobReport& reference, const live::Run& run);

// Says why a resume from `step` waits for those sites.
std::string RollbackWarning(int64_t step, const live::Run& run);

// Says what a resume from `step` loses, or returns "" if it is known to lose nothing.
std::string RollbackNotice(int64_t step, const live::Run& run);

// Says that `joiner` has steps which the run left behind when it resumed from `resumed_at`, or
// returns "".
std::string DiscardedStateNotice(const JobReport& joiner, const live::Run& run, int64_t resumed_at);

}  // namespace starling

#endif  // COMM_LIVE_ROLLBACK_H_
