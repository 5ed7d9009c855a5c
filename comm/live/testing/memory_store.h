// A write-once store in memory, whose clients learn of each key at different times.
#ifndef COMM_LIVE_TESTING_MEMORY_STORE_H_
#define COMM_LIVE_TESTING_MEMORY_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "comm/live/once_store.h"
#include "comm/live/testing/courier.h"
#include "comm/live/testing/life.h"

namespace starling {

// Thread-safe. It must outlive its clients and the courier.
class MemoryStore {
 public:
  std::unique_ptr<OnceStore> Connect(const ProcessLife* life, Courier* courier);

  // While it is away, writes wait.
  void SetAway(bool is_away);

  int64_t requests();  // to write, so far
  std::vector<std::string> names();
  size_t largest_reading();  // the most keys that a client has begun with

 private:
  class Client;

  void Write(const std::string& key, const std::string& value);  // with the mutex held

  std::mutex mutex_;
  StoreKeys keys_, waiting_;
  std::map<const ProcessLife*, Client*> listening_;
  bool is_away_ = false;
  size_t largest_reading_ = 0;
  int64_t requests_ = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_MEMORY_STORE_H_
