// The backend "threads". Every worker is a thread of this process. With a `device` all of them
// share that card, on which each worker has a queue for what it computes and one for what it
// exchanges.
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "comm/backend_facts.h"
#include "comm/backends/threads/shared_sums.h"
#include "comm/backends/threads/threads.pb.h"
#include "comm/colocation.h"
#include "comm/first_cause.h"
#include "comm/mailbox.h"
#include "comm/message_pool.h"
#include "core/clock.h"
#include "core/device/device.h"
#include "core/part_loader.h"
#include "core/registry.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {
namespace {

// The machine's clock. A worker that sleeps on it gives its compute slot back meanwhile.
class SlotClock final : public Clock {
 public:
  explicit SlotClock(ComputeSlots* slots) : slots_(slots) {}

  double NowSeconds() override { return WallClock().NowSeconds(); }
  void SleepUntil(double seconds) override {
    if (seconds <= NowSeconds()) return;
    slots_->Release();
    WallClock().SleepUntil(seconds);
    slots_->Acquire();
  }

 private:
  ComputeSlots* slots_;
};

// What the workers of one run share.
struct Shared {
  Shared(const Backend::Context& world, int cores)
      : mailbox(world.workers),
        slots(cores),
        clock(&slots),
        sums(world.workers, world.workers_per_node, cores, &slots),
        colocation(world.cores) {}

  void Abort(const absl::Status& reason) {
    const std::lock_guard<std::mutex> lock(aborting);  // so that both keep the same first reason
    mailbox.Abort(reason);
    sums.Abort(reason);
  }

  Mailbox mailbox;
  ComputeSlots slots;
  SlotClock clock;
  SharedSums sums;
  MessagePool pool;
  Colocation colocation;
  std::mutex aborting;
};

class ThreadsCommunicator final : public Communicator {
 public:
  ThreadsCommunicator(int rank, const Backend::Context& world, Shared* shared, Place place,
                      Queue* background)
      : Communicator(rank, world.workers, world.workers_per_node, &shared->clock, place),
        shared_(shared),
        background_(background) {}

  void Abort(const absl::Status& reason) override { shared_->Abort(reason); }
  Queue* background_queue() override { return background_; }
  MessagePool* message_pool() override { return &shared_->pool; }
  Colocation* colocation() override { return &shared_->colocation; }

  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override {
    // The default also reports ranks outside the world.
    if (values.place != Place::kHost || group.size() < 2 || group.front() < 0 ||
        group.back() >= size()) {
      return Communicator::AllReduceSum(group, key, values, options);
    }
    // The record shows the bytes that other backends send. As many come in as go out.
    const std::vector<Send> sends = shared_->sums.MessagesOf(rank(), group, key, values);
    Receive all{sends[0].to, key, {nullptr, 0, values.type, Place::kVirtual}};
    for (const Send& send : sends) all.into.count += send.data.count;
    ExchangeOptions silent = options;
    silent.completed = nullptr;
    return Recorded(sends, {all}, silent, [&](const ExchangeOptions& inner) {
      return shared_->sums.Start(rank(), group, key, values, inner);
    });
  }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    auto exchange = std::make_shared<Exchanging>(rank(), sends, receives, options);
    if (place() == Place::kDevice) {
      exchange->queue = background_;
      exchange->ready = QueuePoint::After(CurrentQueue());
    }
    shared_->mailbox.Post(exchange);
    return std::make_unique<MailboxWork>(&shared_->mailbox, &shared_->slots, std::move(exchange));
  }

  Shared* shared_;
  Queue* background_;
};

class Threads final : public Backend {
 public:
  static absl::StatusOr<std::unique_ptr<Backend>> Create(const ThreadsConfig& config,
                                                         const Context& context) {
    if (absl::StartsWith(config.device(), "cuda:")) RETURN_IF_ERROR(LoadPart("cuda"));
    ASSIGN_OR_RETURN(const std::optional<int> card, CardNamed(config.device()));
    return std::make_unique<Threads>(context, card);
  }

  Threads(const Context& context, std::optional<int> card) : context_(context), card_(card) {
    CHECK(context.workers >= 1 && context.workers_per_node >= 1 && context.cores >= 1);
  }

  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker) override {
    // Workers that compute on a card need no core.
    Shared shared(context_, card_ ? context_.workers : context_.cores);
    std::mutex mutex;
    absl::Status result;
    const auto body = [&](int rank) {
      absl::Status status = RunWorker(rank, &shared, worker);
      if (status.ok()) return;
      status = WithContext(status, absl::StrCat("worker ", rank));
      std::lock_guard<std::mutex> lock(mutex);
      result = FirstCause(result, status);
      shared.Abort(status);
    };
    std::vector<std::thread> threads;
    threads.reserve(context_.workers);
    for (int rank = 0; rank < context_.workers; ++rank) threads.emplace_back(body, rank);
    for (std::thread& thread : threads) thread.join();
    return result;
  }

 private:
  absl::Status RunWorker(int rank, Shared* shared,
                         const std::function<absl::Status(Communicator*)>& worker) const {
    OwnedQueue computing, exchanging;  // They must outlive the communicator's memory.
    if (card_) {
      RETURN_IF_ERROR(LinkedDevice()->UseCard(*card_));
      ASSIGN_OR_RETURN(computing, OwnedQueue::New());
      ASSIGN_OR_RETURN(exchanging, OwnedQueue::New());
    }
    const QueueScope scope(computing.get());
    ThreadsCommunicator comm(rank, context_, shared, card_ ? Place::kDevice : Place::kHost,
                             exchanging.get());
    shared->slots.Acquire();
    absl::Status status = worker(&comm);
    // An error on the card explains the errors here.
    if (card_) {
      const absl::Status on_card = LinkedDevice()->Wait(computing.get());
      if (!on_card.ok()) status = on_card;
    }
    shared->slots.Release();
    return status;
  }

  Context context_;
  std::optional<int> card_;
};

STARLING_REGISTER_PLUGIN(Backend, Threads, ThreadsConfig,
                         PluginFacts{"threads",
                                     "workers are threads of one process; any number on any "
                                     "number of cores, or on one GPU"});

BackendFacts FactsOf(const ThreadsConfig& config) {
  BackendFacts facts;
  facts.on_gpu = config.device() != "cpu";
  facts.gpu_field = "device";
  return facts;
}
[[maybe_unused]] const bool declared = DeclareBackend("threads", &FactsOf);

}  // namespace
}  // namespace starling
