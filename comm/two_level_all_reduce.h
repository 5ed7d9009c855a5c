// The deterministic group sum, built on point-to-point exchange in two levels.
//
// Let the group have L members on each of M machines (machine = rank / workers_per_node), and cut
// the vector into L chunks and every chunk into M pieces.
//   1. inside a machine, local member l receives chunk l from the others and adds in rank order;
//   2. across machines, the owner of chunk l on machine k receives piece k of the chunk from the
//      owners on the others and adds in machine order;
//   3. the owners of chunk l give each other their pieces back;
//   4. inside a machine, everyone gets every chunk back.
// A member sends 2 (m-1)/m of the vector, m = L M, and a machine's network card carries 2 (M-1)/M
// of it per direction, whatever L is. That is no more than in a ring. If the machines have unequal
// numbers of members, the group is treated as if it were on one machine.
//
// For each element, the members of a machine are added up in the order of their ranks, and then the
// machines in their order. So the bits depend only on the group and on workers_per_node. F16 and
// BF16 are added in F32, and each of the two sums is rounded once.
#ifndef COMM_TWO_LEVEL_ALL_REDUCE_H_
#define COMM_TWO_LEVEL_ALL_REDUCE_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/layout.h"

namespace starling {

// Returns the members of each machine in a row of their own. If the machines have unequal numbers
// of members, it returns one row with all of them.
std::vector<std::vector<int>> MembersByMachine(absl::Span<const int> group, int workers_per_node);

// Cuts `count` elements into `parts` nearly equal pieces, at multiples of 32 elements, and returns
// the range of piece `index`.
Range PieceOf(int64_t count, int parts, int index);

// Implements Communicator::AllReduceSum. The deadline holds for each of the four phases.
absl::StatusOr<std::unique_ptr<Work>> TwoLevelAllReduce(Communicator* comm,
                                                        absl::Span<const int> group, MessageKey key,
                                                        Buffer values,
                                                        const ExchangeOptions& options);

// The same into `sum`, which leaves `values` as they are. The other members' shares arrive in `sum`
// too, so it needs no further memory if the vector divides evenly.
absl::StatusOr<std::unique_ptr<Work>> TwoLevelAllReduceInto(Communicator* comm,
                                                            absl::Span<const int> group,
                                                            MessageKey key, Buffer values,
                                                            Buffer sum,
                                                            const ExchangeOptions& options);

}  // namespace starling

#endif  // COMM_TWO_LEVEL_ALL_REDUCE_H_
