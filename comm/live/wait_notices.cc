#include "comm/live/wait_notices.h"

#include <algorithm>

#include "comm/streams.h"

namespace starling {
namespace {

// Transactions use the buckets 0 to 2.
MessageKey WaitNoticeKey(WaitNotices::Kind kind, int64_t number) {
  return {kCommitStream, number, kind == WaitNotices::Kind::kWaiting ? 3 : 5, 0};
}
MessageKey CallKey(int64_t transaction) { return {kCommitStream, transaction, 4, 0}; }

}  // namespace

void AnnounceCall(LiveLink* link, int peer, int64_t transaction, int64_t steps) {
  link->Start({{peer, CallKey(transaction), {&steps, 1, DType::kI64}}}, {})->Wait().IgnoreError();
}

std::optional<int64_t> WaitNotices::CallOf(int peer, int64_t transaction) {
  Inbox& inbox = inboxes_[peer];
  if (inbox.transaction != transaction) {
    inbox.transaction = transaction;
    inbox.call.reset();
    inbox.call = link_->Start({}, {{peer, CallKey(transaction), {&inbox.steps, 1, DType::kI64}}});
  }
  return inbox.call->Done() && inbox.call->Wait().ok() ? std::optional(inbox.steps) : std::nullopt;
}

void WaitNotices::SendToAll() {
  const auto is_sent = [](const std::unique_ptr<Work>& work) { return work->Done(); };
  sending_.erase(std::remove_if(sending_.begin(), sending_.end(), is_sent), sending_.end());
  for (const int peer : peers_)
    sending_.push_back(link_->Start({{peer, WaitNoticeKey(kind_, sent_), {}}}, {}));
  ++sent_;
}

bool WaitNotices::HasNewFrom(int peer) {
  Inbox& inbox = inboxes_[peer];
  const int64_t before = inbox.taken;
  for (;; ++inbox.taken, inbox.next.reset()) {
    if (inbox.next == nullptr)
      inbox.next = link_->Start({}, {{peer, WaitNoticeKey(kind_, inbox.taken), {}}});
    if (!inbox.next->Done() || !inbox.next->Wait().ok()) return inbox.taken > before;
  }
}

}  // namespace starling
