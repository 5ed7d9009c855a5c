// The per-process state machine of the membership protocol (README.md).
//
// A background thread raises alarms, suspends exchanges, reports and adopts entries, however busy
// the training thread is. Between an entry's cut and its step, the survivors continue without the
// failed sites. At that step the training thread applies the change in Next.
#ifndef COMM_LIVE_MEMBERSHIP_AGENT_H_
#define COMM_LIVE_MEMBERSHIP_AGENT_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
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
#include "comm/live/port_prober.h"
#include "comm/live/rules.h"
#include "comm/live/wait_reporter.h"
#include "comm/live/wait_times.h"
#include "comm/live/write_once_store.h"

namespace starling {

// The identity, settings and callbacks of a MembershipAgent.
struct MembershipOptions {
  ProcessName name;
  int shards = 1;
  int workers_per_node = 1;  // which decides on the order of additions
  ChangeRules rules;
  absl::Duration grace = absl::InfiniteDuration();
  bool gossips = false;
  // Whether gossip is sent in pieces. Each message must then be as long as its receive buffer.
  bool splits_gossip = false;
  std::map<std::string, std::string> agreement;  // as in live::Report
  bool notifies_changes = true;                  // whether `notify` reports membership changes

  // The training thread calls both. `notify` shows a message to the user. `interruption` is polled
  // during waits, and an error from it ends the wait.
  std::function<void(const std::string&)> notify = [](const std::string&) {};
  std::function<absl::Status()> interruption = [] { return absl::OkStatus(); };

  std::string note = "";  // The input of `rules.incompatibility`, unless JoinState has a note.
  std::string run_name = "";
  std::string log_prefix = "";  // precedes each key in the store

  // Whether a process that is out of the run permanently ends its exchanges alone, so that its
  // state can still be saved. Only Next then returns the error.
  bool finishes_step = false;

  // Polled during a long wait without progress. If it returns true, this process leaves the run.
  std::function<bool()> wants_to_leave = [] { return false; };

  // The reason of RequestStop that means that this site leaves, or 0. If the store or a late site
  // blocks that request, the process makes itself the only member and stops writing to the store.
  // This lets a trainer finish that saves only as a member.
  int leave_reason = 0;

  live::Lanes lanes = {};
  std::string site_name = "";
  RemediesInUse remedies_in_use = {};
};

// Runs the membership protocol for one process. It is thread-safe, except for the methods that are
// reserved for the training thread.
class MembershipAgent {
 public:
  // The process's state in the protocol.
  enum class Role {
    kOutside,    // has not asked to join yet
    kApplicant,  // waits for an entry that names it
    kLearner,    // downloads the state
    kMember,
    kDropped,  // trains alone until all of its site's processes are at one step
  };

  // The progress of exchanges and state transfer that a report contains. Results are recorded
  // through WhileOpen, so none can be added after the report.
  struct Counters {
    int64_t begun = 0, held = 0, ended = 0;  // transactions
    int64_t cut = 0;                         // as in live::Report
    ExchangeNumbers waits = {};              // for gossip, since the last change
    int64_t begun_at_change = 0;             // transactions before the last applied change
    int64_t transfer_id = -1;
    int64_t received_pieces = 0;
    bool is_overwritten = false;  // whether the state that it asked to join with is gone
  };

  // A snapshot of the current membership and of this process's role and link.
  struct View {
    Role role = Role::kOutside;
    std::shared_ptr<LiveLink> link;      // null during a change
    const live::Entry* entry = nullptr;  // the latest, which is number `change`
    int64_t change = -1;
    bool is_applied = false;  // whether the training thread has applied all entries
    std::vector<int> lost;    // the sites removed by entries that are not applied yet
    int64_t held = 0;
    bool is_in_transaction = false;
    bool is_settling = false;  // whether a newcomer may still be loading
    absl::Duration grace;      // infinite during that time
  };

  MembershipAgent(MembershipOptions options, std::unique_ptr<WriteOnceStore> store,
                  std::unique_ptr<LinkFactory> links);
  ~MembershipAgent();

  const MembershipOptions& options() const { return options_; }
  int ProcessOf(int site, int shard) const { return site * options_.shards + shard; }
  int ProcessOf(int site) const { return ProcessOf(site, options_.name.shard); }
  std::vector<int> LocalPeers() const;                       // the site's other processes
  std::vector<int> PeersIn(const live::Entry& entry) const;  // this shard at the other members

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

