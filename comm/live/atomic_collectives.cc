#include "comm/live/atomic_collectives.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "comm/live/rules.h"
#include "comm/live/wait_notices.h"
#include "comm/streams.h"
#include "comm/two_level_all_reduce.h"
#include "core/state.h"
#include "core/status.h"

namespace starling {
namespace {

// The phases of the commit protocol, as buckets of kCommitStream.
constexpr int32_t kHasBegun = 0, kProcessPrepared = 1, kSitePrepared = 2;
constexpr int32_t kIsStopping = 6;  // wait_notices.cc has those in between.

// A slice of a sum takes two round trips, so this keeps 3.5 Gbit/s busy over 150 ms.
constexpr int64_t kBytesInFlight = 128 << 20;

// Returns a digest that is equal in processes that make the same call. Its lowest bit has the
// meaning that SitesOutOfStep expects.
uint64_t SignatureOf(const Collective& one) {
  const uint64_t digest = CombineDigests({one.key.stream, static_cast<uint64_t>(one.key.round),
                                          static_cast<uint64_t>(one.key.bucket),
                                          static_cast<uint64_t>(one.own.bytes()), one.gathers});
  return 2 * digest + one.is_call();
}

}  // namespace

// The handle with which the training thread waits for a transaction.
class AtomicCollectives::TransactionWork final : public AwaitedWork {
 public:
  TransactionWork(AtomicCollectives* owner, std::shared_ptr<Transaction> transaction)
      : owner_(owner), transaction_(std::move(transaction)) {}

 private:
  absl::Status Await() override {
    const absl::Time begin = absl::Now();
    MembershipAgent* const agent = owner_->agent_;
    std::unique_lock<std::mutex> lock(owner_->mutex_);
    if (!transaction_->is_sealed) {
      transaction_->is_sealed = true;
      owner_->begun_.notify_one();
    }
    while (!owner_->ended_.wait_for(lock, std::chrono::milliseconds(50),
                                    [this] { return transaction_->has_ended; })) {
      lock.unlock();
      RETURN_IF_ERROR(agent->PollInStep());
      lock.lock();
    }
    const std::string error = transaction_->error;
    lock.unlock();
    if (!error.empty()) return absl::FailedPreconditionError(error);
    if (agent->CurrentView().role != MembershipAgent::Role::kMember)
      RETURN_IF_ERROR(agent->PollInStep());
    const bool is_call = transaction_->collectives[0]->is_call();
    agent->EndWait(begin, is_call ? WaitCause::kAverages : WaitCause::kLink,
                   transaction_->all_arrived);
    if (transaction_->was_interrupted) agent->ExcuseWaits();  // No setting shortens an outage.
    return absl::OkStatus();
  }

  AtomicCollectives* const owner_;
  const std::shared_ptr<Transaction> transaction_;
};

// One attempt to run a transaction over one link. ABORTED and DEADLINE_EXCEEDED ask for a retry.
class AtomicCollectives::Attempt {
 public:
  Attempt(AtomicCollectives* owner, Transaction* transaction, const MembershipAgent::View& view)
      : owner_(owner),
        agent_(owner->agent_),
        transaction_(transaction),
        view_(view),
        link_(*view.link) {
    options_.deadline = agent_->options().rules.timeout;
    options_.paired = true;
  }

  absl::Status Run() {
    const absl::Time begin = absl::Now();
    const absl::Status status = Try();
    if (status.ok() && !first_->is_call()) agent_->AddExchange(begin, transaction_->all_arrived);
    if (absl::IsDeadlineExceeded(status)) agent_->Suspect(&link_, {});
    return status;
  }

 private:
  // The values exchanged with one peer in a phase of the commit protocol.
  struct Vote {
    int process;
    uint64_t own;
    uint64_t theirs;
    std::unique_ptr<Work> work;
  };

  absl::Status Try() {
    const MembershipOptions& site = agent_->options();
    Collective* collective = owner_->AwaitCollective(transaction_, 0);
    std::vector<int> peers;
    for (const int other : collective->group) {
      if (other == site.name.site || absl::c_linear_search(view_.lost, other)) continue;
      peers.push_back(agent_->ProcessOf(other));
    }
    first_ = collective;
    StartPhase(kHasBegun, peers, SignatureOf(*collective));
    uint64_t signature = 0;
    int64_t cut = 0;
    for (int32_t i = 0; collective != nullptr;
         collective = owner_->AwaitCollective(transaction_, ++i)) {
      signature = CombineDigests({signature, SignatureOf(*collective)});
      cut = std::max(cut, collective->number + 1);
      options_.deadline = std::max(options_.deadline, collective->timeout);
      RETURN_IF_ERROR(Begin(collective));
    }
    owner_->comm_->EndOfStep();
    RETURN_IF_ERROR(AwaitWorks(/*bytes_left=*/-1));
    const auto hold = [&](MembershipAgent::Counters* counters) {
      counters->held = transaction_->number + 1;
      counters->cut = std::max(counters->cut, cut);
    };
    if (!agent_->WhileOpen(&link_, hold)) return absl::AbortedError("");
    StartPhase(kProcessPrepared, agent_->LocalPeers(), 0);
    RETURN_IF_ERROR(AwaitPhase());
    StartPhase(kSitePrepared, peers, signature);
    return AwaitPhase();
  }

