#include "comm/live/live_members.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "comm/live/all_or_nothing.h"
#include "comm/live/excuses.h"
#include "comm/live/feeds.h"
#include "comm/streams.h"
#include "core/status.h"

namespace starling {
namespace {

// A download ends with an item of this and the history. All others begin with a letter.
struct Admission {
  int64_t zero = 0, change = -1, averages = 0;
};

class LiveGossip final : public AwaitedWork {
 public:
  // Without a link it has lapsed already.
  LiveGossip(Roster* roster, std::shared_ptr<LinkCommunicator> comm,
             std::shared_ptr<Excuses> excuses, const Roster::Era& era, int64_t round, int64_t step)
      : roster_(roster),
        round_(round),
        step_(step),
        comm_(std::move(comm)),
        excuses_(std::move(excuses)),
        patience_(std::min(era.grace, roster->options().rules.timeout)),
        awaits_stragglers_(era.awaits_stragglers) {}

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
      group.push_back(roster_->ProcessOf(site));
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
  // The transport would hold a whole message before it hands that over.
  template <typename Message>
  void AddPieces(int site, MessageKey key, Buffer whole, std::vector<Message>* messages) const {
    const int64_t piece =
        roster_->options().cuts_gossip ? kLinkPieceBytes / SizeOf(whole.type) : whole.count + 1;
    for (int64_t at = 0; at == 0 || at < whole.count; at += piece, key.round += int64_t{1} << 40) {
      messages->push_back(
          {roster_->ProcessOf(site), key, whole.Slice(at, std::min(piece, whole.count - at))});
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
      RETURN_IF_ERROR(roster_->PollInStep());
      const absl::Duration quiet = link->QuietSince(begin);
      NoteAwaitedSites(quiet);
      NameLateSites(link->QuietSince(begin, awaits_stragglers_));
      // By then all that make the call in this step have announced it.
      if (quiet > std::min(roster_->options().rules.long_wait, patience_) / 2) NameSitesOutOfStep();
    }
    absl::Status status;
    for (const auto& [site, work] : works_) status.Update(work->Wait());
    if (!roster_->CountWait(link, round_)) {
      RETURN_IF_ERROR(roster_->PollInStep());
      roster_->NoteAlone();
      status = absl::CancelledError("the members change");
    }
    roster_->EndWait(began);
    return status;
  }

  void NoteAwaitedSites(absl::Duration quiet) {
    std::vector<int> awaited;
    const bool stands_still = quiet > roster_->options().rules.long_wait / 4;
    for (const auto& [site, work] : works_) {
      if (stands_still && site != kAnyone && !work->Done()) awaited.push_back(site);
    }
    roster_->NoteLate(std::move(awaited));
  }

  void NameSitesOutOfStep() {
    const RosterOptions& site = roster_->options();
    std::map<int, uint64_t> calls = {{site.name.site, 0}};
    for (const int peer : excuses_->peers()) {
      const std::optional<int64_t> steps = excuses_->CallOf(peer, roster_->AveragesBegun());
      calls[peer / site.shards] = steps && *steps <= step_ ? 2 * *steps + 1 : 0;
    }
    const std::vector<int> sites = SitesOutOfStep(calls);
    if (!sites.empty()) roster_->Suspect(comm_->link(), sites, live::Alarm::OUT_OF_STEP);
  }

  // A site whose excuse is older than a quarter of the patience runs out of its own first.
  void NameLateSites(absl::Duration quiet) {
    if (quiet > patience_ / 2 && !std::exchange(has_excused_, true)) excuses_->Make();
    std::vector<int> late;
    for (const auto& [site, work] : works_) {
      if (site == kAnyone || work->Done()) continue;
      if (excuses_->Take(roster_->ProcessOf(site)) && quiet > patience_ / 4) excused_.insert(site);
      if (quiet >= (excused_.count(site) > 0 ? 2 * patience_ : patience_)) late.push_back(site);
    }
    const absl::Duration timeout = roster_->options().rules.timeout * (excused_.empty() ? 1 : 2);
    if (!late.empty() || quiet > timeout) roster_->Suspect(comm_->link(), late);
  }

  Roster* const roster_;
  const int64_t round_, step_;
  const std::shared_ptr<LinkCommunicator> comm_;
  const std::shared_ptr<Excuses> excuses_;
  const absl::Duration patience_;
  const bool awaits_stragglers_;
  std::vector<std::pair<int, std::unique_ptr<Work>>> works_;  // each with its site
  bool has_excused_ = false;
  std::set<int> excused_;
};

class RosterMembers final : public LiveMembers {
 public:
  RosterMembers(RosterOptions options, std::unique_ptr<OnceStore> store,
                std::unique_ptr<Links> links)
      : roster_(std::move(options), std::move(store), std::move(links)) {}
  ~RosterMembers() override { roster_.Stop(); }

  Roster* roster() override { return &roster_; }

  absl::StatusOr<std::unique_ptr<Work>> Start(std::shared_ptr<Collective> collective) override {
    if (!collective->measures) collective->number = numbers_.Take(step_);
    return averages_.Start(std::move(collective));
  }