  // Raises an alarm, if `link` is still open. Without suspects, it makes all members report, which
  // reveals those that have failed. `limit` names the setting that late sites have exceeded.
  void Suspect(const LiveLink* link, const std::vector<int>& sites,
               live::Alarm::Cause cause = live::Alarm::LATE, const char* limit = kTimeoutSetting);

  void NoteLate(std::vector<int> sites);  // for which an exchange waits, if any
  void NoteAlone();  // An exchange that changes the state has ended without the members.

  // The run that the training state comes from. Set it before RequestJoin if the state was loaded.
  live::Origin origin();
  void SetOrigin(const live::Origin& origin);

  // The run has ended for a member that leaves after `total` steps, or after NoteEnd.
  void SetTotal(int64_t total);
  void NoteEnd();

  // Sets what later reports say about the site, besides the version of Starling.
  void SetProperties(std::vector<live::Property> properties);

  // Sets whether later reports refuse the idle steps of a script's method="auto".
  void SetNeverIdles(bool never_idles) { never_idles_ = never_idles; }

  // Sets what `starling status` says about this site's part in the outer steps.
  void SetContribution(double weight, int64_t rejections);

  // The times of the method's exchanges, also of those for which nobody has waited.
  void AddExchange(absl::Time begin, absl::Time all_arrived);
  ExchangeTimes exchange_times();

  // A site that is about to leave gives way if its calls differ from those of the others.
  void SetStopping(bool is_stopping) { is_stopping_ = is_stopping; }
  bool is_stopping() const { return is_stopping_; }

  // Says that training is over if this process leaves after `steps` steps. For a member that is an
  // early stop. A process that has not joined has loaded the run's final state, and reports that.
  void NoteFinalStep(int64_t steps);

  // Records that a learner of this donor has caught up, so that it can become a member.
  void NoteCaughtUp(int64_t transfer_id, const ProcessName& learner);

  // Starts a change, once this process is a member, that announces `reason` to all members. Later
  // entries repeat it. `reason` must not be 0, and only the first call counts.
  void RequestStop(int reason);

  bool IsStopAgreed();  // becomes true at the same step in all members

  // Returns whether a change may have cut off an exchange, and is not applied yet.
  bool IsChanging();

  // SetNote replaces JoinState::note in later reports. NotesOf returns the notes of an entry's
  // sites.
  void SetNote(std::string note);
  std::map<int, std::string> NotesOf(int64_t change);

  // LastStart returns the number of the latest entry that starts a run, or -1. Members can publish
  // named values about that run, and the first value for a name wins.
  int64_t LastStart();
  void Publish(int64_t start, const char* name, const std::string& value);
  std::optional<std::string> PublishedValue(int64_t start, const char* name);

  // Closes the link and the store permanently, and joins the background thread.
  void Stop();
  void Abandon(const std::string& why);  // Fails all waits, without blocking.
  absl::Status failure();                // why this process is out of the run permanently
  std::optional<int> lanes_of_run();     // set if it failed for having other lanes than the run

  // Only the training thread may call the remaining methods.

  // Must be called regularly during a wait. Notifies the user, and returns an error to end the
  // wait.
  absl::Status Poll();
  absl::Status PollInStep();  // heeds `finishes_step`
  // Until `all_arrived`, the cause was slower sites.
  void EndWait(absl::Time begin, WaitCause cause, absl::Time all_arrived = absl::InfinitePast());
  double training_share();  // as in WaitTimes
  void ExcuseWaits();       // Leaves the waits so far out of the advice about waiting.
  void DiscountWaits(absl::Duration hidden);  // as WaitTimes::Discount
  std::string ObstacleToAdmission();          // what the user has to attend to, or ""
  bool IsShutOut();                           // whether a closed port is that obstacle
  absl::Duration waited();                    // in all waits that have ended
  void Pause();                               // until something has happened, or for a moment

  // As in Members. Next leaves the transfers to its caller, and sets `entry` to the change's.
  absl::StatusOr<StepAction> Next(int64_t step, int64_t boundary, int64_t* entry);
  absl::Status AwaitStore();  // until all stored entries are adopted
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

