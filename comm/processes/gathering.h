// The workers of a run that take part from now on. A run that loses workers and goes on gathers
// those that are left.
#ifndef COMM_PROCESSES_GATHERING_H_
#define COMM_PROCESSES_GATHERING_H_

#include <memory>
#include <vector>

#include "absl/time/time.h"
#include "comm/processes/control_channel.h"
#include "comm/processes/network.h"

namespace starling {

struct Gathering {
  std::vector<int> workers;  // sorted; the first one leads, process k of `channel` runs workers[k]
  std::unique_ptr<ControlChannel> channel;  // connects them, and is not started yet

  // How long the others may take to come to the channel. Workers that have just been gathered need
  // no time, and one that does not come was lost meanwhile.
  absl::Duration patience = absl::Seconds(5);

  Network network{};  // for the connections between workers
};

}  // namespace starling

#endif  // COMM_PROCESSES_GATHERING_H_
