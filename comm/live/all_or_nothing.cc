#include "comm/live/all_or_nothing.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "comm/live/excuses.h"
#include "comm/live/rules.h"
#include "comm/streams.h"
#include "comm/two_level_all_reduce.h"
#include "core/state.h"
#include "core/status.h"

namespace starling {
namespace {

// The buckets of kCommitStream.
constexpr int32_t kHasBegun = 0, kHoldsInSite = 1, kSiteHolds = 2;

// A slice of a sum takes two round trips, so this keeps 3.5 Gbit/s busy over 150 ms.
constexpr int64_t kBytesInFlight = 128 << 20;

// Equal in processes that make the same call, as SitesOutOfStep takes it.
uint64_t SignatureOf(const Collective& one) {
  const uint64_t digest = CombineDigests({one.key.stream, static_cast<uint64_t>(one.key.round),
                                          static_cast<uint64_t>(one.key.bucket),
                                          static_cast<uint64_t>(one.own.bytes()), one.gathers});
  return 2 * digest + one.is_call();
}

}  // namespace

class AllOrNothing::AverageWork final : public AwaitedWork {
 public:
  AverageWork(AllOrNothing* owner, std::shared_ptr<Average> average)
      : owner_(owner), average_(std::move(average)) {}

 private:
  absl::Status Await() override {
    const absl::Time begin = absl::Now();
    Roster* const roster = owner_->roster_;
    std::unique_lock<std::mutex> lock(owner_->mutex_);
    if (!std::exchange(average_->is_sealed, true)) owner_->begun_.notify_one();
    while (!owner_->ended_.wait_for(lock, std::chrono::milliseconds(50),
                                    [this] { return average_->has_ended; })) {
      lock.unlock();
      RETURN_IF_ERROR(roster->PollInStep());
      lock.lock();
    }
    const std::string error = average_->error;
    lock.unlock();
    if (!error.empty()) return absl::FailedPreconditionError(error);
    if (roster->Now().role != Roster::Role::kMember) RETURN_IF_ERROR(roster->PollInStep());
    roster->EndWait(begin);
    return absl::OkStatus();
  }

  AllOrNothing* const owner_;
  const std::shared_ptr<Average> average_;
};

// One try over one link. It returns ABORTED or DEADLINE_EXCEEDED if another is to follow.
class AllOrNothing::Attempt {
 public:
  Attempt(AllOrNothing* owner, Average* average, const Roster::Era& era)
      : owner_(owner), roster_(owner->roster_), average_(average), era_(era), link_(*era.link) {
    options_.deadline = roster_->options().rules.timeout;
    options_.paired = true;
  }

  absl::Status Run() {
    const absl::Status status = Try();
    if (absl::IsDeadlineExceeded(status)) roster_->Suspect(&link_, {});
    return status;
  }

 private:
  struct Word {
    int process;
    uint64_t own, theirs;
    std::unique_ptr<Work> work;
  };

  absl::Status Try() {
    const RosterOptions& site = roster_->options();
    Collective* collective = owner_->AwaitCollective(average_, 0);
    std::vector<int> peers;
    for (const int other : collective->group) {
      if (other == site.name.site || absl::c_linear_search(era_.lost, other)) continue;
      peers.push_back(roster_->ProcessOf(other));
    }
    first_ = collective;
    Say(kHasBegun, peers, SignatureOf(*collective));
    uint64_t signature = 0;
    int64_t cut = 0;
    for (int32_t i = 0; collective != nullptr;
         collective = owner_->AwaitCollective(average_, ++i)) {
      signature = CombineDigests({signature, SignatureOf(*collective)});
      cut = std::max(cut, collective->number + 1);
      options_.deadline = std::max(options_.deadline, collective->patience);
      RETURN_IF_ERROR(Begin(collective));
    }
    RETURN_IF_ERROR(AwaitWorks(/*bytes_left=*/-1));
    const auto hold = [&](Roster::Tally* tally) {
      tally->held = average_->number + 1;
      tally->cut = std::max(tally->cut, cut);
    };
    if (!roster_->WhileOpen(&link_, hold)) return absl::AbortedError("");
    Say(kHoldsInSite, roster_->Siblings(), 0);
    RETURN_IF_ERROR(Hear());
    Say(kSiteHolds, peers, signature);
    return Hear();
  }

