// The interface to the key-value store through which sites reach consensus. Its only write is
// put-if-absent, so the sites need no leader, and it is idle while the members stay the same.
#ifndef COMM_LIVE_WRITE_ONCE_STORE_H_
#define COMM_LIVE_WRITE_ONCE_STORE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "absl/status/status.h"

namespace starling {

using StoreKeys = std::map<std::string, std::string>;

// A log has the keys PREFIX + "SLOT.REST", with consecutive slots from 0. The key PREFIX +
// HorizonKey(slot) says that a new listener needs no earlier slots but those that its value lists,
// separated by blanks. Horizon keys sort by their slot.
inline constexpr char kHorizonPrefix[] = "from.";
std::string HorizonKey(int64_t slot);

// The point in a log from which a new client starts reading.
struct LogHorizon {
  std::string key;  // empty if there is none
  int64_t slot = 0;
  std::set<int64_t> earlier;
};
LogHorizon HighestHorizon(const StoreKeys& keys, const std::string& log_prefix);

// The highest horizon key of the prefix `log_prefix`, and the keys of the slots that are still
// needed.
StoreKeys RecentKeys(const StoreKeys& all, const std::string& log_prefix);

// A client of a key-value store in which the first write to each key wins.
class WriteOnceStore {
 public:
  // The callbacks of a watch on the store. They run on its threads until it is destroyed.
  struct Listener {
    // Receives every stored key at least once. The first call has all that are stored by then.
    std::function<void(const StoreKeys& keys)> on_keys;

    // Gets UNAVAILABLE while the store is out of reach, and another error if it will stay so.
    std::function<void(const absl::Status& error)> on_error;

    // With a prefix, the first call has only its RecentKeys, so that the cost of joining does not
    // grow with the run's age. Later calls bring every key that is written later, of any name.
    std::optional<std::string> log_prefix = std::nullopt;
  };

  virtual ~WriteOnceStore() = default;
  virtual void Listen(Listener listener) = 0;  // once, before the first Put

  // Writes asynchronously, and retries until the key has this or another client's value.
  virtual void Put(const std::string& key, const std::string& value) = 0;
};

}  // namespace starling

#endif  // COMM_LIVE_WRITE_ONCE_STORE_H_
