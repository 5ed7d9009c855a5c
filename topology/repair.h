// Repair: any topology, without the workers that are away.
//
// What a worker that is away, d, would have passed on goes directly to where it would have gone:
//
//   W_ij <- W_ij + W_id W_dj / (1 - W_dd)          for all i, j other than d, then d stands alone
//
// one such worker after the other. W among those who are left is then the stochastic complement of
// the whole W (Meyer, "Stochastic complementation, uncoupling Markov chains, and the theory of
// nearly reducible systems", SIAM Review 31, 1989, section 2), which keeps
//
//   * sums: rows that sum to one still do, and so do columns. Where only one of both does, 1 - W_dd
//     is written as the rest of that one, sum_{i != d} W_id or sum_{j != d} W_dj; nothing is ever
//     subtracted, so sums stay exact to rounding (Grassmann, Taksar, Heyman, Operations Research
//     33, 1985) and no weight becomes negative.
//   * symmetry, and that all eigenvalues of a symmetric W are above a bound.
//   * connection: whoever reached another through d reaches it directly. A ring closes again.
//
// For block averaging it comes to this: a group that loses members averages over the others. A
// worker with k neighbours that leaves makes a clique of them, so messages per round may grow.
//
// Rounds that take turns may need d to carry what it got in one round to others in the next. Where
// nobody else does so, one more round ends the period: the lowest ranks of all parts that have lost
// each other average. A topology that never repeats gets such a round, if it needs one, in place of
// the last of every kRoundsIfEndless rounds (analysis/analysis.h).
#ifndef TOPOLOGY_REPAIR_H_
#define TOPOLOGY_REPAIR_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "topology/topology.h"

namespace starling {

// Returns `topology` for the same world, in which only the workers that are `alive` (by rank, at
// least one) exchange anything. The others keep their values. Its facts are those of `topology`,
// except for the period, if a round was added, and for exact_after, which is 0 if somebody is away,
// because the whole world then never agrees. If `topology` never repeats, it must outlive the
// result, which repairs each round when somebody asks for it.
std::unique_ptr<Topology> RepairTopology(const Topology& topology, const std::vector<bool>& alive);

// Returns `rounds` for a smaller world that consists of the living workers only. The k-th living
// worker has rank k there. Edges to and from the others, if any, are left out.
std::vector<MixingRound> AmongLiving(absl::Span<const MixingRound> rounds,
                                     const std::vector<bool>& alive);

// Says in words what the repair costs: the factor by which the workers' disagreement shrinks at
// least in each round, before and after (ShrinkagePerRound, analysis/analysis.h), and the largest
// number of messages that a worker sends.
//
//   disagreement shrinks to 0.833 per round, of all to 0.805; up to 2 messages
//
// The factor is given for doubly stochastic topologies of at most 256 workers, because it takes n^3
// operations. For all others there are only the messages.
std::string RepairCost(const Topology& before, const Topology& repaired,
                       const std::vector<bool>& alive);

}  // namespace starling

#endif  // TOPOLOGY_REPAIR_H_
