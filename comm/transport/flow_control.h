// Bounds the memory of messages that arrive before their receive has begun. ZeroMQ takes in
// whatever comes, so a worker that lags by a backward pass would hold a model for each of its
// neighbours.
//
// A receiver tells the sender when it is ready for a message. Until then the message stays in the
// sender's buffer, except for the first `allowance` bytes, which hide the latency of that notice.
#ifndef COMM_TRANSPORT_FLOW_CONTROL_H_
#define COMM_TRANSPORT_FLOW_CONTROL_H_

#include <cstdint>
#include <list>
#include <memory>
#include <vector>

#include "comm/exchanging.h"
#include "comm/message.h"

namespace starling {

// The sender's side. Not thread-safe. Its lists are as short as the exchanges in flight.
class FlowControl {
 public:
  struct Message {
    std::shared_ptr<Exchanging> exchange;
    int index;  // into its sends

    const Send& send() const { return exchange->sends[index]; }
  };

  // Messages go out early as long as fewer than `allowance` bytes of earlier ones are unconfirmed.
  explicit FlowControl(int64_t allowance) : allowance_(allowance) {}

  // Returns whether the message may be sent now. If not, a later Ready returns it.
  bool Admit(const Message& message);

  // Notes that `worker` has begun to receive `key`. Returns the messages that may be sent now.
  std::vector<Message> Ready(int worker, const MessageKey& key);

  // Forgets the messages of `exchange` that are held back, and returns how many these were.
  int Drop(const Exchanging& exchange);

 private:
  struct Notice {
    int worker;
    MessageKey key;
    int64_t bytes;
  };

  bool SendEarly(const Send& send);

  const int64_t allowance_;
  int64_t early_bytes_ = 0;
  std::list<Notice> early_;  // sent, and not asked for yet
  std::list<Notice> asked_;  // asked for, and not begun yet
  std::list<Message> held_;  // begun, and not sent yet
};

}  // namespace starling

#endif  // COMM_TRANSPORT_FLOW_CONTROL_H_
