#include "comm/backends/nccl/lanes.h"

#include <sched.h>
#include <time.h>

#include <algorithm>
#include <cstdlib>
#include <future>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/streams.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {
namespace {

using SteadyClock = std::chrono::steady_clock;

// The blocks of a lane's kernels. Each of them fills a multiprocessor of the card, even while it
// waits for another card. So there must be room for all lanes beside what the worker computes.
constexpr int kMostBlocks = 8;

// If a worker dies, NCCL notices it first, but cannot say who it was. The processes can.
const absl::Duration kNamingPatience = absl::Seconds(2);

// How long NCCL may take to free the card.
constexpr auto kAbortPatience = std::chrono::seconds(10);

constexpr auto kWatchInterval = std::chrono::milliseconds(20);

// A worker that waits for NCCL asks again and again. After so long it sleeps between two questions.
const absl::Duration kYielding = absl::Milliseconds(1);

// Has all cards begin kernels in the order in which their workers have begun the exchanges,
// whatever the lanes (NCCL 2.26). Nothing relies on kernels of two lanes overlapping.
[[maybe_unused]] const bool in_order =
    setenv("NCCL_LAUNCH_ORDER_IMPLICIT", "1", /*overwrite=*/0) == 0;

SteadyClock::time_point TimeIn(absl::Duration patience) {
  constexpr int64_t kForeverHours = 1 << 20;  // a century, so that the sum cannot overflow
  return SteadyClock::now() +
         absl::ToChronoNanoseconds(std::min(patience, absl::Hours(kForeverHours)));
}

int RankIn(const Lane& lane, int worker) {
  const auto found = std::find(lane.workers.begin(), lane.workers.end(), worker);
  CHECK(found != lane.workers.end()) << "worker " << worker << " is not in this lane";
  return static_cast<int>(found - lane.workers.begin());
}

absl::Status Failure(absl::string_view what, ncclResult_t result, ncclComm_t comm) {
  return absl::InternalError(absl::StrCat("NCCL: ", what, ": ", ncclGetErrorString(result), " (",
                                          ncclGetLastError(comm), ")"));
}

absl::StatusOr<ncclDataType_t> TypeOf(DType type) {
  switch (type) {
    case DType::kF32:
      return ncclFloat32;
    case DType::kF64:
      return ncclFloat64;
    case DType::kF16:
      return ncclFloat16;
    case DType::kBF16:
      return ncclBfloat16;
    default:
      return absl::InvalidArgumentError(
          absl::StrCat("sums are of floating-point numbers, not of ", DTypeName(type)));
  }
}

}  // namespace

Lanes::Lanes(Communicator* host, ProcessGroup* group)
    : host_(host),
      group_(group),
      worker_(host->rank()),
      worked_(SteadyClock::now()),
      watch_([this, card = LinkedDevice()->CurrentCard()] { Watch(card); }) {}

Lanes::~Lanes() {
  {
    std::lock_guard<std::mutex> lock(mutex_);
    closes_ = true;
    changed_.notify_all();
  }
  watch_.join();
}

absl::StatusOr<Lane*> Lanes::Find(absl::Span<const int> workers, bool one_way) {
  const std::pair<bool, std::vector<int>> name(one_way, {workers.begin(), workers.end()});
  if (const auto found = lanes_.find(name); found != lanes_.end()) return found->second.get();
  auto made = std::make_unique<Lane>();
  Lane* const lane = made.get();
  lane->workers = name.second;
  lane->one_way = one_way;
  lane->sent.resize(host_->size());
  lane->received.resize(host_->size());
  ASSIGN_OR_RETURN(lane->queue, OwnedQueue::New());
  std::lock_guard<std::mutex> lock(mutex_);
  lanes_.emplace(name, std::move(made));
  return lane;
}