  // A sum goes slice by slice, so each is added up as it arrives.
  absl::Status Begin(Collective* all) {
    const RosterOptions& site = roster_->options();
    Communicator* const comm = owner_->comm_.get();
    if (all->gathers)
      return Add(all->Start(comm, site.shards, site.name.shard, era_.lost, NextKey(), options_), 0);
    const std::vector<int> ranks = all->Ranks(site.shards, site.name.shard, era_.lost);
    const auto slice = static_cast<int64_t>(ranks.size()) * kLinkPieceBytes / SizeOf(all->own.type);
    for (int64_t at = 0; at == 0 || at < all->own.count; at += slice) {
      const Buffer own = all->own.Slice(at, std::min(slice, all->own.count - at));
      RETURN_IF_ERROR(Add(TwoLevelAllReduceInto(comm, ranks, NextKey(), own,
                                                all->result.Slice(at, own.count), options_),
                          own.bytes()));
    }
    return absl::OkStatus();
  }

  // The messages of different calls must not meet, since their sizes differ.
  MessageKey NextKey() {
    const auto bucket = static_cast<int32_t>((SignatureOf(*first_) >> 34) + keys_++);
    return {kAllOrNothingStream, average_->number, bucket, 0};
  }

  absl::Status Add(absl::StatusOr<std::unique_ptr<Work>> work, int64_t bytes) {
    RETURN_IF_ERROR(work.status());
    works_.emplace_back(*std::move(work), bytes);
    in_flight_ += bytes;
    return in_flight_ > kBytesInFlight ? AwaitWorks(kBytesInFlight) : absl::OkStatus();
  }

  absl::Status AwaitWorks(int64_t bytes_left) {
    if (!std::exchange(have_arrived_, true)) {
      AwaitArrivals(*first_);
      RETURN_IF_ERROR(Hear());
    }
    for (; !works_.empty() && in_flight_ > bytes_left; works_.pop_front()) {
      RETURN_IF_ERROR(works_.front().first->Wait());
      in_flight_ -= works_.front().second;
    }
    return absl::OkStatus();
  }

  void Say(int32_t what, const std::vector<int>& processes, uint64_t value) {
    const MessageKey key{kCommitStream, average_->number, what, 0};
    words_.clear();
    for (const int process : processes) {
      Word& word = words_.emplace_back(Word{process, value, 0, nullptr});
      word.work = link_.Start({{process, key, {&word.own, 1, DType::kI64}}},
                              {{process, key, {&word.theirs, 1, DType::kI64}}},
                              what == kHasBegun ? ExchangeOptions() : options_);
    }
  }

  absl::Status Hear() {
    for (const Word& word : words_) RETURN_IF_ERROR(word.work->Wait());
    if (absl::c_all_of(words_, [](const Word& word) { return word.own == word.theirs; })) {
      return absl::OkStatus();
    }
    const RosterOptions& site = roster_->options();
    std::map<int, uint64_t> calls = {{site.name.site, words_[0].own}};
    for (const Word& word : words_) calls[word.process / site.shards] = word.theirs;
    roster_->Suspect(&link_, SitesOutOfStep(calls), live::Alarm::OUT_OF_STEP);
    return absl::AbortedError("");
  }

