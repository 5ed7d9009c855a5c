#include "comm/live/replayed_members.h"

#include <functional>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "comm/streams.h"
#include "core/status.h"

namespace starling {
namespace {

// An exchange of a replay, whose outcome a callback decides once it has ended.
class ReplayedWork final : public AwaitedWork {
 public:
  ReplayedWork(std::unique_ptr<Work> work, std::function<absl::Status()> then)
      : work_(std::move(work)), then_(std::move(then)) {}

 private:
  absl::Status Await() override {
    if (work_ != nullptr) RETURN_IF_ERROR(work_->Wait());
    return then_();
  }

  const std::unique_ptr<Work> work_;
  const std::function<absl::Status()> then_;
};

const Faults::Change::Join* JoinOf(const Faults::Change& change, int worker) {
  const auto join =
      absl::c_find_if(change.join(), [&](const auto& one) { return one.worker() == worker; });
  return join == change.join().end() ? nullptr : &*join;
}

// The implementation of Members that follows a recorded history.
class ReplayedMembers final : public Members {
 public:
  ReplayedMembers(const Faults& history, Communicator* world, int shard, bool has_started)
      : changes_(history.change().begin(), history.change().end()),
        world_(world),
        worker_(world->rank()),
        shard_(shard),
        may_end_early_(has_started),
        next_(has_started ? 1 : 0) {}

  absl::StatusOr<std::unique_ptr<Work>> Start(std::shared_ptr<Collective> collective) override {
    MessageKey key = collective->key;
    std::vector<int> lost;
    ExchangeOptions options;
    if (collective->measures) {
      options.traffic = Traffic::kMeasurement;
    } else {
      key = {kAllOrNothingStream, sums_.Allocate(step_), 0, 0};
      lost = Lost(key.round);
    }
    std::unique_ptr<Work> work;
    if (!is_in_ || absl::c_linear_search(lost, worker_)) {
      collective->EndAlone(worker_);
    } else {
      ASSIGN_OR_RETURN(work, collective->Start(world_, 1, 0, lost, key, options));
    }
    return std::make_unique<ReplayedWork>(std::move(work),
                                          [collective] { return absl::OkStatus(); });
  }

  absl::StatusOr<std::unique_ptr<Work>> Start(const GossipExchange& gossip) override {
    ExchangeOptions options;
    options.traffic = gossip.traffic;
    ASSIGN_OR_RETURN(auto work,
                     gossip.group.empty()
                         ? world_->Exchange(gossip.sends, gossip.receives, options)
                         : world_->AllReduceSum(gossip.group, gossip.key, gossip.values, options));
    if (gossip.traffic != Traffic::kTraining) return work;
    return std::make_unique<ReplayedWork>(std::move(work), [this, round = gossip.key.round] {
      return Lapses(waits_.Allocate(round)) ? absl::CancelledError("the members change")
                                            : absl::OkStatus();
    });
  }

  void EndOfStep() override {}

  absl::StatusOr<StepAction> Next(int64_t step, int64_t) override {
    step_ = step;
    if (!has_begun_) {
      has_begun_ = true;
      is_in_ = absl::c_linear_search(changes_[0].worker(), worker_) &&
               JoinOf(changes_[0], worker_) == nullptr;
    }
    if (!is_in_) {
      while (next_ < changes_.size() && JoinOf(changes_[next_], worker_) == nullptr) ++next_;
      int64_t comes = 0;
      if (next_ < changes_.size()) RETURN_IF_ERROR(Call(next_, worker_, &comes));
      return StepAction{comes != 0 ? StepAction::kDownload : StepAction::kLeave};
    }
    if (next_ == 0 && step != changes_[0].at_step()) {
      return absl::InvalidArgumentError(
          absl::StrCat("the history begins at step ", changes_[0].at_step(), ", and worker ",
                       worker_, " is at step ", step, "; load the checkpoint that its site had"));
    }
    if (next_ == changes_.size() || changes_[next_].at_step() > step)
      return StepAction{StepAction::kStep};
    if (!is_quiet_) {
      is_quiet_ = true;
      return StepAction{StepAction::kQuiesce};
    }
    is_quiet_ = false;
    const Faults::Change& change = changes_[next_];
    if (absl::c_linear_search(change.lost(), worker_)) {
      is_in_ = false;
      return Next(step, 0);
    }
    ++next_;
    waits_ = {};
    StepAction action{StepAction::kChange, &change};
    for (const Faults::Change::Join& join : change.join()) {
      if (join.donor() != worker_) continue;
      int64_t comes = 1;
      RETURN_IF_ERROR(Call(next_ - 1, join.worker(), &comes));
      action.transfers.push_back({join.worker()});
    }
    return action;
  }

  void RequestJoin(const JoinState&) override {}
  std::vector<int> Downloaders() override { return {}; }

  absl::Status SendItem(int worker, std::string item) override {
    auto size = static_cast<int64_t>(item.size());
    RETURN_IF_ERROR(Move(worker, {&size, 1, DType::kI64}, /*sends=*/true));
    return Move(worker, {item.data(), size, DType::kByte}, /*sends=*/true);
  }

  absl::Status Admit(int worker) override {
    int64_t end = -1;
    return Move(worker, {&end, 1, DType::kI64}, /*sends=*/true);
  }