// The first worker makes an identifier and tells it to the others. Only these take part, unlike in
// ncclCommSplit, for which NCCL wants all workers.
absl::Status Lanes::Connect(Lane* lane, absl::Duration patience) {
  const int own = RankIn(*lane, worker_), size = static_cast<int>(lane->workers.size());
  ncclUniqueId id{};
  if (own == 0) {
    RETURN_IF_ERROR(
        Call("ncclGetUniqueId", nullptr, patience, [&] { return ncclGetUniqueId(&id); }));
  }
  uint64_t number = 0;  // stands for these workers
  for (int worker : lane->workers) number = number * 1'000'003 + static_cast<uint64_t>(worker) + 1;
  const MessageKey key{kNcclIdStream, static_cast<int64_t>(number), lane->one_way, 0};
  const Buffer message{&id, sizeof(id), DType::kByte, Place::kHost};
  std::vector<Send> sends;
  std::vector<Receive> receives;
  for (int i = 1; own == 0 && i < size; ++i) sends.push_back({lane->workers[i], key, message});
  if (own != 0) receives.push_back({lane->workers[0], key, message});
  ExchangeOptions options;
  options.deadline = patience;
  options.traffic = Traffic::kMeasurement;
  ASSIGN_OR_RETURN(const auto told, host_->Exchange(sends, receives, options));
  RETURN_IF_ERROR(told->Wait());
  ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
  config.blocking = 0;  // so that an abort also reaches a worker whose peer has died meanwhile
  config.maxCTAs = kMostBlocks;
  return Call("ncclCommInitRankConfig", &lane->comm, patience,
              [&] { return ncclCommInitRankConfig(&lane->comm, size, id, own, &config); });
}

