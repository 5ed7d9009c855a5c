// The workers of a run whose members change while it trains, as one process sees them: live
// (live_members.h), or by the history of such a run (replayed_members.h).
//
// Sums and gathers are all or nothing. Those that are in flight together count as one average. If
// any worker uses its result, all that stay use the same. Gossip needs no such agreement, and
// lapses from the moment at which a worker hears of a change until that is applied.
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

// Numbers exchanges as Faults::Change does, so that a resumed run and its replay agree on them.
class ExchangeNumbers {
 public:
  static constexpr int64_t FirstOf(int64_t round) { return round << 20; }

  int64_t Allocate(int64_t round) {
    next = std::max(next, FirstOf(round));
    return next++;
  }

  int64_t next = 0;
};

// A sum or a gather on the host, whose result has memory of its own, so that it can be repeated.
struct Collective {
  bool gathers = false;
  std::vector<int> group;
  MessageKey key;
  Arena memory;
  Buffer own;             // stays as it is
  Buffer result;          // the sum, or the members' parts one after the other
  std::vector<int> lost;  // as in Work
  bool measures = false;  // It changes no worker's state, so a history does not count it.
  int64_t number = -1;    // of one that counts
  absl::Duration timeout = absl::ZeroDuration();  // if the members may be busy for longer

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

// An exchange of gossip on the host: messages, or else the sum of `values` over `group`.
struct GossipExchange {
  std::vector<Send> sends;
  std::vector<Receive> receives;
  std::vector<int> group;
  MessageKey key;  // of the sum, or else of the first message
  Buffer values;
  Traffic traffic = Traffic::kTraining;
};

// What a process has when it applies.
struct JoinState {
  int64_t step = 0;
  std::string state, frozen;  // digests, as in live::Report
  std::string note = "";
};

// What a process has to do before a step.
struct StepAction {
  enum Kind {
    kStep,
    kRequestJoin,  // Call RequestJoin.
    kDownload,     // Call ReceiveItem and Enter.
    kQuiesce,      // End the exchanges in flight.
    kChange,       // RequestJoin `change`, and SendItem what `transfers` say.
    kLeave,        // A replayed worker does not return.
  };
  // A download consists of the state, the outer steps since, and what only the last step knows.
  struct Transfer {
    int worker = 0;
    bool begins = true, ends = true;
    bool with_frozen = true;
  };

  Kind kind = kStep;
  const Faults::Change* change = nullptr;
  std::vector<Transfer> transfers = {};
};

// An item of a download that begins with this continues the record of the one before.
inline constexpr char kContinuedItem = 'c';

// One thread uses it. Work::Wait of gossip returns CANCELLED if it lapses.
class Members {
 public:
  virtual ~Members() = default;

  virtual absl::StatusOr<std::unique_ptr<Work>> Start(std::shared_ptr<Collective> collective) = 0;
  virtual absl::StatusOr<std::unique_ptr<Work>> Start(const GossipExchange& gossip) = 0;
  virtual void EndOfStep() = 0;

  // Is called until it allows the step. Members change only before certain steps, which are the
  // same for all workers, and `boundary` is the first of them after `step`. If it is `step` itself,
  // live members allow no step, and wait for a change.
  virtual absl::StatusOr<StepAction> Next(int64_t step, int64_t boundary) = 0;
  virtual void RequestJoin(const JoinState& join_state) = 0;

  // A donor gives items to a worker that downloads, and ends that with Admit.
  virtual std::vector<int> Downloaders() = 0;
  virtual absl::Status SendItem(int worker, std::string item) = 0;
  virtual absl::Status Admit(int worker) = 0;

  // ReceiveItem returns the next item, or nothing when Enter is due. The items may begin anew at
  // any time. Enter returns the change that makes this worker a member, or null if Next has to be
  // asked.
  virtual absl::StatusOr<std::optional<std::string>> ReceiveItem() = 0;
  virtual absl::StatusOr<const Faults::Change*> Enter() = 0;

  // Whether the others count this worker.
  virtual bool IsMember() = 0;

  // Returns the changes since the run has started, with that start as the first.
  virtual std::vector<Faults::Change> History() = 0;

  // With `waits`, this process stays as long as others may need it. Afterwards nothing reads the
  // input of a collective any more.
  virtual void Leave(bool waits) = 0;
};

// A Work whose only subject is its Wait, which runs once.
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
