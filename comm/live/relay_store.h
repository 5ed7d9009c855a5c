// A WriteOnceStore in the home of the sites' account on their relay, so that it outlives all jobs.
//
// Clients append sealed batches of keys to a RemoteLog and poll it. A key's value is the first one
// in that log. The relay sees no key, so a new client downloads the whole log. If the relay loses
// the folder or its latest records, the clients that still run write what they have read again.
#ifndef COMM_LIVE_RELAY_STORE_H_
#define COMM_LIVE_RELAY_STORE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "comm/live/write_once_store.h"

namespace starling {

// Does not wait. `relay` is ssh's destination. The listener gets DATA_LOSS for a record that is
// missing or altered, and FAILED_PRECONDITION if the first login needs the user to act.
std::unique_ptr<WriteOnceStore> OpenRelayStore(const std::string& relay, const std::string& secret);

// Logs in once, and returns all keys or the listener's first error.
absl::StatusOr<StoreKeys> ReadRelayStore(const std::string& relay, const std::string& secret);

// Returns the store's folder, relative to the account's home.
std::string RelayStoreFolder(const std::string& secret);

}  // namespace starling

#endif  // COMM_LIVE_RELAY_STORE_H_
