// What a worker does when workers leave the run or return to it. This happens between two steps,
// the same ones for all workers.
//
//   * A worker that was there before waits until its exchanges have ended (Algorithm::Quiesce).
//   * A worker that stays tells its algorithm (Algorithm::OnMembership). Its optimizer goes on.
//   * A worker that leaves does nothing until it returns.
//   * A worker that returns takes over the parameters and the model's own state from a neighbour.
//     Its algorithm and its optimizer start afresh, with moments of zero. If the algorithm asks for
//     it (AlgorithmFacts::state_is_shared), it takes over the state of both, but no error feedback.
#ifndef OPTIM_MEMBERSHIP_H_
#define OPTIM_MEMBERSHIP_H_

#include <functional>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/state.h"
#include "optim/algorithm.h"
#include "optim/worker.h"

namespace starling {

// Returns the rank of the worker that gives its model to `worker`, which returns. It is the lowest
// rank among the neighbours in `after.topology` that were alive `before`. Without such a neighbour,
// or without a topology, it is the lowest rank that is alive before and after.
int GiverTo(int worker, const Membership& before, const Membership& after);

// Takes `worker`, with its parameters x and gradients g, from `before` to `after`. `model_state`
// shows a visitor the model's state. All workers that are alive before or after must call this, and
// at least one of them must be alive both before and after. The bytes sent count as measurement, so
// that training traffic is that of the steps alone.
absl::Status ChangeMembership(const Membership& before, const Membership& after,
                              const Worker& worker, Algorithm* algorithm, Buffer x, Buffer g,
                              const std::function<absl::Status(StateVisitor*)>& model_state);

}  // namespace starling

#endif  // OPTIM_MEMBERSHIP_H_
