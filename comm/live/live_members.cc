#include "comm/live/live_members.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "comm/live/atomic_collectives.h"
#include "comm/live/progress_watch.h"
#include "comm/live/state_transfer.h"
#include "comm/live/wait_notices.h"
#include "comm/streams.h"
#include "core/status.h"

namespace starling {
namespace {

// The header of a state transfer's last item, which the membership history follows. Its leading
// zero tells it from the other items, which begin with a letter.
struct Admission {
  int64_t zero = 0;
  int64_t change = -1;
  int64_t averages = 0;
};

// A gossip exchange in flight, which suspects late neighbours and lapses if the members change.
class LiveGossip final : public AwaitedWork {
 public:
  // Without a link it has lapsed already.
  LiveGossip(MembershipAgent* agent, ProgressWatch* progress,
             std::shared_ptr<LinkCommunicator> comm, std::shared_ptr<WaitNotices> notices,
             const MembershipAgent::View& view, int64_t round, int64_t step)
      : agent_(agent),
        progress_(progress),
        round_(round),
        step_(step),
        comm_(std::move(comm)),
        notices_(std::move(notices)),
        timeout_(std::min(view.grace, agent->options().rules.timeout)),
        view_(view) {}

  // Each neighbour gets an exchange of its own, which tells who is late.
  absl::Status Start(const GossipExchange& gossip) {
    std::map<int, std::pair<std::vector<Send>, std::vector<Receive>>> by_site;
    for (const Send& send : gossip.sends) {
      AddPieces(send.to, send.key, send.data, &by_site[send.to].first);
    }
    for (const Receive& one : gossip.receives) {
      AddPieces(one.from, one.key, one.into, &by_site[one.from].second);
    }
    std::vector<int> group;
    const MessageKey arrival{kGroupArrivalStream, gossip.key.round, gossip.key.bucket,
                             gossip.key.stream};
    for (const int site : gossip.group) {
      group.push_back(agent_->ProcessOf(site));
      if (group.back() == comm_->rank()) continue;
      by_site[site] = {{{group.back(), arrival, {}}}, {{group.back(), arrival, {}}}};
    }
    ExchangeOptions options;
    options.paired = true;
    for (const auto& [site, messages] : by_site) {
      works_.emplace_back(site, comm_->link()->Start(messages.first, messages.second, options));
    }
    if (group.empty()) return absl::OkStatus();
    ASSIGN_OR_RETURN(auto sum, comm_->AllReduceSum(group, gossip.key, gossip.values, options));
    works_.emplace_back(kAnyone, std::move(sum));
    return absl::OkStatus();
  }

 private:
  // Splits a message, because the transport buffers a whole message before it delivers it.
  template <typename Message>
  void AddPieces(int site, MessageKey key, Buffer whole, std::vector<Message>* messages) const {
    const int64_t piece =
        agent_->options().splits_gossip ? kLinkPieceBytes / SizeOf(whole.type) : whole.count + 1;
    for (int64_t at = 0; at == 0 || at < whole.count; at += piece, key.round += int64_t{1} << 40) {
      messages->push_back(
          {agent_->ProcessOf(site), key, whole.Slice(at, std::min(piece, whole.count - at))});
    }
  }

  absl::Status Await() override {
    LiveLink* const link = comm_ == nullptr ? nullptr : comm_->link();
    const auto begin = std::chrono::steady_clock::now();
    const absl::Time began = absl::Now();
    const auto is_done = [this] {
      return absl::c_all_of(works_, [](const auto& one) { return one.second->Done(); });
    };
    while (link != nullptr && !link->AwaitBriefly(is_done)) {
      RETURN_IF_ERROR(agent_->PollInStep());
      const absl::Duration quiet = link->QuietSince(begin);
      NoteAwaitedSites(quiet);
      SuspectLateSites(progress_->Stall(view_, begin));
      // By then all that make the call in this step have announced it.
      if (quiet > std::min(agent_->options().rules.long_wait, timeout_) / 2)
        SuspectSitesOutOfStep();
    }
    absl::Status status;
    for (const auto& [site, work] : works_) status.Update(work->Wait());
    if (!agent_->CountWait(link, round_)) {
      RETURN_IF_ERROR(agent_->PollInStep());
      agent_->NoteAlone();
      status = absl::CancelledError("the members change");
    }
    agent_->EndWait(began, WaitCause::kGossip);
    return status;
  }

