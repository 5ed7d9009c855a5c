#include "comm/transport/flow_control.h"

#include <algorithm>
#include <utility>

namespace starling {
namespace {

template <typename Notices>
auto Find(Notices* notices, int worker, const MessageKey& key) {
  return std::find_if(notices->begin(), notices->end(), [&](const auto& notice) {
    return notice.worker == worker && notice.key == key;
  });
}

}  // namespace

bool FlowControl::SendEarly(const Send& send) {
  if (early_bytes_ >= allowance_) return false;
  early_.push_back({send.to, send.key, send.data.bytes()});
  early_bytes_ += send.data.bytes();
  return true;
}

bool FlowControl::Admit(const Message& message) {
  const Send& send = message.send();
  if (const auto asked = Find(&asked_, send.to, send.key); asked != asked_.end()) {
    asked_.erase(asked);
    return true;
  }
  if (SendEarly(send)) return true;
  held_.push_back(message);
  return false;
}

std::vector<FlowControl::Message> FlowControl::Ready(int worker, const MessageKey& key) {
  std::vector<Message> released;
  if (const auto early = Find(&early_, worker, key); early != early_.end()) {
    early_bytes_ -= early->bytes;
    early_.erase(early);
    for (; !held_.empty() && SendEarly(held_.front().send()); held_.pop_front()) {
      released.push_back(std::move(held_.front()));
    }
    return released;
  }
  const auto held = std::find_if(held_.begin(), held_.end(), [&](const Message& message) {
    return message.send().to == worker && message.send().key == key;
  });
  if (held == held_.end()) {
    asked_.push_back({worker, key, 0});
  } else {
    released.push_back(std::move(*held));
    held_.erase(held);
  }
  return released;
}

int FlowControl::Drop(const Exchanging& exchange) {
  const size_t before = held_.size();
  held_.remove_if([&](const Message& message) { return message.exchange.get() == &exchange; });
  return static_cast<int>(before - held_.size());
}

}  // namespace starling
