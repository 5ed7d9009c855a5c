// Communicators carry bytes between workers. A backend (backend.h) makes one for each worker.
// Messages go from one worker to another, asynchronously, and are matched by their keys. Group sums
// are built on top of them, once for all backends.
#ifndef COMM_COMMUNICATOR_H_
#define COMM_COMMUNICATOR_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/message.h"
#include "comm/recorder.h"
#include "comm/simulation.h"
#include "core/buffer.h"
#include "core/clock.h"

namespace starling {

class Colocation;
class MessagePool;

// An exchange under way. Whoever destroys it cancels the messages that have not found their other
// end yet. On a device the exchange begins after the work that the caller's current queue holds.
class Work {
 public:
  virtual ~Work() = default;

  // Returns whether Wait would return at once. Some backends make progress in this call. Any thread
  // may call it.
  virtual bool Done() = 0;

  // Blocks until all sends have left their buffers and all receives have arrived. Meanwhile another
  // worker may use this one's core. The error DEADLINE_EXCEEDED names who waited for whom, and for
  // which message. ABORTED carries the reason for which another worker has stopped.
  //
  // If the buffers lie on a device, this blocks only until all workers have begun their part. Work
  // that the caller's current queue (core/device/device.h) is given afterwards finds all values
  // arrived, because the device itself waits for them.
  virtual absl::Status Wait() = 0;

  // Returns one arrival per Receive, in their order. They are valid once the exchange is done, as
  // long as the Work lives.
  virtual absl::Span<const Arrival> arrivals() const = 0;

  // Says in words what the exchange still waits for, for instance "worker 2 to send stream 1, round
  // 7, bucket 0, part 0". Any thread may call it.
  virtual std::string Missing() const = 0;

  // These are valid after Wait, and matter only where workers can be lost in mid-step (comm/live).

  // Returns the members of a sum or a gather whose values are left out. All others get the same.
  virtual absl::Span<const int> lost() const { return {}; }

  // Returns whether gossip was cut off. What it was to receive is then undefined.
  virtual bool lapsed() const { return false; }

  // As Wait, for a sum into `*values`. If the sum arrives in other memory, this may point `values`
  // there and not copy it. That memory is valid as long as the Work lives.
  virtual absl::Status WaitForSumAnywhere(Buffer* /*values*/) { return Wait(); }
};

struct ExchangeOptions {
  absl::Duration deadline = absl::InfiniteDuration();  // counts from the call
  Traffic traffic = Traffic::kTraining;
  bool is_counted = false;  // whether the recorder has counted the bytes to send already

  // Called when the whole exchange is done, but not if it was done before Exchange returned, and
  // not if it fails. The call comes from the thread that completed the exchange, which may be
  // another worker's, so it must be short. It must not destroy the Work, since that waits for the
  // call.
  std::function<void()> completed;

  // Promises that each message has a receive of exactly its size that names its sender, and that
  // both ends set this. A backend may then hold a message back until its receive has begun.
  bool paired = false;

  // A group sum is part of gossip, so its members need not agree on its outcome (Work::lapsed).
  bool may_lapse = false;

  // A gather may be held until EndOfStep, to share a message with others (gather_packer.h). All
  // members then begin the same gathers before they wait for any.
  bool may_be_packed = false;
};

// One worker's connection to all others. Only that worker's thread may use it, and the calls of
// `completed` that belong to its exchanges. Any thread may call Abort.
class Communicator {
 public:
  // `clock` is not owned.
  Communicator(int rank, int size, int workers_per_node, Clock* clock, Place place = Place::kHost)
      : rank_(rank),
        size_(size),
        workers_per_node_(workers_per_node),
        place_(place),
        clock_(clock),
        recorder_(rank, size, clock) {}
  virtual ~Communicator() = default;

  int rank() const { return rank_; }
  int size() const { return size_; }

  // Returns how many workers count as one machine. This is the configured number, so that results
  // do not depend on where workers happen to run.
  int workers_per_node() const { return workers_per_node_; }

  // Returns where this worker's vectors lie. With kDevice its thread uses that card and has a queue
  // of its own. With kVirtual there are no numbers, only sizes (Simulation::time_only). Small
  // buffers on the host can be sent in any case.
  Place place() const { return place_; }

