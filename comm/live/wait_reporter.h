// Times the training thread's waits, and queues the messages that it is to show to the user.
#ifndef COMM_LIVE_WAIT_REPORTER_H_
#define COMM_LIVE_WAIT_REPORTER_H_

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "comm/live/wait_times.h"

namespace starling {

// One process's current wait, its past waits and its pending messages. It is not thread-safe.
class WaitReporter {
 public:
  WaitReporter(int site, const RemediesInUse& in_use) : site_(site), remedies_in_use_(in_use) {}

  void Notify(std::string message) { messages_.push_back(std::move(message)); }
  void NotifyOnce(const std::string& message);
  bool has_messages() const { return !messages_.empty(); }
  std::vector<std::string> TakeMessages() { return std::exchange(messages_, {}); }

  // Begins a wait, or continues the current one. `is_limited` says whether a time limit applies.
  void NoteWaiting(absl::Time now, bool is_limited);
  void ResetWait() { since_ = absl::InfiniteFuture(); }
  // Until `all_arrived`, the cause was slower sites.
  void EndWait(absl::Time begin, absl::Time now, WaitCause cause, absl::Time all_arrived);

  bool is_waiting() const { return since_ != absl::InfiniteFuture(); }
  absl::Duration CurrentWait(absl::Time now) const { return now - since_; }
  absl::Duration LimitedWait(absl::Time now) const;  // the part that counts towards the limit
  std::string Describe(absl::Time now, const std::string& awaited) const;
  void NotifyOfWait(absl::Time now, const std::string& awaited);  // each time that it has doubled

  void set_late_sites(std::vector<int> sites) { late_sites_ = std::move(sites); }
  const std::vector<int>& late_sites() const { return late_sites_; }

  void BeginStep(absl::Time now);  // Gives advice once, if the site keeps waiting.
  void ExcuseWaits() { unexcused_times_ = WaitTimes(); }
  void DiscountWaits(absl::Duration hidden);       // in the advice and in the training share
  absl::Duration total() const { return total_; }  // of the waits that have ended
  double TrainingShare(absl::Time now, bool counts_current_wait) const;

 private:
  const int site_;
  const RemediesInUse remedies_in_use_;
  std::vector<std::string> messages_;
  std::set<std::string> shown_once_;

  absl::Time since_ = absl::InfiniteFuture();
  absl::Time unlimited_until_ = absl::InfinitePast();
  absl::Time last_notified_ = absl::InfinitePast();
  std::vector<int> late_sites_;

  absl::Duration total_;
  WaitTimes times_;
  WaitTimes unexcused_times_;
  bool has_advised_ = false;
};

}  // namespace starling

#endif  // COMM_LIVE_WAIT_REPORTER_H_
