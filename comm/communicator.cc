#include "comm/communicator.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/two_level_all_reduce.h"
#include "core/device/arena.h"
#include "core/status.h"

namespace starling {

namespace {

absl::Status CheckPeer(int peer, int size) {
  if (peer >= 0 && peer < size) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("worker ", peer, " is not in this world of ", size, " workers"));
}

// Wraps a backend's work and records when the worker waits for it and when it ends.
class RecordedWork final : public Work {
 public:
  RecordedWork(Recorder* recorder, int64_t number, Traffic traffic)
      : recorder_(recorder), number_(number), traffic_(traffic) {}
  ~RecordedWork() override {
    work_.reset();
    recorder_->Ended(number_);
  }

  void set_work(std::unique_ptr<Work> work) {
    work_ = std::move(work);
    if (work_->Done()) recorder_->Ended(number_);
  }

  bool Done() override { return work_->Done(); }

  absl::Status Wait() override {
    if (work_->Done()) return work_->Wait();
    const bool counts = traffic_ == Traffic::kTraining;
    const Phase before = counts ? recorder_->Enter(Phase::kWait) : Phase::kOutside;
    recorder_->WaitBegins([this] { return work_->Missing(); });
    const absl::Status status = work_->Wait();
    recorder_->WaitEnds();
    if (counts) recorder_->Enter(before);
    return status;
  }

  absl::Span<const Arrival> arrivals() const override { return work_->arrivals(); }
  std::string Missing() const override { return work_->Missing(); }
  bool lapsed() const override { return work_->lapsed(); }

 private:
  Recorder* recorder_;
  int64_t number_;
  Traffic traffic_;
  std::unique_ptr<Work> work_;
};

}  // namespace

size_t MessageKeyHash::operator()(const MessageKey& key) const {
  uint64_t hash = static_cast<uint64_t>(key.round) * 0x9e3779b97f4a7c15;
  hash ^=
      static_cast<uint64_t>(key.bucket) << 32 | static_cast<uint64_t>(key.stream) << 16 | key.part;
  return hash * 0xbf58476d1ce4e5b9 >> 7;
}

std::string ToString(const MessageKey& key) {
  return absl::StrCat("stream ", key.stream, ", round ", key.round, ", bucket ", key.bucket,
                      ", part ", key.part);
}

absl::StatusOr<std::unique_ptr<Work>> Communicator::Exchange(absl::Span<const Send> sends,
                                                             absl::Span<const Receive> receives,
                                                             const ExchangeOptions& options) {
  for (const Send& send : sends) RETURN_IF_ERROR(CheckPeer(send.to, size_));
  for (const Receive& receive : receives) {
    if (receive.from != kAnyone) RETURN_IF_ERROR(CheckPeer(receive.from, size_));
  }
  return Recorded(sends, receives, options, [&](const ExchangeOptions& inner) {
    return StartExchange(sends, receives, inner);
  });
}

absl::StatusOr<std::unique_ptr<Work>> Communicator::Recorded(absl::Span<const Send> sends,
                                                             absl::Span<const Receive> receives,
                                                             const ExchangeOptions& options,
                                                             Starter start) {
  const int64_t number = recorder_.Started(sends, receives, options.traffic, options.is_counted);
  auto recorded = std::make_unique<RecordedWork>(&recorder_, number, options.traffic);
  ExchangeOptions inner = options;
  inner.completed = [this, number, then = options.completed] {
    recorder_.Ended(number);
    if (then) then();
  };
  ASSIGN_OR_RETURN(auto work, start(inner));
  recorded->set_work(std::move(work));
  return recorded;
}

absl::StatusOr<std::unique_ptr<Work>> Communicator::AllReduceSum(absl::Span<const int> group,
                                                                 MessageKey key, Buffer values,
                                                                 const ExchangeOptions& options) {
  return TwoLevelAllReduce(this, group, key, values, options);
}

absl::StatusOr<std::unique_ptr<Work>> Communicator::AllGather(absl::Span<const int> group,
                                                              MessageKey key,
                                                              absl::Span<const Buffer> parts,
                                                              const ExchangeOptions& options) {
  const Buffer own = parts[std::find(group.begin(), group.end(), rank_) - group.begin()];
  std::vector<Send> sends;
  std::vector<Receive> receives;
  for (size_t i = 0; i < group.size(); ++i) {
    if (group[i] == rank_) continue;
    sends.push_back({group[i], key, own});
    receives.push_back({group[i], key, parts[i]});
  }
  return Exchange(sends, receives, options);
}

absl::StatusOr<Buffer> Communicator::Allocate(int64_t count, DType type, Place place) {
  ASSIGN_OR_RETURN(Arena arena, MakeArena(count, type, place));
  allocated_.push_back(std::move(arena));
  return allocated_.back().buffer();
}

absl::StatusOr<Arena> Communicator::TakeScratch(int64_t count, DType type, Place place) {
  // The smallest that fits: a small bucket must not take the block that a large one needs next.
  Arena* best = nullptr;
  for (Arena& arena : scratch_) {
    const Buffer memory = arena.buffer();
    if (memory.count < count || memory.type != type || memory.place != place) continue;
    if (best == nullptr || memory.count < best->count()) best = &arena;
  }
  if (best == nullptr) return MakeArena(count, type, place);
  std::swap(*best, scratch_.back());
  Arena found = std::move(scratch_.back());
  scratch_.pop_back();
  return found;
}

void Communicator::ReturnScratch(Arena scratch) {
  if (!scratch.empty()) scratch_.push_back(std::move(scratch));
}

}  // namespace starling