  // A sum goes slice by slice, so each is added up as it arrives.
  absl::Status Begin(Collective* all) {
    const MembershipOptions& site = agent_->options();
    Communicator* const comm = owner_->comm_.get();
    if (all->gathers) {
      ExchangeOptions options = options_;
      options.may_be_packed = all->may_be_packed;
      return Add(all->Start(comm, site.shards, site.name.shard, view_.lost, NextKey(), options), 0);
    }
    const std::vector<int> ranks = all->Ranks(site.shards, site.name.shard, view_.lost);
    const auto slice = static_cast<int64_t>(ranks.size()) * kLinkPieceBytes / SizeOf(all->own.type);
    for (int64_t at = 0; at == 0 || at < all->own.count; at += slice) {
      const Buffer own = all->own.Slice(at, std::min(slice, all->own.count - at));
      RETURN_IF_ERROR(Add(TwoLevelAllReduceInto(comm, ranks, NextKey(), own,
                                                all->result.Slice(at, own.count), options_),
                          own.bytes()));
    }
    return absl::OkStatus();
  }

  // Different calls get different keys, because the sizes of their messages differ.
  MessageKey NextKey() {
    const auto bucket = static_cast<int32_t>((SignatureOf(*first_) >> 34) + keys_);
    ++keys_;
    return {kAllOrNothingStream, transaction_->number, bucket, 0};
  }

  absl::Status Add(absl::StatusOr<std::unique_ptr<Work>> work, int64_t bytes) {
    RETURN_IF_ERROR(work.status());
    works_.emplace_back(*std::move(work), bytes);
    in_flight_ += bytes;
    return in_flight_ > kBytesInFlight ? AwaitWorks(kBytesInFlight) : absl::OkStatus();
  }

  absl::Status AwaitWorks(int64_t bytes_left) {
    if (!have_arrived_) {
      have_arrived_ = true;
      AwaitArrivals(*first_);
      transaction_->all_arrived = absl::Now();
      RETURN_IF_ERROR(AwaitPhase());
    }
    for (; !works_.empty() && in_flight_ > bytes_left; works_.pop_front()) {
      RETURN_IF_ERROR(works_.front().first->Wait());
      in_flight_ -= works_.front().second;
    }
    return absl::OkStatus();
  }

  void StartPhase(int32_t what, const std::vector<int>& processes, uint64_t value) {
    const MessageKey key{kCommitStream, transaction_->number, what, 0};
    votes_.clear();
    for (const int process : processes) {
      Vote& vote = votes_.emplace_back(Vote{process, value, 0, nullptr});
      vote.work = link_.Start({{process, key, {&vote.own, 1, DType::kI64}}},
                              {{process, key, {&vote.theirs, 1, DType::kI64}}},
                              what == kHasBegun ? ExchangeOptions() : options_);
    }
  }

  absl::Status AwaitPhase() {
    for (const Vote& vote : votes_) RETURN_IF_ERROR(vote.work->Wait());
    if (absl::c_all_of(votes_, [](const Vote& vote) { return vote.own == vote.theirs; })) {
      return absl::OkStatus();
    }
    const MembershipOptions& site = agent_->options();
    std::map<int, uint64_t> calls = {{site.name.site, votes_[0].own}};
    for (const Vote& vote : votes_) calls[vote.process / site.shards] = vote.theirs;
    ASSIGN_OR_RETURN(const std::set<int> stopping, FindStoppingSites());
    agent_->Suspect(&link_, SitesOutOfStep(calls, stopping), live::Alarm::OUT_OF_STEP);
    return absl::AbortedError("");
  }

  // All peers of the last phase have seen the same mismatch, and answer.
  absl::StatusOr<std::set<int>> FindStoppingSites() {
    const MembershipOptions& site = agent_->options();
    std::vector<int> peers;
    peers.reserve(votes_.size());
    for (const Vote& vote : votes_) peers.push_back(vote.process);
    const bool is_stopping = agent_->is_stopping();
    StartPhase(kIsStopping, peers, is_stopping ? 1 : 0);
    std::set<int> stopping;
    if (is_stopping) stopping.insert(site.name.site);
    for (const Vote& vote : votes_) {
      RETURN_IF_ERROR(vote.work->Wait());
      if (vote.theirs != 0) stopping.insert(vote.process / site.shards);
    }
    return stopping;
  }