  // Names the sites that are late, and then waits for the change.
  void AwaitArrivals(const Collective& first) {
    using SteadyClock = std::chrono::steady_clock;
    const RosterOptions& site = roster_->options();
    const auto begin = SteadyClock::now();
    std::optional<SteadyClock::time_point> enough;
    const auto have_arrived = [this] {
      return absl::c_all_of(words_, [](const Word& word) { return word.work->Done(); });
    };
    bool announces = site.gossips && first.is_call() && !first.measures && first.key.round > 0;
    bool has_waited = false;
    while (!link_.AwaitBriefly(have_arrived)) {
      std::vector<int> late;
      for (const Word& word : words_) {
        if (!word.work->Done()) late.push_back(word.process / site.shards);
      }
      const auto now = SteadyClock::now();
      const auto arrived = static_cast<int>(words_.size() + 1 - late.size());
      if (!enough && arrived >= site.rules.min_workers) enough = now;
      const bool is_over = (enough && absl::FromChrono(now - *enough) > era_.grace) ||
                           link_.QuietSince(begin, era_.awaits_stragglers) > options_.deadline;
      if (is_over && !late.empty()) roster_->Suspect(&link_, late);
      if (announces && absl::FromChrono(now - begin) > site.rules.long_wait / 10) {
        announces = false;
        for (const int other : late) {
          AnnounceCall(&link_, roster_->ProcessOf(other), average_->number, first.key.round - 1);
        }
      }
      roster_->NoteLate(std::move(late));
      has_waited = true;
    }
    if (has_waited) roster_->NoteLate({});
  }

  AllOrNothing* const owner_;
  Roster* const roster_;
  Average* const average_;
  const Roster::Era& era_;
  LiveLink& link_;
  ExchangeOptions options_;
  std::deque<Word> words_;
  const Collective* first_ = nullptr;
  bool have_arrived_ = false;
  int64_t keys_ = 0, in_flight_ = 0;
  std::deque<std::pair<std::unique_ptr<Work>, int64_t>> works_;  // each with its bytes
};

AllOrNothing::AllOrNothing(Roster* roster) : roster_(roster), thread_([this] { Run(); }) {}

AllOrNothing::~AllOrNothing() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stops_ = true;
  }
  begun_.notify_one();
  thread_.join();
}

std::unique_ptr<Work> AllOrNothing::Start(std::shared_ptr<Collective> collective) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (queue_.empty() || queue_.back()->is_sealed) {
    queue_.push_back(std::make_shared<Average>());
    queue_.back()->number = roster_->BeginAverage();
  }
  queue_.back()->collectives.push_back(std::move(collective));
  begun_.notify_one();
  return std::make_unique<AverageWork>(this, queue_.back());
}

void AllOrNothing::Seal() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!queue_.empty() && !std::exchange(queue_.back()->is_sealed, true)) begun_.notify_one();
}

void AllOrNothing::Drain() {
  Seal();
  std::unique_lock<std::mutex> lock(mutex_);
  ended_.wait(lock, [this] { return queue_.empty(); });
}

Collective* AllOrNothing::AwaitCollective(Average* average, size_t index) {
  std::unique_lock<std::mutex> lock(mutex_);
  const auto& all = average->collectives;
  begun_.wait(lock, [&] { return index < all.size() || average->is_sealed || stops_; });
  return index < all.size() ? all[index].get() : nullptr;
}

void AllOrNothing::Run() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (true) {
    begun_.wait(lock, [this] { return stops_ || !queue_.empty(); });
    if (stops_) return;
    const std::shared_ptr<Average> average = queue_.front();
    lock.unlock();
    const absl::Status status = Conclude(average.get());
    roster_->EndAverage();
    lock.lock();
    average->error = status.ok() ? "" : std::string(status.message());
    average->has_ended = true;
    queue_.pop_front();
    ended_.notify_all();
  }
}

absl::Status AllOrNothing::Conclude(Average* average) {
  for (const LiveLink* tried = nullptr;; tried = comm_->link()) {
    const Roster::Era era = roster_->AwaitEra(tried);
    if (era.role != Roster::Role::kMember) break;
    if (tried != nullptr && era.held > average->number) return absl::OkStatus();
    if (comm_ == nullptr || comm_->link() != era.link.get()) {
      comm_ = std::make_unique<LinkCommunicator>(era.link, roster_->options().workers_per_node);
    }
    const absl::Status status = Attempt(this, average, era).Run();
    if (!absl::IsAborted(status) && !absl::IsDeadlineExceeded(status)) return status;
  }
  for (size_t i = 0; Collective* const collective = AwaitCollective(average, i); ++i) {
    collective->EndAlone(roster_->options().name.site);
    if (!collective->is_call()) roster_->NoteAlone();
  }
  return absl::OkStatus();
}

}  // namespace starling
