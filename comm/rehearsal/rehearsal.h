// A rehearsal (rehearsed_workers.h) as a Backend. That interface links ZeroMQ, so code that needs
// no backend uses RehearsedWorkers.
#ifndef COMM_REHEARSAL_REHEARSAL_H_
#define COMM_REHEARSAL_REHEARSAL_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "comm/backend.h"
#include "comm/communicator.h"
#include "comm/rehearsal/rehearsed_workers.h"

namespace starling {

class Rehearsal final : public Backend {
 public:
  Rehearsal(int workers, int workers_per_node, bool waits_at_once = false)
      : workers_(workers, workers_per_node, waits_at_once) {}

  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker) override {
    return workers_.Run(worker);
  }

  int64_t messages() const { return workers_.messages(); }

 private:
  RehearsedWorkers workers_;
};

}  // namespace starling

#endif  // COMM_REHEARSAL_REHEARSAL_H_
