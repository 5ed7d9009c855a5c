// One process's part in the changes of members. Its own thread does the talking, however busy the
// training thread is: it raises alarms, freezes the exchanges, reports, and adopts entries.
//
// Between an entry's cut and its step the survivors go on without the lost sites. At that step the
// training thread applies the change (Next). membership_agent.cc has the own thread's part,
// membership_agent_steps.cc that of the exchanges and steps, and membership_agent_waits.cc what a
// process does while it waits.
#ifndef COMM_LIVE_MEMBERSHIP_AGENT_H_
#define COMM_LIVE_MEMBERSHIP_AGENT_H_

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
#include "comm/live/link.h"
#include "comm/live/members.h"
#include "comm/live/membership_log.h"
#include "comm/live/rules.h"
#include "comm/live/write_once_store.h"

namespace starling {

struct MembershipOptions {
  ProcessName name;
  int shards = 1;
  int workers_per_node = 1;  // which decides on the order of additions
  ChangeRules rules;
  absl::Duration grace = absl::InfiniteDuration();
  bool gossips = false;
  bool splits_gossip = false;  // into pieces, for which each message must be as long as its receive
  std::map<std::string, std::string> agreement;  // as in live::Report
  bool notifies_changes = true;                  // whether the news include changes of members

  // The training thread calls both: the first with news for the user, and the second while it
  // waits, which ends with its error.
  std::function<void(const std::string&)> notify = [](const std::string&) {};
  std::function<absl::Status()> interruption = [] { return absl::OkStatus(); };

  std::string note = "";  // for `rules.misfit`, where JoinState has none
  std::string run_name = "";
  std::string log_prefix = "";  // precedes each key in the store

  // Whether a process that is out of the run for good ends its exchanges alone, so that its state
  // can still be saved. Only Next then returns the error.
  bool finishes_step = false;

  // Is asked during a long wait in which no data move. True ends this process's part in the run.
  std::function<bool()> wants_to_leave = [] { return false; };

  // For a trainer that saves only as a member. If this RequestStop is held up by the store or by a
  // late site, it decides by itself that it is the only member, and writes to the store no more.
  int leave_reason = 0;

  live::Lanes lanes = {};
};

// Thread-safe, but for what is marked as the training thread's.
class MembershipAgent {
 public:
  enum class Role {
    kOutside,    // has yet to apply
    kApplicant,  // waits for an entry that names it
    kLearner,    // downloads the state
    kMember,
    kDropped,  // trains alone until all of its site's processes are at one step
  };

  // What a report tells. It is written only through WhileOpen, so a report is the last word.
  struct Counters {
    int64_t begun = 0, held = 0, ended = 0;  // averages
    int64_t cut = 0;                         // as in live::Report
    ExchangeNumbers waits = {};              // for gossip, since the last change
    int64_t transfer_id = -1, received_pieces = 0;
    bool is_overwritten = false;  // the state with which this process has applied
  };

  struct View {
    Role role = Role::kOutside;
    std::shared_ptr<LiveLink> link;      // null during a change
    const live::Entry* entry = nullptr;  // the latest, which is number `change`
    int64_t change = -1;
    bool is_applied = false;  // whether the training thread has applied all entries
    std::vector<int> lost;    // by those that it has not
    int64_t held = 0;
    bool is_in_transaction = false;
    absl::Duration grace;            // infinite while a newcomer may still be loading
    bool awaits_stragglers = false;  // as in ChangeRules, and always during that time
  };

  MembershipAgent(MembershipOptions options, std::unique_ptr<WriteOnceStore> store,
                  std::unique_ptr<LinkFactory> links);
  ~MembershipAgent();

  const MembershipOptions& options() const { return options_; }
  int ProcessOf(int site, int shard) const { return site * options_.shards + shard; }
  int ProcessOf(int site) const { return ProcessOf(site, options_.name.shard); }
  std::vector<int> LocalPeers() const;  // the site's other processes

  View CurrentView();

  // Waits for an open link other than `old`, unless this process is no member any more.
  View AwaitView(const LiveLink* old);

  // Calls `change` and returns true if `link` is still open.
  bool WhileOpen(const LiveLink* link, absl::FunctionRef<void(Counters*)> change);

  int64_t BeginTransaction();  // returns its number
  void EndTransaction();
  int64_t TransactionsBegun();

  // Counts a wait for gossip over `link`, which may be null. Returns whether that is still open.
  bool CountWait(const LiveLink* link, int64_t round);

  // Raises an alarm, if `link` is still open. Without suspects it is a roll call.
  void Suspect(const LiveLink* link, const std::vector<int>& sites,
               live::Alarm::Cause cause = live::Alarm::LATE);

  void NoteLate(std::vector<int> sites);  // for which an exchange waits, if any
  void NoteAlone();  // An exchange that changes the state has ended without the members.

  // The state's place in its run. Set it before RequestJoin, if the state was loaded.
  live::Origin origin();
  void SetOrigin(const live::Origin& origin);

  // The run has ended for a member that leaves after `total` steps, or after NoteEnd.
  void SetTotal(int64_t total);
  void NoteEnd();

  // Lets a learner of this process become a member.
  void NoteCaughtUp(int64_t transfer_id, const ProcessName& learner);

  // Makes a change as soon as this process is a member. That entry and all later ones tell
  // `reason`, which is not 0, to all. Only the first one counts.
  void RequestStop(int reason);

