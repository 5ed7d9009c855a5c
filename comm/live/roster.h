// One process's part in the changes of members. Its own thread does the talking, however busy the
// training thread is: it raises alarms, freezes the exchanges, reports, and adopts entries.
//
// Between an entry's cut and its step the survivors go on without the lost sites. At that step the
// training thread applies the change (Next).
#ifndef COMM_LIVE_ROSTER_H_
#define COMM_LIVE_ROSTER_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/live/decision.h"
#include "comm/live/ledger.h"
#include "comm/live/link.h"
#include "comm/live/members.h"
#include "comm/live/once_store.h"

namespace starling {

struct RosterOptions {
  ProcessName name;
  int shards = 1;
  int workers_per_node = 1;  // which decides on the order of additions
  ChangeRules rules;
  absl::Duration grace = absl::InfiniteDuration();
  bool gossips = false;
  std::map<std::string, std::string> agreement;  // as in live::Report
  bool tells_changes = true;                     // whether the news include changes of members

  // The training thread calls both: the first with news for the user, and the second while it
  // waits, which ends with its error.
  std::function<void(const std::string&)> tell = [](const std::string&) {};
  std::function<absl::Status()> interruption = [] { return absl::OkStatus(); };

  std::string note = "";  // for `rules.misfit`, where Standing has none
};

// Thread-safe, but for what is marked as the training thread's.
class Roster {
 public:
  enum class Role {
    kOutside,    // has yet to apply
    kApplicant,  // waits for an entry that names it
    kLearner,    // downloads the state
    kMember,
    kDropped,  // trains alone until all of its site's processes are at one step
  };

  // What a report tells. It is written only through WhileOpen, so a report is the last word.
  struct Tally {
    int64_t begun = 0, held = 0, ended = 0;  // averages
    int64_t cut = 0;                         // as in live::Report
    ExchangeNumbers waits = {};              // for gossip, since the last change
    int64_t feed = -1, fed = 0;
    bool is_overwritten = false;  // the state with which this process has applied
  };

  struct Era {
    Role role = Role::kOutside;
    std::shared_ptr<LiveLink> link;      // null during a change
    const live::Entry* entry = nullptr;  // the latest, which is number `change`
    int64_t change = -1;
    bool is_applied = false;  // whether the training thread has applied all entries
    std::vector<int> lost;    // by those that it has not
    int64_t held = 0;
    absl::Duration grace;  // infinite while a newcomer may still be loading
  };

  Roster(RosterOptions options, std::unique_ptr<OnceStore> store, std::unique_ptr<Links> links);
  ~Roster();

  const RosterOptions& options() const { return options_; }
  int ProcessOf(int site, int shard) const { return site * options_.shards + shard; }
  int ProcessOf(int site) const { return ProcessOf(site, options_.name.shard); }
  std::vector<int> Siblings() const;  // the site's other processes

  Era Now();

  // Waits for an open link other than `old`, unless this process is no member any more.
  Era AwaitEra(const LiveLink* old);

  // Calls `change` and returns true if `link` is still open.
  bool WhileOpen(const LiveLink* link, absl::FunctionRef<void(Tally*)> change);

  int64_t BeginAverage();  // returns its number
  void EndAverage();
  int64_t AveragesBegun();

  // Counts a wait for gossip over `link`, which may be null. Returns whether that is still open.
  bool CountWait(const LiveLink* link, int64_t round);

  // Raises an alarm, if `link` is still open. Without suspects it is a roll call.
  void Suspect(const LiveLink* link, const std::vector<int>& sites);

  // Lets a learner of this process become a member.
  void NoteFed(int64_t feed, const ProcessName& learner);

  // Makes a change as soon as this process is a member. That entry and all later ones tell `wish`,
  // which is not 0, to all. Only the first one counts.
  void Wish(int wish);

  // Returns whether a change may have cut off an exchange, and is not applied yet.
  bool IsChanging();

  // Replace Standing::note for later reports, and return those of the sites that an entry names.
  void SetNote(std::string note);
  std::map<int, std::string> NotesOf(int64_t change);

