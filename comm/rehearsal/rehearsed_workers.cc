#include "comm/rehearsal/rehearsed_workers.h"

#include <algorithm>
#include <new>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/rehearsal/rehearsal_world.h"
#include "core/clock.h"
#include "core/memory/thread_room.h"
#include "core/status.h"

namespace starling {
namespace {

// The Work of one exchange.
class RehearsedWork final : public Work {
 public:
  RehearsedWork(RehearsalWorld* world, int rank, absl::Span<const Send> sends,
                absl::Span<const Receive> receives, const ExchangeOptions& options)
      : world_(world), exchange_(rank, sends, receives, options) {}
  ~RehearsedWork() override { world_->Drop(&exchange_); }

  absl::Status Post() { return world_->Post(&exchange_); }
  bool Done() override { return world_->Done(&exchange_); }
  absl::Status Wait() override { return world_->Wait(&exchange_); }
  absl::Span<const Arrival> arrivals() const override {
    exchange_.asked = true;
    return exchange_.arrivals;
  }
  std::string Missing() const override { return exchange_.Missing(); }

 private:
  RehearsalWorld* world_;
  mutable RehearsedExchange exchange_;  // It is mutable because it notes that the worker has asked.
};

class RehearsalCommunicator final : public Communicator {
 public:
  RehearsalCommunicator(int rank, int workers_per_node, bool waits_at_once, RehearsalWorld* world,
                        Clock* clock)
      : Communicator(rank, world->size(), workers_per_node, clock),
        waits_at_once_(waits_at_once),
        world_(world) {}

  void Abort(const absl::Status& reason) override { world_->Abort(reason.message()); }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    auto work = std::make_unique<RehearsedWork>(world_, rank(), sends, receives, options);
    RETURN_IF_ERROR(work->Post());
    if (waits_at_once_) RETURN_IF_ERROR(work->Wait());
    return work;
  }

  const bool waits_at_once_;
  RehearsalWorld* world_;
};

// A clock that moves whenever somebody looks at it, so that nobody waits for it for ever.
class Ticks final : public Clock {
 public:
  double NowSeconds() override { return seconds_ += 1e-3; }
  void SleepUntil(double seconds) override { seconds_ = std::max(seconds_, seconds); }

 private:
  double seconds_ = 0;
};

}  // namespace

RehearsedWorkers::RehearsedWorkers(int workers, int workers_per_node, bool waits_at_once)
    : workers_per_node_(workers_per_node),
      waits_at_once_(waits_at_once),
      world_(std::make_unique<RehearsalWorld>(workers)) {}

RehearsedWorkers::~RehearsedWorkers() = default;

int64_t RehearsedWorkers::messages() const { return world_->messages(); }

absl::Status RehearsedWorkers::Run(const std::function<absl::Status(Communicator*)>& worker) {
  RETURN_IF_ERROR(RunOnThreads(world_->size(), [&](int rank) {
    world_->Begin(rank);
    Ticks clock;
    RehearsalCommunicator comm(rank, workers_per_node_, waits_at_once_, world_.get(), &clock);
    absl::Status status;
    try {
      status = worker(&comm);
    } catch (const std::bad_alloc&) {  // Uncaught, it would end the process of a library's user.
      status = absl::ResourceExhaustedError("as configured it needs more memory than there is");
    }
    world_->Finish(rank, status);
  }));
  return world_->result();
}

}  // namespace starling
