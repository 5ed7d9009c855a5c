// The interface to a group of workers whose membership changes during training. It is implemented
// by the live protocol (live_members.h) and by a replay of its history (replayed_members.h).
//
// All-reduces and all-gathers are atomic, and those in flight together form one transaction: if any
// worker uses its result, all survivors use the same. Gossip needs no such agreement. It lapses,
// which means that it is skipped, from when a worker learns of a change until it applies it.
#ifndef COMM_LIVE_MEMBERS_H_
#define COMM_LIVE_MEMBERS_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/faults.pb.h"
#include "comm/streams.h"
#include "core/buffer.h"

namespace starling {

// A counter that gives exchanges the sequence numbers of Faults::Change, so that a resumed run and
// its replay agree on them.
class ExchangeNumbers {
 public:
  static constexpr int64_t FirstOf(int64_t round) { return round << 20; }

  int64_t Allocate(int64_t round) {
    next = std::max(next, FirstOf(round));
    return next++;
  }

  int64_t next = 0;
};

// An all-reduce or all-gather in host memory. It is out of place, so that it can be repeated.
struct Collective {
  bool gathers = false;
  bool may_be_packed = false;  // as in ExchangeOptions
  std::vector<int> group;
  MessageKey key;
  Arena memory;
  Buffer own;             // the input, which is never modified
  Buffer result;          // the sum, or the members' parts one after the other
  std::vector<int> lost;  // as in Work
  bool measures = false;  // It changes no worker's state, so a history does not count it.
  int64_t number = -1;    // the sequence number, unless it `measures`
  absl::Duration timeout = absl::ZeroDuration();  // extends the default timeout

  // Whether a script or a trainer has called for it, and not the method. In a script's averaged(),
  // the key's round is one more than the steps that were made, and otherwise 0.
  bool is_call() const { return key.stream == kCollectivesStream; }

  // Returns the ranks that take part without the workers in `without`, and notes those as lost.
  // Worker w has rank w * stride + offset.
  std::vector<int> Ranks(int stride, int offset, absl::Span<const int> without);

  // Starts it among those ranks of `comm`.
  absl::StatusOr<std::unique_ptr<Work>> Start(Communicator* comm, int stride, int offset,
                                              absl::Span<const int> without, MessageKey key,
                                              const ExchangeOptions& options);
  void EndAlone(int worker);
};

// A gossip exchange in host memory: point-to-point messages, or an all-reduce within `group`.
struct GossipExchange {
  std::vector<Send> sends;
  std::vector<Receive> receives;
  std::vector<int> group;
  MessageKey key;  // of the sum, or else of the first message
  Buffer values;
  Traffic traffic = Traffic::kTraining;
};

// A summary of the training state with which a process asks to join.
struct JoinState {
  int64_t step = 0;
  std::string state, frozen;  // digests, as in live::Report
  std::string note = "";
};

// The action that the training loop must take next, before it may make a step.
struct StepAction {
  enum Kind {
    kStep,
    kRequestJoin,  // Call RequestJoin.
    kDownload,     // Call ReceiveItem and Enter.
    kQuiesce,      // End the exchanges in flight.
    kChange,       // Apply `change`, and send the `transfers`.
    kLeave,        // A replayed worker does not return.
  };
  // The part of a state transfer that a donor must send now. A whole transfer consists of the
  // state, the outer steps since then, and what is known only at the joiner's admission.
  struct Transfer {
    int worker = 0;
    bool begins = true;
    bool ends = true;
    bool with_frozen = true;
  };

  Kind kind = kStep;
  const Faults::Change* change = nullptr;
  std::vector<Transfer> transfers = {};
};

// An item of a download that begins with this continues the record of the one before.
inline constexpr char kContinuedItem = 'c';

// One process's handle on a changing group of workers, for exchanges, changes and state transfer.
// One thread uses it. Work::Wait of gossip returns CANCELLED if it lapses.
class Members {
 public:
  virtual ~Members() = default;

  virtual absl::StatusOr<std::unique_ptr<Work>> Start(std::shared_ptr<Collective> collective) = 0;
  virtual absl::StatusOr<std::unique_ptr<Work>> Start(const GossipExchange& gossip) = 0;
  virtual void EndOfStep() = 0;

  // Returns the next action, and is called until that is kStep. Members change only before certain
  // steps, which are the same for all workers, and `boundary` is the first of them after `step`. If
  // it is `step` itself, live members allow no step, and wait for a change.
  virtual absl::StatusOr<StepAction> Next(int64_t step, int64_t boundary) = 0;
  virtual void RequestJoin(const JoinState& join_state) = 0;

  // A donor sends items to each of its Downloaders, and ends a transfer with Admit.
  virtual std::vector<int> Downloaders() = 0;
  virtual absl::Status SendItem(int worker, std::string item) = 0;
  virtual absl::Status Admit(int worker) = 0;

  // ReceiveItem returns the next item, or nothing when Enter is due. The items may begin anew at
  // any time. Enter returns the change that makes this worker a member, or null if Next has to be
  // asked.
  virtual absl::StatusOr<std::optional<std::string>> ReceiveItem() = 0;
  virtual absl::StatusOr<const Faults::Change*> Enter() = 0;

  // Returns whether this worker is currently a member.
  virtual bool IsMember() = 0;

  // Returns the changes since the run has started, with that start as the first.
  virtual std::vector<Faults::Change> History() = 0;

  // With `waits`, this process stays as long as others may need it. Afterwards nothing reads the
  // input of a collective any more.
  virtual void Leave(bool waits) = 0;
};

// A base class for Work that completes only in Wait, whose result it caches.
class AwaitedWork : public Work {
 public:
  bool Done() override { return result_.has_value(); }
  absl::Status Wait() override {
    if (!result_) result_ = Await();
    return *result_;
  }
  absl::Span<const Arrival> arrivals() const override { return {}; }
  std::string Missing() const override { return "other sites"; }

 private:
  virtual absl::Status Await() = 0;
  std::optional<absl::Status> result_;
};

}  // namespace starling

#endif  // COMM_LIVE_MEMBERS_H_
