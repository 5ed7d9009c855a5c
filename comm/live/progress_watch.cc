#include "comm/live/progress_watch.h"

#include <algorithm>

namespace starling {
namespace {

constexpr int kNoticesPerTimeout = 20;

// The transport takes the first heartbeats of an idle connection for part of its handshake.
constexpr absl::Duration kUntilHeartbeatsCount = absl::Minutes(10);

}  // namespace

void ProgressWatch::BeginStep() {
  const ChangeRules& rules = agent_->options().rules;
  if (rules.awaits_stragglers) return;
  const Clock::time_point now = Clock::now();
  if (absl::FromChrono(now - last_sent_) < rules.timeout / kNoticesPerTimeout) return;
  const MembershipAgent::View view = agent_->CurrentView();
  if (view.role != MembershipAgent::Role::kMember || view.link == nullptr) return;
  last_sent_ = now;
  const std::lock_guard<std::mutex> lock(mutex_);
  ReceiveNotices(view);  // They would pile up at a site that never waits.
  notices_->SendToAll();
}

absl::Duration ProgressWatch::Stall(const MembershipAgent::View& view, Clock::time_point begin) {
  const MembershipOptions& options = agent_->options();
  if (options.rules.awaits_stragglers)
    return view.link->QuietSince(begin, /*counts_heartbeats=*/true);
  // In gossip the grace period is this very limit, and it applies to a slow site too.
  if (!options.gossips || view.grace == absl::InfiniteDuration()) {
    const std::lock_guard<std::mutex> lock(mutex_);
    ReceiveNotices(view);
    begin = std::max(begin, last_received_);
  }
  if (!view.is_settling) return view.link->QuietSince(begin);
  return view.link->QuietSince(begin, /*counts_heartbeats=*/true) - kUntilHeartbeatsCount;
}

void ProgressWatch::ReceiveNotices(const MembershipAgent::View& view) {
  if (view.change > change_) {
    change_ = view.change;
    notices_.emplace(view.link, agent_->PeersIn(*view.entry), WaitNotices::Kind::kProgress);
  }
  for (const int peer : notices_->peers()) {
    if (notices_->HasNewFrom(peer)) last_received_ = Clock::now();
  }
}

}  // namespace starling
