// An exchange under way, as backends keep it: its messages, and which of them are done.
#ifndef COMM_EXCHANGING_H_
#define COMM_EXCHANGING_H_

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/device/device.h"

namespace starling {

// Return what a message waits for in words: "worker 2 to take stream 1, round 7, bucket 0, part 0",
// "worker 3 to send ..." or "anyone to send ...".
std::string Wanted(const Send& send);
std::string Wanted(const Receive& receive);

struct Exchanging {
  Exchanging(int rank, absl::Span<const Send> sends, absl::Span<const Receive> receives,
             const ExchangeOptions& options);

  // Notes that a message is done, which is number `index` of `sends` or `receives`. Returns whether
  // it was the last of the exchange.
  bool Sent(int index);
  bool Received(int index, const Arrival& arrival);

  // Notes that a message was longer than its receive. The exchange then ends with INTERNAL.
  void TooLong(int index, int from, int64_t bytes);

  // Returns what all open messages wait for, receives first: "worker 2 to send ...; worker 3 to
  // take ...".
  std::string Missing() const;

  bool overdue() const { return std::chrono::steady_clock::now() >= deadline; }

  // Return what Wait returns, the first when all messages are done, the second when it is too late.
  absl::Status Result() const;
  absl::Status TimedOut() const;

  const int rank;
  const std::vector<Send> sends;
  const std::vector<Receive> receives;
  const std::function<void()> completed;  // ExchangeOptions::completed, which may be empty
  const bool paired;                      // ExchangeOptions::paired
  const absl::Duration patience;
  const std::chrono::steady_clock::time_point deadline;  // max() if there is none

  // If the buffers lie on a device: the queue for copies into the receives, and the point after
  // which this worker's buffers may be used.
  Queue* queue = nullptr;
  QueuePoint ready;

  // Whether something else than a Matcher brings the sends to their receives, as a network does.
  bool carried = false;

  // The backend's mutex guards everything from here on.
  std::vector<Arrival> arrivals;
  std::vector<bool> sent, received;
  int open;             // how many messages are not done
  int busy = 0;         // how many copies and calls of `completed` still need the buffers
  bool posting = true;  // whether Exchange has not returned yet
  bool cancelled = false;
  std::vector<std::shared_ptr<const QueuePoint>> copied;  // the ends of copies on the device
  std::string error;  // says which message was too long, or is empty
};

}  // namespace starling

#endif  // COMM_EXCHANGING_H_