  absl::StatusOr<std::optional<std::string>> ReceiveItem() override {
    const int donor = JoinOf(changes_[next_], worker_)->donor();
    int64_t size = 0;
    RETURN_IF_ERROR(Move(donor, {&size, 1, DType::kI64}, /*sends=*/false));
    if (size < 0) return std::nullopt;
    std::string item(size, '\0');
    RETURN_IF_ERROR(Move(donor, {item.data(), size, DType::kByte}, /*sends=*/false));
    return item;
  }

  absl::StatusOr<const Faults::Change*> Enter() override {
    is_in_ = true;
    sums_ = {};
    waits_ = {};
    return &changes_[next_++];
  }

  bool IsMember() override { return is_in_; }
  std::vector<Faults::Change> History() override { return changes_; }

  // With `waits`, tells those who wait to join that the replay ends before.
  void Leave(bool waits) override {
    if (!waits || !is_in_ || !may_end_early_ || changes_[next_ - 1].worker(0) != worker_) return;
    std::set<int> told(changes_[next_ - 1].worker().begin(), changes_[next_ - 1].worker().end());
    for (size_t n = next_; n < changes_.size(); ++n) {
      for (const Faults::Change::Join& join : changes_[n].join()) {
        int64_t comes = 0;
        if (told.insert(join.worker()).second) Call(n, join.worker(), &comes).IgnoreError();
      }
    }
  }

 private:
  std::vector<int> Lost(int64_t transaction) const {
    std::vector<int> lost;
    for (size_t n = next_; n < changes_.size() && changes_[n].cut() <= transaction; ++n) {
      lost.insert(lost.end(), changes_[n].lost().begin(), changes_[n].lost().end());
    }
    return lost;
  }

  bool Lapses(int64_t wait) const {
    if (next_ == changes_.size()) return false;
    return absl::c_any_of(changes_[next_].lapse(), [&](const Faults::Change::Lapse& lapse) {
      return lapse.worker() == worker_ && lapse.shard() == shard_ && lapse.after() <= wait;
    });
  }

  // Tells `joiner` whether change number `n` comes, or in the joiner waits to be told.
  absl::Status Call(size_t n, int joiner, int64_t* comes) {
    const MessageKey key{kReturnStream, static_cast<int64_t>(n), 1, 0};
    const int caller = may_end_early_ ? kAnyone : JoinOf(changes_[n], joiner)->donor();
    return Pass(joiner != worker_ ? joiner : caller, key, {comes, 1, DType::kI64},
                joiner != worker_);
  }

  absl::Status Move(int other, Buffer bytes, bool sends) {
    return Pass(other, {kHandOverStream, moved_[other * 2 + sends]++, 1, 0}, bytes, sends);
  }

  absl::Status Pass(int other, MessageKey key, Buffer bytes, bool sends) {
    ExchangeOptions options;
    options.traffic = Traffic::kMeasurement;
    ASSIGN_OR_RETURN(const auto work, sends ? world_->Exchange({{other, key, bytes}}, {}, options)
                                            : world_->Exchange({}, {{other, key, bytes}}, options));
    return work->Wait();
  }

  const std::vector<Faults::Change> changes_;
  Communicator* const world_;
  const int worker_;
  const int shard_;
  const bool may_end_early_;  // A loop's backend cannot receive from kAnyone.
  bool has_begun_ = false;
  bool is_in_ = true;
  bool is_quiet_ = false;
  size_t next_;  // the first change that is not applied
  int64_t step_ = 0;
  ExchangeNumbers sums_;
  ExchangeNumbers waits_;
  std::map<int, int64_t> moved_;  // messages of downloads, by peer and direction
};

// Returns what is wrong with `change`, or "".
std::string ProblemOfChange(const Faults::Change& change, const Faults::Change* before,
                            int workers) {
  const auto& members = change.worker();
  const auto is_among = [](const auto& ranks, int rank) {
    return absl::c_linear_search(ranks, rank);
  };
  if (members.empty() || absl::c_adjacent_find(members, std::greater_equal<>()) != members.end()) {
    return "its workers must be listed in order, each once";
  }
  if (const int last = *members.rbegin(); last >= workers) {
    return absl::StrCat("it has worker ", last, ", and the processes form only ", workers,
                        "; start them for every site, with group= if a site had several");
  }
  for (const Faults::Change::Join& join : change.join()) {
    if (!is_among(members, join.worker()) || !is_among(members, join.donor()) ||
        JoinOf(change, join.donor()) != nullptr) {
      return "a worker that joins must get its model from one that stays";
    }
  }
  if (before == nullptr) return "";
  if (change.at_step() < before->at_step() || change.cut() < before->cut()) {
    return "it lies before the previous one";
  }
  for (int worker = 0; worker < workers; ++worker) {
    const bool stays = is_among(before->worker(), worker) && !is_among(change.lost(), worker);
    if (stays == (is_among(members, worker) && JoinOf(change, worker) == nullptr)) continue;
    return absl::StrCat("it does not follow from the previous one for worker ", worker);
  }
  return "";
}

}  // namespace

absl::StatusOr<std::unique_ptr<Members>> MakeReplayedMembers(const Faults& history,
                                                             Communicator* world, int shard,
                                                             bool has_started) {
  if (history.change().empty()) return absl::InvalidArgumentError("the history is empty");
  for (int n = 0; n < history.change_size(); ++n) {
    const std::string problem = ProblemOfChange(
        history.change(n), n == 0 ? nullptr : &history.change(n - 1), world->size());
    if (problem.empty()) continue;
    return absl::InvalidArgumentError(absl::StrCat("faults.change[", n, "]: ", problem));
  }
  return std::make_unique<ReplayedMembers>(history, world, shard, has_started);
}

}  // namespace starling
