// Finds out before anything is trained whether the workers of a plan could wait for each other for
// ever, lose messages or never agree. This runs before every training, and as `starling verify`.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_VERIFY_MIXING_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_VERIFY_MIXING_H_

#include <string>

#include "absl/status/statusor.h"
#include "core/config/problem.h"
#include "experiments/plan/mixing_plan.h"

namespace starling {

// Checks three things, in this order:
//
//   * The topology, over one period, with VerifyTopology: its weights have the properties that it
//     claims, and it connects all workers. (MakePlan has checked that these properties are those
//     that the algorithm needs.)
//   * The algorithm, by a rehearsal (comm/rehearsal/rehearsed_workers.h): every worker runs its own
//   code,
//     with the plan's optimizer, topology and switches, but on a small model (dry_engine.h).
//     Every message finds its receive, nobody waits for ever, no two messages can be confused, and
//     nothing is under way when a worker measures or ends.
//     On backend "nccl" they must also get to the end if each worker waits for every exchange as
//     soon as it has begun it (comm/backends/nccl/lanes.h says why).
//   * The workers come together (agreement.h). plan->disagreement_growth says how fast, and
//     plan->notes get a line if that is very slow.
//
// The rehearsal of the algorithm begins with the first step that sends anything. It lasts for one
// period of the topology, each round of which takes `mixing.every_steps` steps, and four steps
// more. In between and at the end it measures the average model. Short runs are rehearsed whole.
// With many workers or a long period it ends earlier, after a fixed number of messages and steps,
// and the answer says so.
//
// With train.sync_seconds workers make different numbers of steps in each lap.
//
// Where workers leave or return (faults.h), the change itself is rehearsed, and then the same again
// with the workers that are there. The repaired topology is checked among these workers, too.
//
// Returns what was checked, in a few lines of at most 80 columns. INVALID_ARGUMENT: the first
// violation in one sentence, with the place in `locations` where the plug-in was named.
absl::StatusOr<std::string> VerifyMixing(MixingPlan* plan, const TextLocations& locations);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_VERIFY_MIXING_H_
