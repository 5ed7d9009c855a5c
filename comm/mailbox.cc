#include "comm/mailbox.h"

#include <algorithm>
#include <chrono>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "glog/logging.h"

namespace starling {

void Mailbox::Post(const std::shared_ptr<Exchanging>& exchange) {
  // This may hold the last reference to an exchange, so it must be destroyed after the lock.
  std::vector<Matcher::Match> matches;
  std::unique_lock<std::mutex> lock(mutex_);
  matches = matcher_.Add(exchange);
  for (const Matcher::Match& match : matches) {
    ++match.sender.exchange->busy;
    ++match.receiver.exchange->busy;
  }
  for (const Matcher::Match& match : matches) Copy(match, &lock);
  exchange->posting = false;
}

void Mailbox::Copy(const Matcher::Match& match, std::unique_lock<std::mutex>* lock) {
  const Send& send = match.send();
  const Receive& receive = match.receive();
  Exchanging* const sender = match.sender.exchange.get();
  Exchanging* const receiver = match.receiver.exchange.get();
  const bool fits = send.data.bytes() <= receive.into.bytes();
  Arrival arrival{sender->rank, send.data.count};
  if (receive.in_place) {
    arrival.shared = send.shared;
    if (send.shared == nullptr || send.data.bytes() != receive.into.bytes()) {
      receiver->error = absl::StrCat("worker ", receiver->rank, " expects a shared buffer of ",
                                     receive.into.bytes(), " bytes as ", ToString(send.key),
                                     ", and worker ", sender->rank, " sent something else");
    }
  } else if (fits && send.data.count > 0) {
    lock->unlock();  // Meanwhile `busy` keeps both buffers alive.
    std::shared_ptr<const QueuePoint> copied;
    if (receive.into.place == Place::kDevice) {
      copied = CopyOnDevice(match);
    } else {
      std::memcpy(receive.into.data, send.data.data, send.data.bytes());
    }
    lock->lock();
    if (copied != nullptr) {
      sender->copied.push_back(copied);
      receiver->copied.push_back(copied);
    }
  }
  if (!fits) receiver->TooLong(match.receiver.index, sender->rank, send.data.bytes());
  Finish(sender, sender->Sent(match.sender.index), lock);
  Finish(receiver, receiver->Received(match.receiver.index, arrival), lock);
}

std::shared_ptr<const QueuePoint> Mailbox::CopyOnDevice(const Matcher::Match& match) {
  const Send& send = match.send();
  const Receive& receive = match.receive();
  CHECK(send.data.place == Place::kDevice) << ToString(send.key) << " is sent by the host";
  // The copy waits only for work that was queued before, so no worker can wait for itself.
  Queue* const queue = match.receiver.exchange->queue;
  match.sender.exchange->ready.HoldBack(queue);
  match.receiver.exchange->ready.HoldBack(queue);
  LinkedDevice()->Copy(send.data.data, receive.into.data, send.data.bytes(), queue);
  return std::make_shared<const QueuePoint>(QueuePoint::After(queue));
}

void Mailbox::Finish(Exchanging* side, bool last, std::unique_lock<std::mutex>* lock) {
  if (last) {
    wakeups_[side->rank].notify_all();
    if (side->completed && !side->posting && !side->cancelled) {
      lock->unlock();  // Meanwhile `busy` keeps the exchange.
      side->completed();
      lock->lock();
    }
  }
  if (--side->busy == 0 && side->cancelled) wakeups_[side->rank].notify_all();
}

void Mailbox::Sent(const std::shared_ptr<Exchanging>& exchange, int index) {
  std::unique_lock<std::mutex> lock(mutex_);
  Finish(exchange.get(), exchange->Sent(index), &lock);
}

void Mailbox::NotSent(Exchanging* exchange, int messages) {
  std::lock_guard<std::mutex> lock(mutex_);
  exchange->busy -= messages;
}

bool Mailbox::Done(const Exchanging& exchange) {
  std::lock_guard<std::mutex> lock(mutex_);
  return exchange.open == 0 || aborted_.has_value();
}

void Mailbox::NoteProgress() {
  std::lock_guard<std::mutex> lock(mutex_);
  progress_ = std::chrono::steady_clock::now();
}

std::chrono::steady_clock::time_point Mailbox::progress() {
  std::lock_guard<std::mutex> lock(mutex_);
  return progress_;
}

template <typename Ready>
void Mailbox::Await(const Exchanging& exchange, std::chrono::steady_clock::time_point deadline,
                    const Ready& ready, std::unique_lock<std::mutex>* lock) {
  std::condition_variable& wakeup = wakeups_[exchange.rank];
  if (deadline == std::chrono::steady_clock::time_point::max()) return wakeup.wait(*lock, ready);
  while (!wakeup.wait_until(*lock, deadline, ready)) {
    if (progress_ == std::chrono::steady_clock::time_point()) return;
    const auto later = progress_ + absl::ToChronoNanoseconds(exchange.patience);
    if (later <= deadline) return;
    deadline = later;
  }
}

absl::Status Mailbox::AwaitSends(Exchanging* exchange) {
  std::unique_lock<std::mutex> lock(mutex_);
  exchange->cancelled = true;
  const auto is_free = [&] {
    return exchange->busy == 0 ||
           std::find(exchange->sent.begin(), exchange->sent.end(), false) == exchange->sent.end();
  };
  if (is_free()) return absl::OkStatus();
  // However short the deadline was, a healthy receiver gets a moment.
  const auto soon = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  Await(*exchange, std::max(exchange->deadline, soon), is_free, &lock);
  return is_free() ? absl::OkStatus() : exchange->TimedOut();
}

absl::Status Mailbox::Wait(const Exchanging& exchange, ComputeSlots* slots) {
  std::unique_lock<std::mutex> lock(mutex_);
  const auto ready = [&] { return exchange.open == 0 || aborted_.has_value(); };
  if (!ready()) {
    lock.unlock();
    slots->Release();
    lock.lock();
    Await(exchange, exchange.deadline, ready, &lock);
    lock.unlock();
    slots->Acquire();
    lock.lock();
  }
  if (exchange.open == 0) {
    for (const auto& copied : exchange.copied) copied->HoldBack(CurrentQueue());
    return exchange.Result();
  }
  if (aborted_.has_value()) return absl::AbortedError(*aborted_);
  return exchange.TimedOut();
}

std::string Mailbox::Missing(const Exchanging& exchange) {
  std::lock_guard<std::mutex> lock(mutex_);
  return exchange.Missing();
}

void Mailbox::Cancel(const std::shared_ptr<Exchanging>& exchange) {
  std::unique_lock<std::mutex> lock(mutex_);
  exchange->cancelled = true;
  if (exchange->open > 0) matcher_.Remove(*exchange);
  wakeups_[exchange->rank].wait(lock, [&] { return exchange->busy == 0; });
}

void Mailbox::Abort(const absl::Status& reason) {
  std::lock_guard<std::mutex> lock(mutex_);
  if (aborted_.has_value()) return;
  aborted_ = std::string(reason.message());
  for (std::condition_variable& wakeup : wakeups_) wakeup.notify_all();
}

}  // namespace starling