absl::Status Lanes::Call(absl::string_view what, const ncclComm_t* comm, absl::Duration patience,
                         absl::FunctionRef<ncclResult_t()> begin) {
  const auto start = SteadyClock::now();
  std::unique_lock<std::mutex> lock(mutex_);
  ncclResult_t result = aborted_ ? ncclInProgress : begin();
  while (result == ncclInProgress && !aborted_) {
    lock.unlock();
    const absl::Duration waited = absl::FromChrono(SteadyClock::now() - start);
    if (waited > patience) {
      return absl::DeadlineExceededError(
          absl::StrCat("NCCL: ", what, ": the workers were not connected within ",
                       absl::FormatDuration(patience),
                       "; NCCL_DEBUG=INFO tells what it tries, NCCL_SOCKET_IFNAME names the "
                       "network to use"));
    }
    const timespec nap{0, 20'000};
    waited < kYielding ? sched_yield() : nanosleep(&nap, nullptr);
    lock.lock();
    if (aborted_) break;
    const ncclResult_t asked = ncclCommGetAsyncError(*comm, &result);
    if (asked != ncclSuccess) result = asked;
  }
  if (result == ncclSuccess && !aborted_) return absl::OkStatus();
  const absl::Status failure =
      aborted_ ? absl::OkStatus() : Failure(what, result, comm == nullptr ? nullptr : *comm);
  changed_.wait_for(lock, absl::ToChronoNanoseconds(kNamingPatience), [this] { return aborted_; });
  return aborted_ ? absl::AbortedError(group_->reason().message()) : failure;
}

absl::StatusOr<QueuePoint> Lanes::Carry(Lane* lane, MessageKey key, absl::Duration deadline,
                                        absl::FunctionRef<ncclResult_t(cudaStream_t)> begin) {
  if (lane->comm == nullptr) RETURN_IF_ERROR(Connect(lane, deadline));
  Queue* const queue = lane->queue.get();
  QueuePoint::After(CurrentQueue()).HoldBack(queue);
  RETURN_IF_ERROR(Call(ToString(key), &lane->comm, deadline,
                       [&] { return begin(reinterpret_cast<cudaStream_t>(queue)); }));
  std::lock_guard<std::mutex> lock(mutex_);
  lane->end = QueuePoint::After(queue);
  lane->due = TimeIn(deadline + kNamingPatience);  // Who waits for letters knows who is late.
  lane->key = key;
  return QueuePoint::After(queue);
}

absl::StatusOr<QueuePoint> Lanes::Exchange(Lane* lane, absl::Span<const Send> sends,
                                           absl::Span<const Receive> receives,
                                           absl::Duration deadline) {
  const MessageKey key = sends.empty() ? receives[0].key : sends[0].key;
  return Carry(lane, key, deadline, [&](cudaStream_t stream) {
    ncclResult_t result = ncclGroupStart();
    const auto note = [&](ncclResult_t one) {
      if (result == ncclSuccess || result == ncclInProgress) result = one;
    };
    for (const Send& send : sends) {
      note(ncclSend(send.data.data, static_cast<size_t>(send.data.bytes()), ncclUint8,
                    RankIn(*lane, send.to), lane->comm, stream));
    }
    for (const Receive& receive : receives) {
      note(ncclRecv(receive.into.data, static_cast<size_t>(receive.into.bytes()), ncclUint8,
                    RankIn(*lane, receive.from), lane->comm, stream));
    }
    note(ncclGroupEnd());
    return result;
  });
}

absl::StatusOr<QueuePoint> Lanes::Sum(Lane* lane, MessageKey key, Buffer values,
                                      absl::Duration deadline) {
  ASSIGN_OR_RETURN(const ncclDataType_t type, TypeOf(values.type));
  return Carry(lane, key, deadline, [&](cudaStream_t stream) {
    return ncclAllReduce(values.data, values.data, static_cast<size_t>(values.count), type, ncclSum,
                         lane->comm, stream);
  });
}

absl::Status Lanes::Drain() {
  for (const auto& [name, lane] : lanes_) {
    RETURN_IF_ERROR(LinkedDevice()->Wait(lane->queue.get()));
  }
  return absl::OkStatus();
}

void Lanes::Watch(int card) {
  (void)LinkedDevice()->UseCard(card);
  std::unique_lock<std::mutex> lock(mutex_);
  while (!changed_.wait_for(lock, kWatchInterval, [this] { return closes_; })) {
    if (group_->aborted()) break;
    const absl::Status status = Check();
    if (status.ok()) continue;
    lock.unlock();
    group_->Abort(WithContext(status, absl::StrCat("worker ", worker_)));
    lock.lock();
  }
  lock.unlock();
  const auto aborting = std::async(std::launch::async, [this, card] {
    (void)LinkedDevice()->UseCard(card);  // NCCL would use card 0 for what this thread does.
    Abort();
  });
  // After a run that went well there is time, and its results are still to be written.
  if (!group_->aborted() || aborting.wait_for(kAbortPatience) == std::future_status::ready) return;
  // The worker waits for its card, and the card for nobody knows what.
  LOG(ERROR) << "NCCL does not free the GPU, so this process ends now: " << group_->reason();
  std::_Exit(1);
}

absl::Status Lanes::Check() {
  const auto now = SteadyClock::now();
  absl::Status failure;
  for (const auto& [name, lane] : lanes_) {
    if (lane->comm == nullptr) continue;
    ncclResult_t result = ncclSuccess;
    const ncclResult_t asked = ncclCommGetAsyncError(lane->comm, &result);
    if (asked != ncclSuccess) result = asked;
    if (result != ncclSuccess && result != ncclInProgress) {
      failure.Update(Failure("on the way", result, lane->comm));
    }
    if (now > lane->due && !lane->end.passed()) {
      return absl::DeadlineExceededError(absl::StrCat(
          "the GPU waits too long for the other ends of ", ToString(lane->key),
          ", in an exchange between the workers ", absl::StrJoin(lane->workers, ", ")));
    }
  }
  if (failure.ok()) worked_ = now;
  return absl::FromChrono(now - worked_) > kNamingPatience ? failure : absl::OkStatus();
}

// To free one communicator, NCCL waits until the card has left it. The card may be busy with
// another one, and first has to leave that. So NCCL must know of all of them before it waits.
void Lanes::Abort() {
  std::lock_guard<std::mutex> lock(mutex_);
  ncclGroupStart();
  for (const auto& [name, lane] : lanes_) {
    if (lane->comm != nullptr) ncclCommAbort(lane->comm);
  }
  ncclGroupEnd();
  aborted_ = true;
  changed_.notify_all();
}

}  // namespace starling
