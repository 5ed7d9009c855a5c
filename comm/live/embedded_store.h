// A WriteOnceStore that needs nothing installed: one process with a CURVE socket and an appended
// file.
//
// A client that reconnects gets the keys that it has missed, and hands in those that the server
// lacks. So a server that has lost its file learns again what the sites that still train have read.
#ifndef COMM_LIVE_EMBEDDED_STORE_H_
#define COMM_LIVE_EMBEDDED_STORE_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "comm/live/write_once_store.h"
#include "comm/processes/network.h"

namespace starling {

// Serves at `address` until `should_continue` returns false, which it calls several times a second
// with the number of clients. Returns FAILED_PRECONDITION if the port is taken, and DATA_LOSS if
// `file` is damaged anywhere but in its last record.
//
// A server behind a tunnel passes `open_tunnel`, which gets the port once that is bound.
absl::Status ServeEmbeddedStore(const SiteAddress& address, const std::string& secret,
                                const std::string& file,
                                const std::function<bool(int clients)>& should_continue,
                                const std::function<void(int port)>& open_tunnel = nullptr);

std::unique_ptr<WriteOnceStore> OpenEmbeddedStore(const SiteAddress& address,
                                                  const std::string& secret,
                                                  bool is_tunneled = false);

}  // namespace starling

#endif  // COMM_LIVE_EMBEDDED_STORE_H_
