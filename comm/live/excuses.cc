#include "comm/live/excuses.h"

#include <algorithm>

#include "comm/streams.h"

namespace starling {
namespace {

// Averages use the buckets 0 to 2.
MessageKey ExcuseKey(int64_t number) { return {kCommitStream, number, 3, 0}; }

}  // namespace

void Excuses::Make() {
  const auto is_sent = [](const std::unique_ptr<Work>& work) { return work->Done(); };
  sending_.erase(std::remove_if(sending_.begin(), sending_.end(), is_sent), sending_.end());
  for (const int peer : peers_)
    sending_.push_back(link_->Start({{peer, ExcuseKey(made_), {}}}, {}));
  ++made_;
}

bool Excuses::Take(int peer) {
  Inbox& inbox = inboxes_[peer];
  const int64_t before = inbox.taken;
  for (;; ++inbox.taken, inbox.next.reset()) {
    if (inbox.next == nullptr) inbox.next = link_->Start({}, {{peer, ExcuseKey(inbox.taken), {}}});
    if (!inbox.next->Done() || !inbox.next->Wait().ok()) return inbox.taken > before;
  }
}

}  // namespace starling
