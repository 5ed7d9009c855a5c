#include "comm/processes/key_check.h"

#include <chrono>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"

namespace starling {
namespace {

constexpr absl::Duration kPause = absl::Seconds(1), kPatience = absl::Seconds(10);

}  // namespace

KeyCheck::KeyCheck(const Network* network) : network_(*network), sites_(network->sites.size()) {
  for (Site& site : sites_) site.next = absl::Now() + kPause;
}

absl::Status KeyCheck::Look(int own) {
  for (int other = 0; other < static_cast<int>(sites_.size()); ++other) {
    const std::optional<std::string> reason = other == own ? std::nullopt : Poll(other);
    if (!reason) continue;
    absl::SleepFor(5 * kPause);
    return absl::FailedPreconditionError(*reason);
  }
  return absl::OkStatus();
}

std::optional<std::string> KeyCheck::Poll(int worker) {
  Site& site = sites_[worker];
  const SiteAddress* const address = &network_.sites[worker];
  if (!site.answer.valid()) {
    if (absl::Now() < site.next) return std::nullopt;
    site.answer = std::async(std::launch::async, [this, address] {
      const auto knock = [&](int offset) {
        return Knock(address->host, address->port + offset, network_.secret, kPatience, &stop_);
      };
      const PortState state = knock(kMeetingPort);
      // A site that trains has left the meeting.
      const bool has_left = state == PortState::kClosed || state == PortState::kHangsUp;
      return has_left ? knock(kDataPort) : state;
    });
  }
  if (site.answer.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    return std::nullopt;
  }
  const PortState state = site.answer.get();
  const bool is_known = state == PortState::kOurs || state == PortState::kOtherKeys;
  site.next = is_known ? absl::InfiniteFuture() : absl::Now() + kPause;
  if (state != PortState::kOtherKeys) return std::nullopt;
  return absl::StrCat("site ", worker, " (", address->host, ":", address->port,
                      ") has the keys of another run than this site; all folders must come from "
                      "one `starling sites` command");
}

}  // namespace starling