  absl::StatusOr<std::unique_ptr<Work>> Start(const GossipExchange& gossip) override {
    const Roster::Era era = roster_.Now();
    if (era.role != Roster::Role::kMember || era.link == nullptr || !era.is_applied) {
      return std::make_unique<LiveGossip>(&roster_, nullptr, nullptr, era, gossip.key.round, step_);
    }
    if (gossip_ == nullptr || gossip_->link() != era.link.get()) {
      gossip_ = std::make_shared<LinkCommunicator>(era.link, roster_.options().workers_per_node);
      std::vector<int> peers;
      for (const int site : era.entry->change().worker()) {
        if (site != roster_.options().name.site) peers.push_back(roster_.ProcessOf(site));
      }
      excuses_ = std::make_shared<Excuses>(era.link, std::move(peers));
    }
    auto work =
        std::make_unique<LiveGossip>(&roster_, gossip_, excuses_, era, gossip.key.round, step_);
    RETURN_IF_ERROR(work->Start(gossip));
    return work;
  }

  void EndOfStep() override { averages_.Seal(); }

  absl::StatusOr<Turn> Next(int64_t step, int64_t boundary) override {
    feeds_.AdmitThoseWhoCaughtUp();
    step_ = step;
    ASSIGN_OR_RETURN(Turn turn, roster_.Next(step, boundary, &change_));
    if (turn.kind == Turn::kDownload) download_began_ = absl::Now();
    if (turn.kind != Turn::kChange) return turn;
    const live::Entry& entry = roster_.EntryOf(change_);
    for (const auto& [site, place] : entry.place()) {
      if (!place.has_donor() || place.donor() != roster_.options().name.site) continue;
      const Turn::Gift gift{site, place.feed() == change_, IsMemberBy(entry, site),
                            place.needs_frozen()};
      if (gift.begins) feeds_.Open(site, change_);
      turn.gifts.push_back(gift);
    }
    return turn;
  }

  void Apply(const Standing& standing) override {
    numbers_ = {};
    roster_.Apply(standing);
  }

  std::vector<int> Downloaders() override { return feeds_.sites(); }

  absl::Status Give(int worker, std::string item) override {
    feeds_.Give(worker, std::move(item), /*is_last=*/false);
    return absl::OkStatus();
  }

  absl::Status Admit(int worker) override {
    const Admission admission{0, change_, roster_.AveragesBegun()};
    Faults history;
    for (Faults::Change& change : roster_.History(change_))
      *history.add_change() = std::move(change);
    std::string item(reinterpret_cast<const char*>(&admission), sizeof(admission));
    history.AppendToString(&item);
    feeds_.Give(worker, std::move(item), /*is_last=*/true);
    return absl::OkStatus();
  }

  absl::StatusOr<std::optional<std::string>> Take() override {
    admission_ = {};
    absl::StatusOr<std::optional<std::string>> taken = download_.Take();
    if (!taken.ok() || !taken->has_value()) return taken;
    const std::string& item = **taken;
    if (item.size() < sizeof(admission_) || item.front() != '\0') return taken;
    std::memcpy(&admission_, item.data(), sizeof(admission_));
    if (history_.ParseFromString(item.substr(sizeof(admission_)))) return std::nullopt;
    return absl::DataLossError("the donor's history is damaged");
  }

  absl::StatusOr<const Faults::Change*> Enter() override {
    roster_.EndWait(download_began_);
    const std::shared_ptr<LiveLink> link = roster_.Now().link;
    if (admission_.change < 0 ||
        !roster_.Enter(link.get(), admission_.change, admission_.averages, history_)) {
      return nullptr;
    }
    // No process may begin a step while another of its site may have to download again. If a change
    // cuts this short, its entry says whether all had their state.
    const MessageKey key{kCommitStream, -1, 0, 0};
    std::vector<Send> sends;
    std::vector<Receive> receives;
    for (const int sibling : roster_.Siblings()) {
      sends.push_back({sibling, key, {}});
      receives.push_back({sibling, key, {}});
    }
    const std::unique_ptr<Work> work = link->Start(sends, receives);
    while (!link->AwaitBriefly([&] { return work->Done(); })) RETURN_IF_ERROR(roster_.Poll());
    return &roster_.EntryOf(admission_.change).change();
  }

  bool IsMember() override { return roster_.Now().role == Roster::Role::kMember; }
  std::vector<Faults::Change> History() override { return roster_.History(); }

  void Leave(bool waits) override {
    if (waits) roster_.Finish();
    roster_.Stop();
    averages_.Drain();
  }

 private:
  Roster roster_;
  AllOrNothing averages_{&roster_};
  Feeds feeds_{&roster_};
  Download download_{&roster_};
  std::shared_ptr<LinkCommunicator> gossip_;
  std::shared_ptr<Excuses> excuses_;  // on the same link
  int64_t change_ = -1;               // that was applied last
  absl::Time download_began_;
  Admission admission_;
  Faults history_;  // that came with it
  int64_t step_ = 0;
  ExchangeNumbers numbers_;  // of collectives
};

}  // namespace

std::unique_ptr<LiveMembers> MakeLiveMembers(RosterOptions options,
                                             std::unique_ptr<OnceStore> store,
                                             std::unique_ptr<Links> links) {
  return std::make_unique<RosterMembers>(std::move(options), std::move(store), std::move(links));
}

}  // namespace starling
