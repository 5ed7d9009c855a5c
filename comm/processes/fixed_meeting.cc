#include "comm/processes/fixed_meeting.h"

#include <algorithm>
#include <filesystem>
#include <future>
#include <numeric>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "comm/processes/key_check.h"
#include "comm/processes/meeting_place.h"
#include "comm/processes/names.h"
#include "comm/processes/process_group.h"
#include "comm/processes/sockets.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

// The workers form a first group, in rounds, so that nobody is counted who came long ago and has
// died. In it they compare their identities and learn of the run's channel.
class MeetingOfAll final : public FixedMeeting {
 public:
  MeetingOfAll(Options options, std::string secret)
      : options_(std::move(options)), network_(options_.network), keys_(&network_) {
    network_.secret = std::move(secret);
  }

  // All sites listen, so that the others can check their keys.
  absl::Status Listen() {
    if (!at_sites() && !leads()) return absl::OkStatus();
    ASSIGN_OR_RETURN(doorbell_, ListenAt(kMeetingPort, kMeetingWord, network_));
    if (!at_sites()) {
      RETURN_IF_ERROR(WriteFileAtomically(AddressFile(), doorbell_->address(), Until::kVisible));
    }
    if (leads()) group_.emplace(std::move(doorbell_));
    return absl::OkStatus();
  }

  absl::StatusOr<Gathering> Join() override {
    for (const absl::Time end = absl::Now() + options_.patience;;) {
      auto round = std::async(std::launch::async, [this] { return Assemble(); });
      do {
        if (options_.is_over && options_.is_over())
          return absl::CancelledError("the run has ended");
        RETURN_IF_ERROR(keys_.Look(options_.worker));
      } while (round.wait_for(absl::ToChronoNanoseconds(options_.beat)) !=
               std::future_status::ready);
      const absl::Status come = round.get();
      if (come.ok()) break;
      if (options_.awaits_absent_workers || absl::Now() < end) continue;
      const bool lead_has_come = absl::IsDeadlineExceeded(come);  // It names the absent ones.
      return absl::UnavailableError(absl::StrCat(
          "worker ", options_.worker, " has waited ", absl::FormatDuration(options_.patience),
          " for ", lead_has_come ? "others" : "worker 0", "; the run begins when all ",
          options_.workers, " have come",
          lead_has_come ? absl::StrCat(" (", come.message(), ")") : ""));
    }
    absl::StatusOr<Gathering> gathering = Begin();
    if (!gathering.ok()) group_->Finish(gathering.status()).IgnoreError();
    if (options_.is_over) options_.is_over();  // the last look while the connections are open
    group_.reset();
    return gathering;
  }

 private:
  bool leads() const { return options_.worker == 0; }
  bool at_sites() const { return !network_.sites.empty(); }
  std::string AddressFile() const { return options_.directory + "/0"; }

  absl::StatusOr<std::unique_ptr<ControlChannel>> ListenAt(int offset, const std::string& word,
                                                           const Network& network) const {
    if (!at_sites()) {
      return ControlChannel::ListenAt(options_.host, 0, word, options_.workers, network);
    }
    auto channel =
        ControlChannel::ListenAt(network.listen_host, network.sites[options_.worker].port + offset,
                                 word, options_.workers, network);
    if (channel.ok()) return channel;
    return absl::FailedPreconditionError(
        absl::StrCat("site ", options_.worker, " cannot listen: ", channel.status().message()));
  }

  absl::StatusOr<std::string> AddressOfLead(int offset, const std::string& word) const {
    const SiteAddress& lead = network_.sites[0];
    return ControlChannel::KnownAddress(lead.host, lead.port + offset, word, options_.workers);
  }

  std::string ReadAddress() const {
    std::error_code ignored;  // NFS shows new files only to who opens the directory first.
    const std::filesystem::directory_iterator opened(options_.directory, ignored);
    return ReadFile(AddressFile()).value_or("");
  }

  absl::Status Assemble() {
    const absl::Duration round =
        std::min(options_.patience, absl::Seconds(2) + network_.silence / 10);
    if (!leads()) {
      group_.reset();
      const std::string address =
          at_sites() ? AddressOfLead(kMeetingPort, kMeetingWord).value_or("") : ReadAddress();
      auto channel = ControlChannel::Join(address, options_.worker, 2 * round, network_,
                                          [&] { return at_sites() || ReadAddress() == address; });
      if (!channel.ok()) absl::SleepFor(options_.beat);
      RETURN_IF_ERROR(channel.status());
      group_.emplace(*std::move(channel));
    }
    return group_->Start([](const absl::Status&) {}, round);
  }

  absl::Status CompareIdentities() {
    ASSIGN_OR_RETURN(const auto all, group_->AllGather(options_.identity, options_.patience));
    std::vector<int> misfits;
    std::string first;
    for (int i = 0; options_.misfit && i < options_.workers; ++i) {
      const std::string reason = all[i] == options_.identity ? "" : options_.misfit(i, all[i]);
      if (reason.empty()) continue;
      misfits.push_back(i);
      if (first.empty()) first = reason;
    }
    if (misfits.empty()) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        "worker ", options_.worker, " cannot train with ",
        misfits.size() > 1 ? "workers " : "worker ", absl::StrJoin(misfits, ", "), ": ", first));
  }

  absl::StatusOr<Gathering> Begin() {
    RETURN_IF_ERROR(CompareIdentities());
    Gathering gathering;
    gathering.network = options_.network;
    gathering.patience = absl::Seconds(3) + network_.silence / 2;
    gathering.workers.resize(options_.workers);
    std::iota(gathering.workers.begin(), gathering.workers.end(), 0);
    std::string invitation;  // to the lead's channel; between sites only its word
    if (leads()) {
      ASSIGN_OR_RETURN(const std::string word, RandomWord());
      ASSIGN_OR_RETURN(gathering.channel, ListenAt(kControlPort, word, options_.network));
      invitation = at_sites() ? word : gathering.channel->address();
    }
    ASSIGN_OR_RETURN(const auto told, group_->AllGather(invitation, options_.patience));
    RETURN_IF_ERROR(group_->Finish(absl::OkStatus()));
    if (leads()) return gathering;
    ASSIGN_OR_RETURN(const std::string address,
                     at_sites() ? AddressOfLead(kControlPort, told[0]) : told[0]);
    ASSIGN_OR_RETURN(gathering.channel, ControlChannel::Join(address, options_.worker,
                                                             gathering.patience, options_.network));
    return gathering;
  }

  const Options options_;
  Network network_;  // of the first group, which is encrypted on a cluster too
  KeyCheck keys_;
  std::unique_ptr<ControlChannel> doorbell_;
  std::optional<ProcessGroup> group_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<FixedMeeting>> FixedMeeting::Open(Options options) {
  RETURN_IF_ERROR(CheckNetwork(options.network));
  const int sites = static_cast<int>(options.network.sites.size());
  if (sites > 0 && sites != options.workers) {
    return absl::InvalidArgumentError(
        absl::StrCat("the run has ", options.workers, " workers, but there are ", sites, " sites"));
  }
  ASSIGN_OR_RETURN(std::string secret, sites > 0
                                           ? options.network.secret
                                           : ReadOrMakeSecret(options.directory, options.worker));
  auto meeting = std::make_unique<MeetingOfAll>(std::move(options), std::move(secret));
  RETURN_IF_ERROR(meeting->Listen());
  return meeting;
}

}  // namespace starling
