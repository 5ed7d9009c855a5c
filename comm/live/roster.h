// One process's part in the changes of members. Its own thread does the talking, however busy the
// training thread is: it raises alarms, freezes the exchanges, reports, and adopts entries.
//
// Between an entry's cut and its step the survivors go on without the lost sites. At that step the
// training thread applies the change (Next). roster.cc has the own thread's part, roster_turns.cc
// that of the exchanges and steps, and roster_waits.cc what a process does while it waits.
#ifndef COMM_LIVE_ROSTER_H_
#define COMM_LIVE_ROSTER_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <future>
#include <list>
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
#include "comm/live/rules.h"

namespace starling {

struct RosterOptions {
  ProcessName name;
  int shards = 1;
  int workers_per_node = 1;  // which decides on the order of additions
  ChangeRules rules;
  absl::Duration grace = absl::InfiniteDuration();
  bool gossips = false;
  bool cuts_gossip = false;  // into pieces, for which each message must be as long as its receive
  std::map<std::string, std::string> agreement;  // as in live::Report
  bool tells_changes = true;                     // whether the news include changes of members

  // The training thread calls both: the first with news for the user, and the second while it
  // waits, which ends with its error.
  std::function<void(const std::string&)> tell = [](const std::string&) {};
  std::function<absl::Status()> interruption = [] { return absl::OkStatus(); };

  std::string note = "";  // for `rules.misfit`, where Standing has none
  std::string run_name = "";
  std::string ledger = "";  // precedes each key in the store

  // Whether a process that is out of the run for good ends its exchanges alone, so that its state
  // can still be saved. Only Next then returns the error.
  bool finishes_step = false;

  // Is asked during a long wait in which no data move. True ends this process's part in the run.
  std::function<bool()> wants_to_leave = [] { return false; };

  // For a trainer that saves only as a member. If this Wish is held up by the store or by a late
  // site, it decides by itself that it is the only member, and writes to the store no more.
  int wish_to_leave = 0;

  live::Lanes lanes = {};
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
    bool is_averaging = false;
    absl::Duration grace;            // infinite while a newcomer may still be loading
    bool awaits_stragglers = false;  // as in ChangeRules, and always during that time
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
  void Suspect(const LiveLink* link, const std::vector<int>& sites,
               live::Alarm::Cause cause = live::Alarm::LATE);

  void NoteLate(std::vector<int> sites);  // for which an exchange waits, if any
  void NoteAlone();  // An exchange that changes the state has ended without the members.

  // The state's place in its run. Set it before Apply, if the state was loaded.
  live::Origin origin();
  void SetOrigin(const live::Origin& origin);

  // The run has ended for a member that leaves after `total` steps, or after NoteEnd.
  void SetTotal(int64_t total);
  void NoteEnd();

  // Lets a learner of this process become a member.
  void NoteFed(int64_t feed, const ProcessName& learner);

  // Makes a change as soon as this process is a member. That entry and all later ones tell `wish`,
  // which is not 0, to all. Only the first one counts.
  void Wish(int wish);

  bool IsAnyWishApplied();  // which all members find from the same step on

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
  void Abandon(const std::string& why);  // Ends all waits, and waits for nothing.
  absl::Status failure();                // why this process is out of the run for good
  std::optional<int> lanes_of_run();     // if that is because it has another count

  // All that follows is the training thread's.

  // Returns the error that ends all waiting, and says now and then what is waited for.
  absl::Status Poll();
  absl::Status PollInStep();  // heeds `finishes_step`
  void EndWait(absl::Time begin);
  std::string ObstacleToAdmission();  // what the user has to attend to, or ""
  absl::Duration waited();            // in all waits that have ended
  void Pause();                       // until something has happened, or for a moment

  // As in Members. Next leaves the gifts to its caller, and sets `entry` to the change's.
  absl::StatusOr<Turn> Next(int64_t step, int64_t boundary, int64_t* entry);
  absl::Status AwaitStore();  // until all that stands in it is known
  void Apply(const Standing& standing);
  void Finish();
  std::vector<Faults::Change> History(int64_t last_entry = INT64_MAX);
  const live::Entry& EntryOf(int64_t change);
  int64_t LastApplied();

  // Makes a learner a member, if `change` is the latest and `link` is open. `history` is the
  // donor's, because a process reads only the latest entries.
  bool Enter(const LiveLink* link, int64_t change, int64_t averages, const Faults& history);