  // These run on the background thread. Those that take `lock` release it temporarily.
  void Run();
  bool Advance(Lock* lock);
  live::Alarm OwnAlarm() const;
  std::optional<live::Alarm> WantedAlarm() const;
  bool IsLeaveBlocked();
  void ContinueAlone();
  bool IsBackingOff() const;
  bool MayDeferReport() const;
  bool AwaitsProbes() const;
  void SuspendAndReport(Lock* lock);
  void Propose();
  void Adopt(const live::Entry& entry, Lock* lock);
  void Connect(const live::Entry& entry, Lock* lock);
  void HandleExclusion(const live::Entry& entry);
  void WarnOfDifferences(const live::Entry& entry);
  void MoveHorizon();
  void CloseLink(Lock* lock);
  void Put(const std::string& key, const std::string& value);

  std::optional<StepAction> TryNext(int64_t step, int64_t boundary, int64_t* number);
  void StopOrRejoin(int64_t step, std::optional<StepAction>* action);
  void NoteApplied();
  void BecomeMember(int64_t change, int64_t averages);

  void RecordLeavingInWait(Lock* lock);
  void ReportFinalState(Lock* lock);
  bool MayLeaveLaggingPeers() const;
  void AwaitPeers(const std::string& done_key, bool stops_alone, Lock* lock);
  bool Await(absl::Duration timeout, absl::FunctionRef<bool()> has_happened, Lock* lock);

  // A description of what this process is waiting for.
  struct Wait {
    std::string what;
    std::vector<int> sites = {};
    bool is_transfer = false;
  };
  Wait WhatIsAwaited() const;
  void CheckDonors();
  bool CheckWait(absl::Time now);  // returns whether the wait is long and stalled
  live::Pulse SiteStatus() const;
  void Fail(absl::StatusCode code, std::string message);

  const MembershipOptions options_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<bool> never_idles_ = false;
  std::unique_ptr<LinkFactory> links_;  // null once stopped

  // ThreadSanitizer must understand this, so threads share no absl::Status (comm/mailbox.h).
  std::mutex mutex_;
  std::condition_variable wakeup_;  // for all threads
  bool has_work_ = false;           // wakes the background thread
  absl::StatusCode failure_ = absl::StatusCode::kOk;
  std::string why_failed_;
  std::string store_error_;
  std::optional<int> lanes_of_run_;

  MembershipLog log_;
  bool has_log_ = false;
  int stop_reason_ = 0;
  StoreKeys unsent_;
  StoreKeys sent_;
  absl::Time store_answered_;
  bool is_alone_ = false;
  int64_t change_ = 0;
  int64_t last_start_ = -1;
  int64_t horizon_ = 0;
  std::vector<Faults::Change> history_;

  Role role_ = Role::kOutside;
  std::vector<live::Property> properties_;
  JoinState join_state_;
  live::Origin origin_;
  int64_t total_ = 0;
  int64_t final_steps_ = -1;
  Counters counters_;
  int64_t step_ = -1;
  int64_t promise_ = 0;
  int64_t applied_ = 0;     // the number of applied entries
  int64_t dropped_by_ = 0;  // the entry that excluded this process
  int64_t settled_at_ = 0;  // the step from which newcomers count as late too
  bool is_quiet_ = false;
  bool is_done_ = false;
  bool is_end_ = false;
  bool is_left_behind_ = false;  // whether the members continued without it

  RetryBackoff backoff_{options_.rules};
  absl::Time next_try_ = absl::InfinitePast();
  absl::Time shut_out_since_ = absl::InfiniteFuture();
  std::string closed_port_;  // for which the last try has failed

  std::shared_ptr<LiveLink> link_;
  bool is_open_ = false;
  bool has_reported_ = false;
  bool is_alarmed_ = false;  // on this link
  std::set<int> suspects_;
  live::Alarm::Cause cause_ = live::Alarm::UNREACHABLE;
  const char* exceeded_limit_ = "";
  PendingDecision pending_;

  PortProber prober_;
  WaitReporter reporter_{options_.name.site, options_.remedies_in_use};
  ExchangeTimes exchange_times_;
  live::Pulse contribution_;

  std::unique_ptr<WriteOnceStore> store_;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_LIVE_MEMBERSHIP_AGENT_H_