  // Returns the number of the latest entry that starts a run, or -1. The first value that somebody
  // says for a `word` about that run stands.
  int64_t LastStart();
  void Say(int64_t start, const char* word, const std::string& value);
  std::optional<std::string> Heard(int64_t start, const char* word);

  // Hangs up for good.
  void Stop();

  // All that follows is the training thread's.

  // Returns the error that ends all waiting, and says now and then what a change waits for.
  absl::Status Poll();
  void Pause();  // until something has happened, or for a moment

  // As in Members. Next leaves the gifts to its caller, and sets `entry` to the change's.
  absl::StatusOr<Turn> Next(int64_t step, int64_t boundary, int64_t* entry);
  absl::Status AwaitStore();  // until all that stands in it is known
  void Apply(const Standing& standing);
  void Finish();
  std::vector<Faults::Change> History();
  const live::Entry& EntryOf(int64_t change);
  int64_t LastApplied();

  // Makes a learner a member, if `change` is the latest and `link` is open.
  bool Enter(const LiveLink* link, int64_t change, int64_t averages);

 private:
  using Lock = std::unique_lock<std::mutex>;
  Ledger::JobName job() const { return {options_.name.site, options_.name.job}; }
  int64_t change() const { return static_cast<int64_t>(entries_.size()); }
  const Ledger::Page& page() const { return ledger_.page(change()); }
  bool IsDone(int site) const;

  // These are the thread's. Those that take the lock release it meanwhile.
  void Run();
  bool Advance(Lock* lock);
  std::optional<live::Alarm> WantedAlarm() const;
  bool MayPutOffFreezing() const;
  void Freeze(Lock* lock);
  void Propose();
  void LookForClosedPorts(absl::Time now);
  void Adopt(const live::Entry& entry, Lock* lock);
  void Connect(const live::Entry& entry, Lock* lock);
  void LeaveOut(const live::Entry& entry);
  void CloseLink(Lock* lock);
  void Put(const std::string& key, const std::string& value);

  std::optional<Turn> TryNext(int64_t step, int64_t boundary, int64_t* entry);
  void StopOrApply(int64_t step, std::optional<Turn>* turn);
  void NoteApplied();
  void BecomeMember(int64_t change, int64_t averages);
  absl::Status CheckWait(absl::Time now);
  std::string WhatIsAwaited() const;
  void Fail(absl::StatusCode code, std::string message);

  const RosterOptions options_;
  std::unique_ptr<Links> links_;  // null once stopped

  // ThreadSanitizer must understand this, so threads share no absl::Status (comm/mailbox.h).
  std::mutex mutex_;
  std::condition_variable news_;  // for all threads
  bool has_news_ = false;         // for the roster's own
  absl::StatusCode failure_ = absl::StatusCode::kOk;
  std::string why_failed_, store_trouble_;

  Ledger ledger_;
  bool has_ledger_ = false;
  int wish_ = 0;
  StoreKeys unsent_;
  std::set<std::string> sent_;
  std::vector<const live::Entry*> entries_;

  Role role_ = Role::kOutside;
  Standing standing_;
  Tally tally_;
  int64_t step_ = -1, promise_ = 0;
  int64_t applied_ = 0;     // entries
  int64_t dropped_by_ = 0;  // an entry
  int64_t settled_at_ = 0;  // the step from which newcomers count as late too
  int failed_downloads_ = 0;
  bool is_quiet_ = false, is_done_ = false;

  std::shared_ptr<LiveLink> link_;
  bool is_open_ = false, has_reported_ = false;
  bool is_alarmed_ = false;  // on this link
  std::set<int> suspects_;
  std::vector<int> awaited_;
  std::set<std::string> gone_;
  std::map<std::string, std::future<bool>> knocks_;  // by job
  absl::Time knocked_ = absl::InfinitePast();

  std::vector<std::string> untold_;
  absl::Time waits_since_ = absl::InfiniteFuture(), told_ = absl::InfinitePast();

  std::unique_ptr<OnceStore> store_;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_ROSTER_H_