  // Returns this worker's clock. While the worker sleeps on it, another one may use its core.
  Clock& clock() { return *clock_; }
  Recorder& recorder() { return recorder_; }
  const Recorder& recorder() const { return recorder_; }

  // Ends all exchanges of all workers with ABORTED and this reason. Only the first call counts.
  virtual void Abort(const absl::Status& reason) = 0;

  // Starts all sends and receives together. The recorder notes their bytes and times, and what the
  // worker waits for. Returns INVALID_ARGUMENT for a rank outside the world.
  absl::StatusOr<std::unique_ptr<Work>> Exchange(absl::Span<const Send> sends,
                                                 absl::Span<const Receive> receives,
                                                 const ExchangeOptions& options);

  // Starts to replace `values`, on every member of `group`, by the sum of all members' values. The
  // group is a sorted list of ranks that includes this one. The type is F32, F64, F16 or BF16. The
  // order of additions depends only on the group and on workers_per_node, so the bits are the same
  // on every backend, for every bucket size and timing. The sum goes on while its members compute.
  // `key.part` must be 0, because the sum uses the parts 1 to 4. `options.completed` is not called.
  // The default is TwoLevelAllReduce, which is built on Exchange.
  virtual absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group,
                                                             MessageKey key, Buffer values,
                                                             const ExchangeOptions& options);

  // Starts to give every member of `group` the part of every other one. `parts` has a buffer for
  // each member, all of one size, and this worker's holds its values.
  virtual absl::StatusOr<std::unique_ptr<Work>> AllGather(absl::Span<const int> group,
                                                          MessageKey key,
                                                          absl::Span<const Buffer> parts,
                                                          const ExchangeOptions& options);

  // Says that the step has begun its last sum or gather. Those may then end without a call of Wait.
  virtual void EndOfStep() {}

  // Allocates memory that this communicator can send from and receive into fastest. It lives as
  // long as the communicator.
  absl::StatusOr<Buffer> Allocate(int64_t count, DType type) {
    return Allocate(count, type, place_);
  }
  absl::StatusOr<Buffer> Allocate(int64_t count, DType type, Place place);

  // Returns how long workers compute if time is simulated, and null otherwise.
  virtual Simulation* simulation() { return nullptr; }

  // Returns the queue of the device on which group sums compute beside the worker's own work, and
  // null on the host.
  virtual Queue* background_queue() { return nullptr; }

  // Returns where send buffers come from that other workers read in place (Send::shared), and null
  // unless all workers share this process's memory.
  virtual MessagePool* message_pool() { return nullptr; }

  // Returns what the workers share if all run in this process, and null otherwise.
  virtual Colocation* colocation() { return nullptr; }

  // Lends memory for at least `count` elements, whose contents are arbitrary. ReturnScratch keeps
  // it for reuse. On a device only the background queue may use it.
  absl::StatusOr<Arena> TakeScratch(int64_t count, DType type, Place place);
  void ReturnScratch(Arena scratch);

  // Returns how many bytes of payload this worker has sent so far.
  int64_t bytes_sent(Traffic traffic) const { return recorder_.bytes_sent(traffic); }

 protected:
  // Does the work of Exchange. A backend implements it and may rely on legal ranks. It need not
  // record anything.
  virtual absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                              absl::Span<const Receive> receives,
                                                              const ExchangeOptions& options) = 0;

  // Calls `start`, which begins an exchange with these sends and receives, and records it.
  using Starter =
      absl::FunctionRef<absl::StatusOr<std::unique_ptr<Work>>(const ExchangeOptions& options)>;
  absl::StatusOr<std::unique_ptr<Work>> Recorded(absl::Span<const Send> sends,
                                                 absl::Span<const Receive> receives,
                                                 const ExchangeOptions& options, Starter start);

 private:
  int rank_, size_, workers_per_node_;
  Place place_;
  Clock* clock_;
  Recorder recorder_;
  std::vector<Arena> allocated_;
  std::vector<Arena> scratch_;  // what is not lent at present
};

}  // namespace starling

#endif  // COMM_COMMUNICATOR_H_
