// The reports of a membership change grouped by job, with the results of reachability probes.
//
// A site that is not a member probes every other site and is probed by it: each process connects to
// the port of the same shard at the other site, and writes the result to the store.
#ifndef COMM_LIVE_JOB_REPORT_H_
#define COMM_LIVE_JOB_REPORT_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "comm/live/membership_log.h"
#include "comm/live/notes.pb.h"
#include "comm/live/rules.h"

namespace starling {

// The reports of all processes of one job in one membership change.
struct JobReport {
  bool is_member() const;
  int64_t step() const;  // -1 unless all processes have the same
  StateKind kind(const live::Run& run) const;
  bool has_diverged() const;  // whether it has finished an exchange alone
  bool Equals(const JobReport& other, const std::string& (live::Report::*digest)() const) const;

  // Returns in what this site's settings differ from those of `reference`, or "".
  std::string Disagreement(const JobReport& reference) const;

  // Returns whether it differs from `reference` only in its lanes, which it can change.
  bool NeedsLanesOf(const JobReport& reference) const;

  bool HasPendingProbe(const JobReport& other) const;

  // Names a port of `other` to which this site cannot connect, or returns "".
  std::string ClosedPortOf(const JobReport& other) const;

  const MembershipLog::Slot* slot = nullptr;
  int site = 0;
  std::string job;
  std::vector<const live::Report*> shards;
};

// Returns each site's latest job, if that has reported and is not done.
std::map<int, JobReport> JobReportsOf(const MembershipLog& log, int64_t change);

// Returns, by job, the addresses that `own` must probe. The change must have an alarm.
std::map<std::string, std::string> AddressesToProbe(const MembershipLog& log, int64_t change,
                                                    const ProcessName& own, bool is_member);

// Returns whether the applicant that raised the alarm and all members have probed one another on
// `shard`.
bool IsApplicantProbed(const MembershipLog& log, int64_t change, int shard);

}  // namespace starling

#endif  // COMM_LIVE_JOB_REPORT_H_
