// Backend "nccl": every worker is a process with a card of its own, started by torchrun or mpirun.
//
// It is backend "tcp", which knows the processes and carries messages between their hosts, and
// beside it NCCL, which carries messages between their cards (lanes.h).
#include <sys/prctl.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "comm/backends/nccl/lanes.h"
#include "comm/backends/nccl/nccl.pb.h"
#include "comm/processes/gathering.h"
#include "comm/processes/launch_environment.h"
#include "comm/processes/mpi_world.h"
#include "comm/processes/rendezvous.h"
#include "comm/stage_streams.h"
#include "comm/two_level_all_reduce.h"
#include "core/clock.h"
#include "core/device/device.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

// How long the processes of a run may take to find each other, and then to connect their cards.
const absl::Duration kStartPatience = absl::Seconds(60);
const absl::Duration kConnectPatience = absl::Minutes(2);

// What one worker's host writes to another one's about each message between their cards. The
// receiver learns in this way that the sender has begun its part, and that both mean the same
// message, because NCCL knows no keys.
struct Letter {
  int64_t number = 0;  // how many messages have gone this way in this lane before
  int64_t count = 0;   // of elements
};

Buffer AsMessage(Letter* letter) { return {letter, sizeof(Letter), DType::kByte, Place::kHost}; }

// What a worker's card exchanges with others.
class CardWork final : public Work {
 public:
  explicit CardWork(int worker) : worker_(worker) {}

  // Begins to write about these messages to their receivers, and to wait for the same about those
  // that this worker receives.
  absl::Status WriteLetters(Communicator* host, Lane* lane, absl::Span<const Send> sends,
                            absl::Span<const Receive> receives, const ExchangeOptions& options) {
    receives_.assign(receives.begin(), receives.end());
    arrived_.resize(receives.size());
    std::vector<Letter> written;
    written.reserve(sends.size());
    std::vector<Send> out;
    std::vector<Receive> in;
    for (const Send& send : sends) {
      written.push_back({lane->sent[send.to]++, send.data.count});
      out.push_back({send.to, send.key, AsMessage(&written.back())});
    }
    for (size_t i = 0; i < receives.size(); ++i) {
      expected_.push_back({lane->received[receives[i].from]++, receives[i].into.count});
      in.push_back({receives[i].from, receives[i].key, AsMessage(&arrived_[i])});
    }
    // Short messages are copied when they are sent.
    ASSIGN_OR_RETURN(letters_, host->Exchange(out, in, options));
    return absl::OkStatus();
  }

  // Says where the card ends this exchange.
  void set_end(QueuePoint end) { end_ = std::move(end); }

  // Returns the reason for which the exchange could not begin. If another worker was late, the
  // letters know which one.
  absl::Status Explain(const absl::Status& status) {
    if (!absl::IsDeadlineExceeded(status) || letters_ == nullptr) return status;
    const absl::Status late = letters_->Wait();
    return late.ok() ? status : late;
  }

  // Within a sum the next phase is queued at once, so nobody waits here.
  bool Done() override { return letters_ == nullptr || (letters_->Done() && end_.passed()); }

  absl::Status Wait() override {
    if (letters_ != nullptr) {
      RETURN_IF_ERROR(letters_->Wait());
      RETURN_IF_ERROR(CompareLetters());
    }
    end_.HoldBack(CurrentQueue());
    return absl::OkStatus();
  }

  absl::Span<const Arrival> arrivals() const override { return arrivals_; }
  std::string Missing() const override {
    return letters_ == nullptr ? "the GPU" : letters_->Missing();
  }

 private:
  absl::Status CompareLetters() {
    arrivals_.clear();
    for (size_t i = 0; i < receives_.size(); ++i) {
      const Letter &sent = arrived_[i], &wanted = expected_[i];
      const int from = receives_[i].from;
      arrivals_.push_back({from, sent.count});
      if (sent.number == wanted.number && sent.count == wanted.count) continue;
      if (sent.number == wanted.number) {
        return absl::InternalError(
            absl::StrCat("worker ", from, " sends ", sent.count, " elements as ",
                         ToString(receives_[i].key), ", and worker ", worker_, " receives ",
                         wanted.count, "; between GPUs a receive must be as long as its message"));
      }
      return absl::InternalError(absl::StrCat(
          "worker ", from, " sends ", ToString(receives_[i].key), " as message ", sent.number,
          " to the GPU of worker ", worker_, ", with ", sent.count, " elements; worker ", worker_,
          " expects it as message ", wanted.number, ", with ", wanted.count,
          "; between GPUs all workers must begin their exchanges in the same order"));
    }
    return absl::OkStatus();
  }

  const int worker_;
  std::vector<Receive> receives_;
  std::vector<Letter> expected_, arrived_;  // by receive
  std::vector<Arrival> arrivals_;
  std::unique_ptr<Work> letters_;  // null for a phase of a sum
  QueuePoint end_;
};

