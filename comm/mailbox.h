// The mailbox brings together sends and receives in one process and copies each message once, from
// the sender's buffer into the receiver's, unless it is received in place. If the buffers lie on a
// device, it only queues the copy, after the work that both workers had queued when they began
// their exchanges.
//
// ThreadSanitizer must understand this code. So it uses std::mutex and not Debian's absl::Mutex,
// and threads share no absl::Status, whose reference count ThreadSanitizer cannot see.
#ifndef COMM_MAILBOX_H_
#define COMM_MAILBOX_H_

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/compute_slots.h"
#include "comm/exchanging.h"
#include "comm/matcher.h"

namespace starling {

// The mailbox owns an exchange jointly with the exchange's Work.
class Mailbox {
 public:
  explicit Mailbox(int workers) : matcher_(workers), wakeups_(workers) {}

  // Begins an exchange. Copies at once all messages whose other end is already here.
  void Post(const std::shared_ptr<Exchanging>& exchange);

  // Notes that a message of an exchange that is `carried` has left its buffer. The exchange's
  // `busy` must have counted it since before Post.
  void Sent(const std::shared_ptr<Exchanging>& exchange, int index);

  // Notes that so many of its messages will never leave. Cancel must follow.
  void NotSent(Exchanging* exchange, int messages);

  // Returns whether the exchange is done or the run was aborted.
  bool Done(const Exchanging& exchange);

  // Blocks until the exchange is done, its deadline has passed, or the run was aborted. Meanwhile
  // it gives one of `slots` back.
  absl::Status Wait(const Exchanging& exchange, ComputeSlots* slots);

  // Notes that a transfer advances. The patience of all exchanges counts anew from now.
  void NoteProgress();
  std::chrono::steady_clock::time_point progress();  // of the last such call

  // Begins to cancel an exchange that is `carried`: waits until its messages have left their
  // buffers, or returns that its deadline has passed before. Cancel must follow.
  absl::Status AwaitSends(Exchanging* exchange);

  // Returns in words what the exchange still waits for.
  std::string Missing(const Exchanging& exchange);

  // Takes back the messages that have not found their other end. Returns when no copy touches the
  // buffers any more and no call of `completed` is under way. Every exchange must be cancelled
  // before its buffers are freed.
  void Cancel(const std::shared_ptr<Exchanging>& exchange);

  // Ends all waiting, now and later, with ABORTED. Only the first reason counts.
  void Abort(const absl::Status& reason);

 private:
  void Copy(const Matcher::Match& match, std::unique_lock<std::mutex>* lock);
  static std::shared_ptr<const QueuePoint> CopyOnDevice(const Matcher::Match& match);
  // Notes that one copy of `side` is done. `last` says whether its whole exchange is.
  void Finish(Exchanging* side, bool last, std::unique_lock<std::mutex>* lock);

  // Waits until `ready` returns true, or both `deadline` and the exchange's patience since the last
  // progress have passed.
  template <typename Ready>
  void Await(const Exchanging& exchange, std::chrono::steady_clock::time_point deadline,
             const Ready& ready, std::unique_lock<std::mutex>* lock);

  std::mutex mutex_;
  std::chrono::steady_clock::time_point progress_;  // of the last NoteProgress
  Matcher matcher_;
  std::vector<std::condition_variable> wakeups_;  // by worker
  std::optional<std::string> aborted_;            // the reason, if the run was aborted
};

// An exchange in a mailbox, as its worker sees it.
class MailboxWork final : public Work {
 public:
  // The mailbox and the slots are not owned.
  MailboxWork(Mailbox* mailbox, ComputeSlots* slots, std::shared_ptr<Exchanging> exchange)
      : mailbox_(mailbox), slots_(slots), exchange_(std::move(exchange)) {}
  ~MailboxWork() override { mailbox_->Cancel(exchange_); }

  bool Done() override { return mailbox_->Done(*exchange_); }
  absl::Status Wait() override { return mailbox_->Wait(*exchange_, slots_); }
  absl::Span<const Arrival> arrivals() const override { return exchange_->arrivals; }
  std::string Missing() const override { return mailbox_->Missing(*exchange_); }

 private:
  Mailbox* mailbox_;
  ComputeSlots* slots_;
  std::shared_ptr<Exchanging> exchange_;
};

}  // namespace starling

#endif  // COMM_MAILBOX_H_
