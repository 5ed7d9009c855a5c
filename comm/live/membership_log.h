// The contents of the store, parsed. Change number n has the keys
//
//   n.alarm                     who is suspected, or who applies
//   n.busy                      The members live, and report once their average has ended.
//   n.report.SITE.JOB.SHARD     where each process has frozen, and where it listens from now on
//   n.greetK.SITE.JOB.SHARD     to which ports it could connect in its attempt number K
//   n.give_up                   The user lets the run resume without the sites that it waits for.
//   n.entry                     the members that follow, the cut, and the step at which they begin
//   n.fed.SITE.JOB.SHARD        The download that began with this change has caught up.
//   n.WORD                      what a member says about the run that this change has started
//   n.done.SITE.JOB.SHARD       A process has made its last step.
//
// A job is one start of a site. The names of a site's jobs sort by the time of that. Beside the
// pages lie the horizons (write_once_store.h), and ask.ID and answer.ID.JOB for `starling status`.
#ifndef COMM_LIVE_MEMBERSHIP_LOG_H_
#define COMM_LIVE_MEMBERSHIP_LOG_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "comm/live/notes.pb.h"

namespace starling {

// A store may hold a ledger of loops, and one of `starling train` with this before each key.
inline constexpr char kTrainLogPrefix[] = "train-";
inline constexpr char kGiveUpKey[] = "give_up", kAskPrefix[] = "ask.", kAnswerPrefix[] = "answer.";

struct ProcessName {
  int site = 0;
  std::string job;  // letters and digits
  int shard = 0;
};

std::string LogKey(int64_t change, const char* kind);
std::string LogKey(int64_t change, const char* kind, const ProcessName& process);

class MembershipLog {
 public:
  using JobName = std::pair<int, std::string>;  // with its site
  template <typename T>
  using ByShard = std::map<int, T>;

  struct Slot {
    std::optional<live::Alarm> alarm;
    bool is_busy = false;
    std::map<JobName, ByShard<live::Report>> reports;
    std::map<std::tuple<std::string, std::string, int>, bool, std::less<>>
        reaches;  // from job, to job, shard
    std::optional<live::Entry> entry;
    std::map<JobName, std::set<int>> caught_up;
    std::map<std::string, std::string> published;
    absl::Time first_update = absl::InfiniteFuture(), last_update = absl::InfiniteFuture();
  };

  // Returns DATA_LOSS for a value that does not parse, or an entry that differs from a known one.
  absl::Status Add(const std::string& key, const std::string& value, absl::Time now);

  bool Has(const std::string& key) const { return values_.count(key) > 0; }

  // Returns the number of the first entry from `change` on that is known, if there is any.
  std::optional<int64_t> EntryFrom(int64_t change) const;

  // References stay valid. One to an empty page does not see what is added later.
  const Slot& slot(int64_t change) const;
  const ByShard<live::Done>& done(const JobName& job) const;

 private:
  std::map<std::string, std::string> values_;  // empty but for entries
  std::map<int64_t, Slot> slots_;
  std::map<JobName, ByShard<live::Done>> done_;
};

}  // namespace starling

#endif  // COMM_LIVE_MEMBERSHIP_LOG_H_