 private:
  using Lock = std::unique_lock<std::mutex>;
  static constexpr std::chrono::milliseconds kTick{50};
  Ledger::JobName job() const { return {options_.name.site, options_.name.job}; }
  int64_t change() const { return change_; }
  const live::Entry& entry(int64_t number) const { return *ledger_.page(number).entry; }
  const live::Entry& latest() const { return entry(change_ - 1); }
  const Ledger::Page& page() const { return ledger_.page(change()); }
  bool IsDone(int site) const;
  void OnKeys(const StoreKeys& keys);

  // These are the thread's. Those that take the lock release it meanwhile.
  void Run();
  bool Advance(Lock* lock);
  std::optional<live::Alarm> WantedAlarm() const;
  bool IsLeavingHeldUp();
  void Secede();
  bool IsPausing() const;
  void Greet();
  bool MayPutOffFreezing() const;
  bool AwaitsGreetings() const;
  void Freeze(Lock* lock);
  void Propose();
  void LookForClosedPorts(absl::Time now);
  void Adopt(const live::Entry& entry, Lock* lock);
  void Connect(const live::Entry& entry, Lock* lock);
  void LeaveOut(const live::Entry& entry);
  void MoveHorizon();
  void CloseLink(Lock* lock);
  void Put(const std::string& key, const std::string& value);

  std::optional<Turn> TryNext(int64_t step, int64_t boundary, int64_t* number);
  void StopOrApply(int64_t step, std::optional<Turn>* turn);
  void NoteApplied();
  void BecomeMember(int64_t change, int64_t averages);

  struct Wait {
    std::string what;
    std::vector<int> sites = {};
    bool is_transfer = false;
  };
  Wait WhatIsAwaited() const;
  bool CheckWait(absl::Time now);  // returns whether it is long, and no transfer
  live::Pulse Pulse() const;
  void Fail(absl::StatusCode code, std::string message);

  const RosterOptions options_;
  std::unique_ptr<Links> links_;  // null once stopped

  // ThreadSanitizer must understand this, so threads share no absl::Status (comm/mailbox.h).
  std::mutex mutex_;
  std::condition_variable news_;  // for all threads
  bool has_news_ = false;         // for the roster's own
  absl::StatusCode failure_ = absl::StatusCode::kOk;
  std::string why_failed_, store_trouble_;
  std::optional<int> lanes_of_run_;

  Ledger ledger_;
  bool has_ledger_ = false;
  int wish_ = 0;
  StoreKeys unsent_;
  StoreKeys sent_;
  absl::Time store_answered_;
  bool has_seceded_ = false;
  int64_t change_ = 0, last_start_ = -1, horizon_ = 0;
  std::vector<Faults::Change> history_;

  Role role_ = Role::kOutside;
  Standing standing_;
  live::Origin origin_;
  int64_t total_ = 0;
  Tally tally_;
  int64_t step_ = -1, promise_ = 0;
  int64_t applied_ = 0;     // entries
  int64_t dropped_by_ = 0;  // an entry
  int64_t settled_at_ = 0;  // the step from which newcomers count as late too
  bool is_quiet_ = false, is_done_ = false, is_end_ = false;
  bool is_left_behind_ = false;  // by members that went on

  RetryPauses pauses_{options_.rules};
  absl::Time next_try_ = absl::InfinitePast(), shut_out_since_ = absl::InfiniteFuture();
  std::string closed_port_;  // for which the last try has failed
  std::list<std::future<void>> greetings_;
  absl::Time next_greeting_ = absl::InfinitePast();
  std::set<std::string> greeted_;  // jobs, in this change

  std::shared_ptr<LiveLink> link_;
  bool is_open_ = false, has_reported_ = false;
  bool is_alarmed_ = false;  // on this link
  std::set<int> suspects_;
  live::Alarm::Cause cause_ = live::Alarm::UNREACHABLE;
  Pending pending_;
  std::set<std::string> gone_;
  std::map<std::string, std::future<bool>> knocks_;  // by job
  absl::Time knocked_ = absl::InfinitePast();

  std::vector<std::string> untold_;
  std::vector<int> late_;
  absl::Duration waited_;
  absl::Time unlimited_until_ = absl::InfinitePast();  // when it last waited without a limit
  absl::Time waits_since_ = absl::InfiniteFuture(), told_ = absl::InfinitePast();

  std::unique_ptr<OnceStore> store_;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_ROSTER_H_
