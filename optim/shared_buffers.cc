#include "optim/shared_buffers.h"

#include <utility>

#include "comm/message_pool.h"

namespace starling {

SharedBuffers::SharedBuffers(MessagePool* pool, const Layout* layout, DType type, int vectors)
    : pool_(pool),
      layout_(layout),
      digest_(layout->Digest()),
      type_(type),
      buckets_(layout->buckets.size()) {
  for (Bucket& bucket : buckets_) bucket.own.resize(vectors);
}

Buffer SharedBuffers::Next(int bucket, int vector) {
  Own& own = buckets_[bucket].own[vector];
  if (own.next == nullptr && !own.lent) own.next = own.sent;
  if (own.next == nullptr) {
    own.next = pool_->Take(digest_ + bucket, layout_->buckets[bucket].count, type_);
  }
  return own.next->buffer();
}

void SharedBuffers::Begin(int bucket) {
  for (Own& own : buckets_[bucket].own) {
    own.sent = std::exchange(own.next, nullptr);
    own.lent = false;
  }
  buckets_[bucket].arrived.clear();
}

std::shared_ptr<const Arena> SharedBuffers::Lend(int bucket, int vector) {
  Own& own = buckets_[bucket].own[vector];
  own.lent = true;
  return own.sent;
}

void SharedBuffers::Keep(int bucket, absl::Span<const Arrival> arrivals, bool reads_sent) {
  for (const Arrival& arrival : arrivals) buckets_[bucket].arrived.push_back(arrival.shared);
  for (Own& own : buckets_[bucket].own) {
    if (own.lent && !reads_sent) own.sent = nullptr;
  }
}

Buffer SharedBuffers::arrived(int bucket, int vector, int neighbour) const {
  const Bucket& state = buckets_[bucket];
  const size_t neighbours = state.arrived.size() / state.own.size();
  return state.arrived[vector * neighbours + neighbour]->buffer();
}

}  // namespace starling