  void NoteAwaitedSites(absl::Duration quiet) {
    std::vector<int> awaited;
    const bool is_stalled = quiet > agent_->options().rules.long_wait / 4;
    for (const auto& [site, work] : works_) {
      if (is_stalled && site != kAnyone && !work->Done()) awaited.push_back(site);
    }
    agent_->NoteLate(std::move(awaited));
  }

  void SuspectSitesOutOfStep() {
    const MembershipOptions& site = agent_->options();
    std::map<int, uint64_t> calls = {{site.name.site, 0}};
    for (const int peer : notices_->peers()) {
      const std::optional<int64_t> steps = notices_->CallOf(peer, agent_->TransactionsBegun());
      calls[peer / site.shards] = steps && *steps <= step_ ? 2 * *steps + 1 : 0;
    }
    const std::vector<int> sites = SitesOutOfStep(calls);
    if (!sites.empty()) agent_->Suspect(comm_->link(), sites, live::Alarm::OUT_OF_STEP);
  }

  // A wait notice doubles its sender's timeout. One from the first quarter of the timeout is
  // ignored, because its sender will time out before this process does.
  void SuspectLateSites(absl::Duration quiet) {
    const bool is_notice_due = quiet > timeout_ / 2;
    if (is_notice_due && !has_sent_notice_) notices_->SendToAll();
    has_sent_notice_ = is_notice_due;
    std::vector<int> late;
    for (const auto& [site, work] : works_) {
      if (site == kAnyone || work->Done()) continue;
      if (notices_->HasNewFrom(agent_->ProcessOf(site)) && quiet > timeout_ / 4)
        waiting_sites_.insert(site);
      if (quiet >= (waiting_sites_.count(site) > 0 ? 2 * timeout_ : timeout_)) late.push_back(site);
    }
    const absl::Duration timeout =
        agent_->options().rules.timeout * (waiting_sites_.empty() ? 1 : 2);
    if (late.empty() && quiet <= timeout) return;
    agent_->Suspect(comm_->link(), late, live::Alarm::LATE,
                    timeout_ == view_.grace ? kGraceSetting : kTimeoutSetting);
  }

  MembershipAgent* const agent_;
  ProgressWatch* const progress_;
  const int64_t round_;
  const int64_t step_;
  const std::shared_ptr<LinkCommunicator> comm_;
  const std::shared_ptr<WaitNotices> notices_;
  const absl::Duration timeout_;
  const MembershipAgent::View view_;
  std::vector<std::pair<int, std::unique_ptr<Work>>> works_;  // each with its site
  bool has_sent_notice_ = false;
  std::set<int> waiting_sites_;
};

// Implements LiveMembers with an agent, atomic collectives, gossip and state transfer.
class LiveMembersImpl final : public LiveMembers {
 public:
  LiveMembersImpl(MembershipOptions options, std::unique_ptr<WriteOnceStore> store,
                  std::unique_ptr<LinkFactory> links)
      : agent_(std::move(options), std::move(store), std::move(links)) {}
  ~LiveMembersImpl() override { agent_.Stop(); }

  MembershipAgent* agent() override { return &agent_; }

  absl::StatusOr<std::unique_ptr<Work>> Start(std::shared_ptr<Collective> collective) override {
    if (!collective->measures) collective->number = numbers_.Allocate(step_);
    progress_.BeginCollective();
    return collectives_.Start(std::move(collective));
  }

  absl::StatusOr<std::unique_ptr<Work>> Start(const GossipExchange& gossip) override {
    const MembershipAgent::View view = agent_.CurrentView();
    if (view.role != MembershipAgent::Role::kMember || view.link == nullptr || !view.is_applied) {
      return std::make_unique<LiveGossip>(&agent_, &progress_, nullptr, nullptr, view,
                                          gossip.key.round, step_);
    }
    if (gossip_ == nullptr || gossip_->link() != view.link.get()) {
      gossip_ = std::make_shared<LinkCommunicator>(view.link, agent_.options().workers_per_node);
      notices_ = std::make_shared<WaitNotices>(view.link, agent_.PeersIn(*view.entry));
    }
    auto work = std::make_unique<LiveGossip>(&agent_, &progress_, gossip_, notices_, view,
                                             gossip.key.round, step_);
    RETURN_IF_ERROR(work->Start(gossip));
    return work;
  }

  void EndOfStep() override { collectives_.Seal(); }