class NcclCommunicator final : public Communicator {
 public:
  // `host` connects the hosts. Nothing is owned.
  NcclCommunicator(Communicator* host, ProcessGroup* group, Lanes* lanes, Lane* everyone,
                   Queue* background, bool deterministic)
      : Communicator(host->rank(), host->size(), host->workers_per_node(), &WallClock(),
                     Place::kDevice),
        host_(host),
        group_(group),
        lanes_(lanes),
        everyone_(everyone),
        background_(background),
        deterministic_(deterministic) {}

  void Abort(const absl::Status& reason) override { host_->Abort(reason); }
  Queue* background_queue() override { return background_; }

  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override {
    const int64_t members = static_cast<int64_t>(group.size());
    if (values.place != Place::kDevice || members == 1) {
      return Communicator::AllReduceSum(group, key, values, options);
    }
    ExchangeOptions untold = options;
    untold.completed = nullptr;
    const bool by_nccl = !deterministic_ && values.count > 0;
    const auto start = [&](const ExchangeOptions& inner) {
      return StartSum(by_nccl, group, key, values, inner);
    };
    if (!by_nccl) return start(untold);
    // What NCCL really sends is its own affair: a ring's bytes are written down.
    std::vector<Send> sends;
    for (int member : group) {
      if (member == rank()) continue;
      sends.push_back({member, key, values.Slice(0, 2 * values.count / members)});
    }
    return Recorded(sends, {}, untold, start);
  }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    size_t on_cards = 0;
    for (const Send& send : sends) on_cards += send.data.place == Place::kDevice;
    for (const Receive& receive : receives) {
      on_cards += receive.into.place == Place::kDevice;
      if (receive.from != kAnyone || receive.into.place != Place::kDevice) continue;
      return absl::InvalidArgumentError("a GPU cannot receive from anyone; name the sender");
    }
    if (on_cards == 0) return host_->Exchange(sends, receives, options);
    if (on_cards < sends.size() + receives.size()) {
      return absl::InvalidArgumentError(
          "an exchange has messages on the GPU and on the host: begin one for each");
    }
    RETURN_IF_ERROR(CheckAborted());
    ASSIGN_OR_RETURN(Lane* const lane, LaneOf(sends, receives));
    auto work = std::make_unique<CardWork>(rank());
    if (!sums_) RETURN_IF_ERROR(work->WriteLetters(host_, lane, sends, receives, options));
    // Nothing is to be moved for an empty message.
    std::vector<Send> out;
    std::vector<Receive> in;
    for (const Send& send : sends) {
      if (send.data.count > 0) out.push_back(send);
    }
    for (const Receive& receive : receives) {
      if (receive.into.count > 0) in.push_back(receive);
    }
    if (out.empty() && in.empty()) return work;
    auto end = lanes_->Exchange(lane, out, in, options.deadline);
    if (!end.ok()) return work->Explain(end.status());
    work->set_end(*std::move(end));
    return work;
  }

  absl::Status CheckAborted() {
    if (!group_->aborted()) return absl::OkStatus();
    return absl::AbortedError(group_->reason().message());
  }

  absl::StatusOr<Lane*> LaneOf(absl::Span<const Send> sends, absl::Span<const Receive> receives) {
    if (!IsBetweenStages(sends.empty() ? receives[0].key : sends[0].key)) return everyone_;
    const int from = sends.empty() ? receives[0].from : rank();
    const int to = sends.empty() ? rank() : sends[0].to;
    return lanes_->Find({from, to}, /*one_way=*/true);
  }

  absl::StatusOr<std::unique_ptr<Work>> StartSum(bool by_nccl, absl::Span<const int> group,
                                                 MessageKey key, Buffer values,
                                                 const ExchangeOptions& options) {
    CHECK(std::is_sorted(group.begin(), group.end()) && key.part == 0);
    RETURN_IF_ERROR(CheckAborted());
    Lane* lane = everyone_;
    if (by_nccl) {
      ASSIGN_OR_RETURN(lane, lanes_->Find(group));
    }
    // Each member writes to the next one that it has begun. So whoever follows a late one can name
    // it.
    const size_t own = std::lower_bound(group.begin(), group.end(), rank()) - group.begin();
    const int next = group[(own + 1) % group.size()];
    const int previous = group[(own + group.size() - 1) % group.size()];
    auto work = std::make_unique<CardWork>(rank());
    RETURN_IF_ERROR(
        work->WriteLetters(host_, lane, {{next, key, values}}, {{previous, key, values}}, options));
    auto end = by_nccl ? lanes_->Sum(lane, key, values, options.deadline)
                       : QueuePhases(group, key, values, options);
    if (!end.ok()) return work->Explain(end.status());
    work->set_end(*std::move(end));
    return work;
  }

  // Queues all phases of Starling's own sum at once: the card receives, adds up and sends back
  // without the host. Returns where that ends.
  absl::StatusOr<QueuePoint> QueuePhases(absl::Span<const int> group, MessageKey key, Buffer values,
                                         const ExchangeOptions& options) {
    sums_ = true;
    const auto sum = TwoLevelAllReduce(this, group, key, values, options);
    sums_ = false;
    RETURN_IF_ERROR(sum.status());
    const QueueScope scope(background_);
    RETURN_IF_ERROR((*sum)->Wait());  // It has been queued, so nobody waits.
    return QueuePoint::After(background_);
  }

  Communicator* const host_;
  ProcessGroup* const group_;
  Lanes* const lanes_;
  Lane* const everyone_;  // for all exchanges but those between stages
  Queue* const background_;
  const bool deterministic_;
  bool sums_ = false;  // whether exchanges that begin now are phases of a sum
};

