// The membership log: the store's keys, parsed into one slot per membership change. README.md lists
// the keys.
//
// A job is one incarnation of a site. The names of a site's jobs sort by their start time.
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

// The key prefix of the log of `starling train`. User loops have their own log, without a prefix.
inline constexpr char kTrainLogPrefix[] = "train-";
inline constexpr char kGiveUpKey[] = "give_up";
inline constexpr char kFinishedKey[] = "finished";
inline constexpr char kLeftPrefix[] = "left";  // followed by the site
inline constexpr char kAskPrefix[] = "ask.";
inline constexpr char kAnswerPrefix[] = "answer.";

// The identity of a process: its site, that site's incarnation, and its rank within the site.
struct ProcessName {
  int site = 0;
  std::string job;  // letters and digits
  int shard = 0;
};

std::string LogKey(int64_t change, const char* kind);
std::string LogKey(int64_t change, const char* kind, const ProcessName& process);

// A process's in-memory copy of the membership log.
class MembershipLog {
 public:
  using JobName = std::pair<int, std::string>;  // with its site
  template <typename T>
  using ByShard = std::map<int, T>;

  // All records of one membership change.
  struct Slot {
    std::optional<live::Alarm> alarm;
    bool is_busy = false;
    bool tells_stop_from_end = true;  // False for a stored entry that has not recorded its run.
    std::map<JobName, ByShard<live::Report>> reports;
    std::map<std::tuple<std::string, std::string, int>, bool, std::less<>>
        reaches;  // from job, to job, shard
    std::optional<live::Entry> entry;
    std::map<JobName, std::set<int>> caught_up;
    std::map<std::string, std::string> published;
    absl::Time first_update = absl::InfiniteFuture();
    absl::Time last_update = absl::InfiniteFuture();
  };

  // Returns DATA_LOSS for a value that does not parse, or an entry that differs from a known one.
  absl::Status Add(const std::string& key, const std::string& value, absl::Time now);

  bool Has(const std::string& key) const { return values_.count(key) > 0; }

  // Returns the number of the first entry from `change` on that is known, if there is any.
  std::optional<int64_t> EntryFrom(int64_t change) const;

  // References stay valid. One to an empty slot does not see what is added later.
  const Slot& slot(int64_t change) const;
  const ByShard<live::Done>& done(const JobName& job) const;

 private:
  std::map<std::string, std::string> values_;  // only entries keep their value
  std::map<int64_t, Slot> slots_;
  std::map<JobName, ByShard<live::Done>> done_;
};

}  // namespace starling

#endif  // COMM_LIVE_MEMBERSHIP_LOG_H_
