// The store through which sites agree. Its one operation writes a key unless that exists, so it
// needs no election, and it is idle while the members stay the same.
#ifndef COMM_LIVE_ONCE_STORE_H_
#define COMM_LIVE_ONCE_STORE_H_

#include <functional>
#include <map>
#include <string>

#include "absl/status/status.h"

namespace starling {

using StoreKeys = std::map<std::string, std::string>;

class OnceStore {
 public:
  // Both are called on the store's threads, until it is destroyed.
  struct Listener {
    // Gets every key that stands at least once. The first call has all that stand by then.
    std::function<void(const StoreKeys& keys)> on_keys;

    // Gets UNAVAILABLE while the store is out of reach, and another error if it will stay so.
    std::function<void(const absl::Status& trouble)> on_trouble;
  };

  virtual ~OnceStore() = default;
  virtual void Listen(Listener listener) = 0;  // once, before the first Put

  // Does not wait for the network. It tries until the key has a value, be it another one.
  virtual void Put(const std::string& key, const std::string& value) = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_ONCE_STORE_H_