// Returns the channel of this process, which nobody has started yet.
absl::StatusOr<std::unique_ptr<ControlChannel>> Meet(const LaunchEnvironment& launch, int workers,
                                                     absl::Duration silence) {
  if (launch.launcher == "torchrun" || (launch.launcher.empty() && workers == 1)) {
    return MeetAtMaster(launch, workers, std::getenv, kStartPatience, silence);
  }
  if (launch.launcher.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the config has ", workers,
        " workers, but this is one process, started by hand; start `torchrun --no-python ",
        "--nproc_per_node=", workers, " starling train ...` or `mpirun -np ", workers,
        " starling train ...`"));
  }
  ASSIGN_OR_RETURN(const MpiWorld world, StartMpi("nccl", launch, workers));
  return MeetOverMpi(world, kStartPatience, silence);
}

class Nccl final : public Backend {
 public:
  static absl::StatusOr<std::unique_ptr<Backend>> Create(const NcclConfig& config,
                                                         const Context& context) {
    auto backend = CreateHere(config, context);
    if (!backend.ok()) return WithContext(backend.status(), "backend \"nccl\"");
    return backend;
  }

  Nccl(const NcclConfig& config, int card, std::unique_ptr<Backend> hosts)
      : deterministic_(config.deterministic()), card_(card), hosts_(std::move(hosts)) {}

  ProcessGroup* processes() override { return hosts_->processes(); }

  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker) override {
    const absl::Status result =
        hosts_->Run([&](Communicator* host) { return RunOnCard(host, worker); });
    lanes_.reset();  // Now that nobody needs this card any more.
    if (absl::IsUnavailable(result) || absl::IsDeadlineExceeded(result)) LeaveMpiUnfinalized();
    return result;
  }

 private:
  static absl::StatusOr<std::unique_ptr<Backend>> CreateHere(const NcclConfig& config,
                                                             const Context& context) {
    ASSIGN_OR_RETURN(const LaunchEnvironment launch, ReadLaunchEnvironment());
    Device* const device = LinkedDevice();
    if (device == nullptr) {
      return absl::FailedPreconditionError(
          "this machine has no GPU that CUDA can use; `starling doctor` says more");
    }
    Gathering gathering;
    gathering.patience = kStartPatience;
    gathering.network.silence = absl::Seconds(config.silence_seconds());
    ASSIGN_OR_RETURN(gathering.channel, Meet(launch, context.workers, gathering.network.silence));
    Context hosts = context;
    hosts.gathering = &gathering;
    PluginRef tcp;
    tcp.set_name("tcp");
    ASSIGN_OR_RETURN(auto backend, Registry<Backend>::Global().Create(tcp, hosts));
    return std::make_unique<Nccl>(config, launch.local_rank % device->cards(), std::move(backend));
  }

  absl::Status RunOnCard(Communicator* host,
                         const std::function<absl::Status(Communicator*)>& worker) {
    prctl(PR_SET_TIMERSLACK, 1000);  // The system may wake this thread 1 us late instead of 50.
    Device* const device = LinkedDevice();
    RETURN_IF_ERROR(device->UseCard(card_));
    ASSIGN_OR_RETURN(computing_, OwnedQueue::New());
    ASSIGN_OR_RETURN(background_, OwnedQueue::New());
    const QueueScope scope(computing_.get());
    lanes_ = std::make_unique<Lanes>(host, processes());
    std::vector<int> workers(host->size());
    std::iota(workers.begin(), workers.end(), 0);
    ASSIGN_OR_RETURN(Lane* const everyone, lanes_->Find(workers));
    const absl::Status connected = lanes_->Connect(everyone, kConnectPatience);
    // If another worker has already ended the run, this one hears of it in its first exchange.
    if (!connected.ok() && !absl::IsAborted(connected)) return connected;
    comm_ = std::make_unique<NcclCommunicator>(host, processes(), lanes_.get(), everyone,
                                               background_.get(), deterministic_);
    RETURN_IF_ERROR(worker(comm_.get()));
    // Other cards may still need this one for what is on the way.
    RETURN_IF_ERROR(device->Wait(computing_.get()));
    return lanes_->Drain();
  }

  const bool deterministic_;
  const int card_;
  std::unique_ptr<Backend> hosts_;
  OwnedQueue computing_, background_;  // They must outlive the communicator's memory.
  std::unique_ptr<Communicator> comm_;
  std::unique_ptr<Lanes> lanes_;
};

STARLING_REGISTER_PLUGIN(
    Backend, Nccl, NcclConfig,
    PluginFacts{"nccl", "one process per GPU, on one or many nodes, communicating through NCCL"});

}  // namespace
}  // namespace starling
