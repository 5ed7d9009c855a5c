// Serves the embedded store (comm/live/embedded_store.h) from site 0's folder, for `starling
// store`.
#ifndef EXPERIMENTS_SITES_EMBEDDED_PROCESS_H_
#define EXPERIMENTS_SITES_EMBEDDED_PROCESS_H_

#include "absl/status/status.h"
#include "experiments/sites/site.h"

namespace starling {

// Returns OK once a signal has stopped the store. With `while_needed` it also ends two minutes
// after its last client has left. If
// the store runs already, this waits to take over, or with `while_needed` returns. The process must
// have no other threads that take signals.
absl::Status RunEmbeddedStore(const SiteFolder& site, bool while_needed);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_EMBEDDED_PROCESS_H_
