// Messages between workers: the key that names one, and its two ends.
#ifndef COMM_MESSAGE_H_
#define COMM_MESSAGE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "core/buffer.h"

namespace starling {

// Names one message from one worker to another. While it is under way, no other message from the
// same to the same worker may have the same key. Nor may their keys differ only in rounds that are
// 4096 or more apart, because some backends compare only the lowest bits of rounds.
struct MessageKey {
  uint16_t stream = 0;  // who sends: every mixer and every user of group sums has its own number
  int64_t round = 0;
  int32_t bucket = 0;
  uint16_t part = 0;  // tells apart the messages of one group sum
};

inline bool operator==(const MessageKey& a, const MessageKey& b) {
  return a.stream == b.stream && a.round == b.round && a.bucket == b.bucket && a.part == b.part;
}

// For unordered containers.
struct MessageKeyHash {
  size_t operator()(const MessageKey& key) const;
};

// Returns, for instance, "stream 1, round 7, bucket 0, part 2".
std::string ToString(const MessageKey& key);

// A receive from kAnyone takes the first message that comes with its key.
inline constexpr int kAnyone = -1;

struct Send {
  int to = 0;
  MessageKey key;
  Buffer data;  // must not change until the Work is done

  // The owner of `data`, if receivers may keep it and read it in place. It must then never change
  // again. Only for communicators that have a message_pool().
  std::shared_ptr<const Arena> shared = nullptr;
};

struct Receive {
  int from = 0;  // a rank or kAnyone
  MessageKey key;
  Buffer into;  // may be larger than the message

  // Whether the message is a shared one that stays where it is. `into` then has no memory.
  bool in_place = false;
};

// The message that has come for one Receive.
struct Arrival {
  int from = 0;
  int64_t count = 0;  // of elements

  std::shared_ptr<const Arena> shared = nullptr;  // the message, if it was received in place
};

// Messages of measurements, such as the consensus distance and evaluations, are counted apart from
// those of training.
enum class Traffic { kTraining, kMeasurement };

}  // namespace starling

#endif  // COMM_MESSAGE_H_