  absl::StatusOr<StepAction> Next(int64_t step, int64_t boundary) override {
    sender_.AdmitCaughtUpLearners();
    step_ = step;
    ASSIGN_OR_RETURN(StepAction action, agent_.Next(step, boundary, &change_));
    if (action.kind == StepAction::kStep) progress_.BeginStep();
    if (action.kind == StepAction::kDownload) download_began_ = absl::Now();
    if (action.kind != StepAction::kChange) return action;
    const live::Entry& entry = agent_.EntryOf(change_);
    for (const auto& [site, place] : entry.place()) {
      if (!place.has_donor() || place.donor() != agent_.options().name.site) continue;
      const StepAction::Transfer transfer{site, place.feed() == change_, IsMemberBy(entry, site),
                                          place.needs_frozen()};
      if (transfer.begins) sender_.Open(site, change_);
      action.transfers.push_back(transfer);
    }
    return action;
  }

  void RequestJoin(const JoinState& join_state) override {
    numbers_ = {};
    agent_.RequestJoin(join_state);
  }

  std::vector<int> Downloaders() override { return sender_.sites(); }

  absl::Status SendItem(int worker, std::string item) override {
    sender_.SendItem(worker, std::move(item), /*is_last=*/false);
    return absl::OkStatus();
  }

  absl::Status Admit(int worker) override {
    const Admission admission{0, change_, agent_.TransactionsBegun()};
    Faults history;
    for (Faults::Change& change : agent_.History(change_))
      *history.add_change() = std::move(change);
    std::string item(reinterpret_cast<const char*>(&admission), sizeof(admission));
    history.AppendToString(&item);
    sender_.SendItem(worker, std::move(item), /*is_last=*/true);
    return absl::OkStatus();
  }

  absl::StatusOr<std::optional<std::string>> ReceiveItem() override {
    admission_ = {};
    absl::StatusOr<std::optional<std::string>> taken = receiver_.ReceiveItem();
    if (!taken.ok() || !taken->has_value()) return taken;
    const std::string& item = **taken;
    if (item.size() < sizeof(admission_) || item.front() != '\0') return taken;
    std::memcpy(&admission_, item.data(), sizeof(admission_));
    if (history_.ParseFromString(item.substr(sizeof(admission_)))) return std::nullopt;
    return absl::DataLossError("the donor's history is damaged");
  }

  absl::StatusOr<const Faults::Change*> Enter() override {
    agent_.EndWait(download_began_, WaitCause::kMembership);
    const std::shared_ptr<LiveLink> link = agent_.CurrentView().link;
    if (admission_.change < 0 ||
        !agent_.Enter(link.get(), admission_.change, admission_.averages, history_)) {
      return nullptr;
    }
    // No process may begin a step while another of its site may have to download again. If a change
    // cuts this short, its entry says whether all had their state.
    const MessageKey key{kCommitStream, -1, 0, 0};
    std::vector<Send> sends;
    std::vector<Receive> receives;
    for (const int local_peer : agent_.LocalPeers()) {
      sends.push_back({local_peer, key, {}});
      receives.push_back({local_peer, key, {}});
    }
    const std::unique_ptr<Work> work = link->Start(sends, receives);
    while (!link->AwaitBriefly([&] { return work->Done(); })) RETURN_IF_ERROR(agent_.Poll());
    return &agent_.EntryOf(admission_.change).change();
  }

  bool IsMember() override { return agent_.CurrentView().role == MembershipAgent::Role::kMember; }
  std::vector<Faults::Change> History() override { return agent_.History(); }

  void Leave(bool waits) override {
    if (waits) agent_.Finish();
    agent_.Stop();
    collectives_.Drain();
  }

 private:
  MembershipAgent agent_;
  ProgressWatch progress_{&agent_};
  AtomicCollectives collectives_{&agent_, &progress_};
  StateSender sender_{&agent_};
  StateReceiver receiver_{&agent_};
  std::shared_ptr<LinkCommunicator> gossip_;
  std::shared_ptr<WaitNotices> notices_;  // on the same link
  int64_t change_ = -1;                   // the last applied change
  absl::Time download_began_;
  Admission admission_;
  Faults history_;  // received with `admission_`
  int64_t step_ = 0;
  ExchangeNumbers numbers_;  // of collectives
};

}  // namespace

std::unique_ptr<LiveMembers> MakeLiveMembers(MembershipOptions options,
                                             std::unique_ptr<WriteOnceStore> store,
                                             std::unique_ptr<LinkFactory> links) {
  return std::make_unique<LiveMembersImpl>(std::move(options), std::move(store), std::move(links));
}

}  // namespace starling
