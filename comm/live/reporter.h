// The jobs that have reported in a change, and which of them can connect to which.
//
// A site that is no member and each other site greet each other: every process connects to the
// port of the same shard there, and writes the outcome into the store.
#ifndef COMM_LIVE_REPORTER_H_
#define COMM_LIVE_REPORTER_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "comm/live/ledger.h"
#include "comm/live/notes.pb.h"
#include "comm/live/rules.h"

namespace starling {

// A job of which all processes have reported.
struct Reporter {
  bool is_member() const;
  int64_t step() const;  // -1 unless all processes have the same
  StateKind kind(const live::Run& run) const;
  bool has_parted() const;  // as in live::Origin
  bool Equals(const Reporter& other, const std::string& (live::Report::*digest)() const) const;

  // Returns in what this site's settings differ from those of `lead`, or "".
  std::string Disagreement(const Reporter& lead) const;

  // Returns whether it differs from `lead` only in its lanes, which it can change.
  bool NeedsLanesOf(const Reporter& lead) const;

  bool OwesGreeting(const Reporter& other) const;

  // Names a port of `other` to which this site cannot connect, or returns "".
  std::string ClosedPortOf(const Reporter& other) const;

  const Ledger::Page* page = nullptr;
  int site = 0;
  std::string job;
  std::vector<const live::Report*> shards;
};

// Returns each site's latest job, if that has reported and is not done.
std::map<int, Reporter> ReportersOf(const Ledger& ledger, int64_t change);

// Returns by job the addresses that `own` has to greet in a change, which has an alarm.
std::map<std::string, std::string> AddressesToGreet(const Ledger& ledger, int64_t change,
                                                    const ProcessName& own, bool is_member);

// Returns whether `shard` of all members and of the site that has raised the alarm have greeted.
bool IsApplicantGreeted(const Ledger& ledger, int64_t change, int shard);

}  // namespace starling

#endif  // COMM_LIVE_REPORTER_H_
