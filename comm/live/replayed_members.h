// Bitwise replay of a recorded membership history, over any communicator that connects all workers.
//
// A lost worker computes until its change is applied, and the others ignore it from the cut on.
#ifndef COMM_LIVE_REPLAYED_MEMBERS_H_
#define COMM_LIVE_REPLAYED_MEMBERS_H_

#include <memory>

#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "comm/faults.pb.h"
#include "comm/live/members.h"

namespace starling {

// `world` is not owned, and must add in the order of the ranks. `shard` tells this process from
// the others of its worker. Returns INVALID_ARGUMENT for changes that no run can have recorded.
// With `has_started` the first change is applied already.
absl::StatusOr<std::unique_ptr<Members>> MakeReplayedMembers(const Faults& history,
                                                             Communicator* world, int shard,
                                                             bool has_started = false);

}  // namespace starling

#endif  // COMM_LIVE_REPLAYED_MEMBERS_H_
