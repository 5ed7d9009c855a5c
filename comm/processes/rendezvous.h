// How processes find each other that were started by torchrun, or by hand with its variables. The
// variable MASTER_ADDR tells all of them where process 0 is, and MASTER_PORT at which port it
// listens.
//
// Only processes of the same run get in: those with the same TORCHELASTIC_RUN_ID, which torchrun
// sets. Where it is missing or "none", the processes meet only on loopback.
//
// If torchrun's agent listens at that port itself, it sets TORCHELASTIC_USE_AGENT_STORE. Process 0
// then takes the next port.
#ifndef COMM_PROCESSES_RENDEZVOUS_H_
#define COMM_PROCESSES_RENDEZVOUS_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/processes/control_channel.h"
#include "comm/processes/launch_environment.h"
#include "comm/processes/network.h"

namespace starling {

// Returns the control channel of process `launch.rank`, which the caller must start. Process 0
// listens at MASTER_ADDR only, or at all addresses if that is a host name that means loopback on
// its machine while other processes may be elsewhere. A single process needs no variables. `get`
// returns the value of a variable or null.
//
// Returns INVALID_ARGUMENT if there are not `workers` processes, if MASTER_ADDR or MASTER_PORT is
// missing or malformed, or if the address does not belong to process 0's machine. Returns
// UNAVAILABLE if the port is taken, or if nobody has answered there within `patience`.
absl::StatusOr<std::unique_ptr<ControlChannel>> MeetAtMaster(
    const LaunchEnvironment& launch, int workers,
    const std::function<const char*(const char* name)>& get, absl::Duration patience,
    absl::Duration silence = kDefaultSilence);

}  // namespace starling

#endif  // COMM_PROCESSES_RENDEZVOUS_H_
