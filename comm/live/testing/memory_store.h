// A write-once store in memory, whose clients learn of each key at different times.
#ifndef COMM_LIVE_TESTING_MEMORY_STORE_H_
#define COMM_LIVE_TESTING_MEMORY_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "comm/live/testing/delivery_queue.h"
#include "comm/live/testing/process_liveness.h"
#include "comm/live/write_once_store.h"

namespace starling {

// A simulated store server with injectable outages. It is thread-safe, and must outlive its clients
// and the delivery queue.
class MemoryStore {
 public:
  std::unique_ptr<WriteOnceStore> Connect(const ProcessLiveness* liveness, DeliveryQueue* queue);

  // While the store is unavailable, writes are queued.
  void SetUnavailable(bool is_unavailable);

  int64_t requests();  // to write, so far
  std::vector<std::string> names();
  size_t largest_reading();  // the most keys that a client has begun with

 private:
  class Client;

  void Write(const std::string& key, const std::string& value);  // with the mutex held

  std::mutex mutex_;
  StoreKeys keys_;
  StoreKeys waiting_;
  std::map<const ProcessLiveness*, Client*> listening_;
  bool is_unavailable_ = false;
  size_t largest_reading_ = 0;
  int64_t requests_ = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_MEMORY_STORE_H_