  // Waits until all peers have begun the transaction or the link closes, and suspects late sites.
  void AwaitArrivals(const Collective& first) {
    using SteadyClock = std::chrono::steady_clock;
    const MembershipOptions& site = agent_->options();
    const auto begin = SteadyClock::now();
    std::optional<SteadyClock::time_point> enough;
    const auto have_arrived = [this] {
      return absl::c_all_of(votes_, [](const Vote& vote) { return vote.work->Done(); });
    };
    bool announces = site.gossips && first.is_call() && !first.measures && first.key.round > 0;
    bool has_waited = false;
    while (!link_.AwaitBriefly(have_arrived)) {
      std::vector<int> late;
      for (const Vote& vote : votes_) {
        if (!vote.work->Done()) late.push_back(vote.process / site.shards);
      }
      const auto now = SteadyClock::now();
      const auto arrived = static_cast<int>(votes_.size() + 1 - late.size());
      if (!enough && arrived >= site.rules.min_workers) enough = now;
      const bool is_grace_over = enough && absl::FromChrono(now - *enough) > view_.grace;
      const bool is_stalled = owner_->progress_->Stall(view_, begin) > options_.deadline;
      if ((is_grace_over || is_stalled) && !late.empty()) {
        agent_->Suspect(&link_, late, live::Alarm::LATE,
                        is_grace_over ? kGraceSetting : kTimeoutSetting);
      }
      if (announces && absl::FromChrono(now - begin) > site.rules.long_wait / 10) {
        announces = false;
        for (const int other : late) {
          AnnounceCall(&link_, agent_->ProcessOf(other), transaction_->number, first.key.round - 1);
        }
      }
      agent_->NoteLate(std::move(late));
      has_waited = true;
    }
    if (has_waited) agent_->NoteLate({});
  }

  AtomicCollectives* const owner_;
  MembershipAgent* const agent_;
  Transaction* const transaction_;
  const MembershipAgent::View& view_;
  LiveLink& link_;
  ExchangeOptions options_;
  std::deque<Vote> votes_;
  const Collective* first_ = nullptr;
  bool have_arrived_ = false;
  int64_t keys_ = 0;
  int64_t in_flight_ = 0;
  std::deque<std::pair<std::unique_ptr<Work>, int64_t>> works_;  // each with its bytes
};

AtomicCollectives::AtomicCollectives(MembershipAgent* agent, ProgressWatch* progress)
    : agent_(agent), progress_(progress), thread_([this] { Run(); }) {}

AtomicCollectives::~AtomicCollectives() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stops_ = true;
  }
  begun_.notify_one();
  thread_.join();
}

std::unique_ptr<Work> AtomicCollectives::Start(std::shared_ptr<Collective> collective) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (queue_.empty() || queue_.back()->is_sealed) {
    queue_.push_back(std::make_shared<Transaction>());
    queue_.back()->number = agent_->BeginTransaction();
  }
  // What may be held needs no thread before the transaction is sealed.
  if (!collective->may_be_packed) begun_.notify_one();
  queue_.back()->collectives.push_back(std::move(collective));
  return std::make_unique<TransactionWork>(this, queue_.back());
}

void AtomicCollectives::Seal() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!queue_.empty() && !queue_.back()->is_sealed) {
    queue_.back()->is_sealed = true;
    begun_.notify_one();
  }
}

void AtomicCollectives::Drain() {
  Seal();
  std::unique_lock<std::mutex> lock(mutex_);
  ended_.wait(lock, [this] { return queue_.empty(); });
}

Collective* AtomicCollectives::AwaitCollective(Transaction* transaction, size_t index) {
  std::unique_lock<std::mutex> lock(mutex_);
  const auto& all = transaction->collectives;
  begun_.wait(lock, [&] { return index < all.size() || transaction->is_sealed || stops_; });
  return index < all.size() ? all[index].get() : nullptr;
}

void AtomicCollectives::Run() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (true) {
    begun_.wait(lock, [this] { return stops_ || !queue_.empty(); });
    if (stops_) return;
    const std::shared_ptr<Transaction> transaction = queue_.front();
    lock.unlock();
    const absl::Status status = RunToCompletion(transaction.get());
    agent_->EndTransaction();
    lock.lock();
    transaction->error = status.ok() ? "" : std::string(status.message());
    transaction->has_ended = true;
    queue_.pop_front();
    ended_.notify_all();
  }
}

absl::Status AtomicCollectives::RunToCompletion(Transaction* transaction) {
  for (const LiveLink* tried = nullptr;; tried = comm_->link()) {
    const MembershipAgent::View view = agent_->AwaitView(tried);
    if (view.role != MembershipAgent::Role::kMember) break;
    if (tried != nullptr && view.held > transaction->number) return absl::OkStatus();
    if (comm_ == nullptr || comm_->link() != view.link.get()) {
      comm_ = std::make_unique<LinkCommunicator>(view.link, agent_->options().workers_per_node);
    }
    const absl::Status status = Attempt(this, transaction, view).Run();
    if (!absl::IsAborted(status) && !absl::IsDeadlineExceeded(status)) return status;
    transaction->was_interrupted = true;
  }
  for (size_t i = 0; Collective* const collective = AwaitCollective(transaction, i); ++i) {
    collective->EndAlone(agent_->options().name.site);
    if (!collective->is_call()) agent_->NoteAlone();
  }
  return absl::OkStatus();
}

}  // namespace starling