  bool IsStopAgreed();  // which all members find from the same step on

  // Returns whether a change may have cut off an exchange, and is not applied yet.
  bool IsChanging();

  // Replace JoinState::note for later reports, and return those of the sites that an entry names.
  void SetNote(std::string note);
  std::map<int, std::string> NotesOf(int64_t change);

  // Returns the number of the latest entry that starts a run, or -1. The first value that somebody
  // says for a `name` about that run stands.
  int64_t LastStart();
  void Publish(int64_t start, const char* name, const std::string& value);
  std::optional<std::string> PublishedValue(int64_t start, const char* name);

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
  absl::StatusOr<StepAction> Next(int64_t step, int64_t boundary, int64_t* entry);
  absl::Status AwaitStore();  // until all that stands in it is known
  void RequestJoin(const JoinState& join_state);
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
  MembershipLog::JobName job() const { return {options_.name.site, options_.name.job}; }
  int64_t change() const { return change_; }
  const live::Entry& entry(int64_t number) const { return *log_.slot(number).entry; }
  const live::Entry& latest() const { return entry(change_ - 1); }
  const MembershipLog::Slot& slot() const { return log_.slot(change()); }
  bool IsDone(int site) const;
  void OnKeys(const StoreKeys& keys);

  // These are the thread's. Those that take the lock release it meanwhile.
  void Run();
  bool Advance(Lock* lock);
  std::optional<live::Alarm> WantedAlarm() const;
  bool IsLeaveBlocked();
  void ContinueAlone();
  bool IsBackingOff() const;
  void ProbeReachability();
  bool MayDeferReport() const;
  bool AwaitsProbes() const;
  void SuspendAndReport(Lock* lock);
  void Propose();
  void ProbeLiveness(absl::Time now);
  void Adopt(const live::Entry& entry, Lock* lock);
  void Connect(const live::Entry& entry, Lock* lock);
  void HandleExclusion(const live::Entry& entry);
  void MoveHorizon();
  void CloseLink(Lock* lock);
  void Put(const std::string& key, const std::string& value);

  std::optional<StepAction> TryNext(int64_t step, int64_t boundary, int64_t* number);
  void StopOrRejoin(int64_t step, std::optional<StepAction>* action);
  void NoteApplied();
  void BecomeMember(int64_t change, int64_t averages);

  struct Wait {
    std::string what;
    std::vector<int> sites = {};
    bool is_transfer = false;
  };
  Wait WhatIsAwaited() const;
  bool CheckWait(absl::Time now);  // returns whether it is long, and no transfer
  live::Pulse SiteStatus() const;
  void Fail(absl::StatusCode code, std::string message);

  const MembershipOptions options_;
  std::unique_ptr<LinkFactory> links_;  // null once stopped

  // ThreadSanitizer must understand this, so threads share no absl::Status (comm/mailbox.h).
  std::mutex mutex_;
  std::condition_variable wakeup_;  // for all threads
  bool has_work_ = false;           // for the roster's own
  absl::StatusCode failure_ = absl::StatusCode::kOk;
  std::string why_failed_, store_error_;
  std::optional<int> lanes_of_run_;

  MembershipLog log_;
  bool has_log_ = false;
  int stop_reason_ = 0;
  StoreKeys unsent_;
  StoreKeys sent_;
  absl::Time store_answered_;
  bool is_alone_ = false;
  int64_t change_ = 0, last_start_ = -1, horizon_ = 0;
  std::vector<Faults::Change> history_;

  Role role_ = Role::kOutside;
  JoinState join_state_;
  live::Origin origin_;
  int64_t total_ = 0;
  Counters counters_;
  int64_t step_ = -1, promise_ = 0;
  int64_t applied_ = 0;     // entries
  int64_t dropped_by_ = 0;  // an entry
  int64_t settled_at_ = 0;  // the step from which newcomers count as late too
  bool is_quiet_ = false, is_done_ = false, is_end_ = false;
  bool is_left_behind_ = false;  // by members that went on

  RetryBackoff backoff_{options_.rules};
  absl::Time next_try_ = absl::InfinitePast(), shut_out_since_ = absl::InfiniteFuture();
  std::string closed_port_;  // for which the last try has failed
  std::list<std::future<void>> reachability_probes_;
  absl::Time next_reachability_probe_ = absl::InfinitePast();
  std::set<std::string> probed_jobs_;  // jobs, in this change

  std::shared_ptr<LiveLink> link_;
  bool is_open_ = false, has_reported_ = false;
  bool is_alarmed_ = false;  // on this link
  std::set<int> suspects_;
  live::Alarm::Cause cause_ = live::Alarm::UNREACHABLE;
  PendingDecision pending_;
  std::set<std::string> gone_;
  std::map<std::string, std::future<bool>> liveness_probes_;  // by job
  absl::Time last_liveness_probe_ = absl::InfinitePast();

  std::vector<std::string> notifications_;
  std::vector<int> late_;
  absl::Duration waited_;
  absl::Time unlimited_until_ = absl::InfinitePast();  // when it last waited without a limit
  absl::Time waits_since_ = absl::InfiniteFuture(), last_notified_ = absl::InfinitePast();

  std::unique_ptr<WriteOnceStore> store_;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_MEMBERSHIP_AGENT_H_
