// The connection of `starling train` to the membership protocol (comm/live).
#ifndef EXPERIMENTS_FAULT_TOLERANCE_SESSION_H_
#define EXPERIMENTS_FAULT_TOLERANCE_SESSION_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/live/live_members.h"
#include "comm/processes/key_check.h"
#include "experiments/fault_tolerance/elastic_job.h"
#include "experiments/fault_tolerance/local_checkpoints.h"
#include "experiments/fault_tolerance/run_notes.pb.h"

namespace starling {

// One attempt of a process to join a run and stay a member. It owns the store client, the links and
// the agent, and watches for the run's end. Only the training thread uses it.
class MembershipSession {
 public:
  // With `is_live`, workers join without a restart of the others.
  MembershipSession(ElasticJob* job, bool is_live);

  // Waits until an entry names this worker, and returns its number.
  absl::StatusOr<int64_t> Enter();

  // These are valid after Enter.
  LiveMembers* members() { return members_.get(); }
  MembershipAgent* agent() { return members_->agent(); }
  const LocalCheckpoints& checkpoints() const { return own_; }
  const Network& network() const { return network_; }
  std::map<int, WorkerNote> NotesOf(int64_t entry);
  void UpdateNote();  // once the plan is complete

  // Tells all workers, also those that come later, that the run has ended. Leaves it in any case.
  void End(RunStatus status, const std::string& summary);
  void Fail(const absl::Status& reason);

  // Returns whether the next try may go better than this one, which has ended with `status`.
  bool MayTryAgain(const absl::Status& status);

  // Why this one has ended, if the run is over or nobody has come.
  const std::optional<RunEnd>& end() const { return end_; }
  bool was_admitted() const { return was_admitted_; }
  bool has_given_up() const { return limited_wait_ > timeout_; }

 private:
  absl::Status Open();
  MembershipOptions MembershipOptionsOfJob();
  WorkerNote Note() const;
  absl::Status CheckWhileWaiting();
  absl::Status CheckForEnd(bool is_member);

  ElasticJob* const job_;
  const bool is_live_;
  const absl::Duration timeout_;
  LocalCheckpoints own_;
  Network network_;
  // Answers other sites' checks of keys until the store is reachable.
  std::shared_ptr<LiveLink> key_check_link_;
  std::optional<KeyCheck> keys_;
  std::unique_ptr<LiveMembers> members_;
  std::optional<RunEnd> end_;
  bool has_store_ = false;
  bool was_admitted_ = false;
  bool has_notified_ = false;
  absl::Time last_check_ = absl::Now();
  absl::Duration waited_;
  absl::Duration limited_wait_;  // the part that counts towards `timeout_`
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_SESSION_H_
