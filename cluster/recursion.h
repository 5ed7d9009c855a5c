// Computes step times by running the recursion in max and + that they obey, step by step for all
// workers at once.
//
// S_i is the start of worker i's step and f_i its factor. Its transfers take place one after the
// other, buckets in order, and c_i is the time when the next one may begin. E_ib is the end of the
// exchange of bucket b that the plan waits for. F, U_b and o_b are the times of the forward pass,
// of bucket b's backward pass and of its update, and s_b is its size:
//
//   p_i0 = S_i + stall_i + f_i F                                   forward pass
//   p_ib = max(p_i,b-1 + f_i U_b, E_ib if needed at kBucketReady) + o_b if the update comes first
//
// An exchange of bucket b starts on worker i at the time r_i, which is p_ib, S_i or the step's end.
// It ends on worker j at
//
//   E_jb = max over the group's members i of max(r_i, c_i), + cost(group, s_b) + distance(group)
//
// and c_j is then E_jb without the distance, because the next transfer can follow the bytes that
// are on their way.
//
// The next step starts at
//
//   next S_i = p_iB, or max(p_iB, E_iB) if needed at kStepEnd,
//              + sum of o_b if the update comes last
//
// If a round has edges instead of groups, the maximum is over the workers from which j receives,
// and j itself. If an exchange has several rounds, E_jb is the end of the first. Worker j carries
// out the others, one by one, when it has waited for E_jb.
#ifndef CLUSTER_RECURSION_H_
#define CLUSTER_RECURSION_H_

#include <cstdint>
#include <vector>

#include "cluster/compute_times.h"
#include "cluster/exchange_costs.h"
#include "cluster/exchange_plan.h"

namespace starling {

// The drawn passes of all workers in all steps.
struct Passes {
  std::vector<double> persistent;  // factor without jitter, by worker
  int64_t steps = 0;               // number of steps that are drawn, or 0 if all are alike
  std::vector<double> factor;      // of step t, worker i: [t * workers + i]
  std::vector<double> stall_ms;    // likewise
};

Passes DrawPasses(const ComputeTimes& times, int workers, int64_t steps);

// The work of one step without noise. Vectors are by bucket, in the order of the backward pass.
struct StepWork {
  double forward_ms = 0;
  std::vector<double> backward_ms;
  std::vector<double> update_ms;
  std::vector<double> mb;  // exchanged

  // If `mb` is only a mean: the same for each of the exchanges that take turns.
  std::vector<std::vector<double>> turns = {};

  double compute_ms() const;  // forward and backward
  double total_update_ms() const;
};

struct StepTimes {
  double mean_ms = 0;  // by which the start of the latest worker grows per step
  double p50_ms = 0;   // of single steps of at most 64 evenly spaced workers
  double p99_ms = 0;
  double compute_ms = 0;  // a worker's own passes and updates, mean over workers and steps
};

// Runs `warmup` steps, which do not count, and then `steps` steps. `rounds` are used in turn,
// plan.rounds for each step that exchanges. If fewer passes are drawn than there are steps, they
// come again from the first on.
StepTimes RunRecursion(const StepWork& work, const ExchangePlan& plan,
                       const std::vector<RoundCosts>& rounds, const Passes& passes, int64_t warmup,
                       int64_t steps);

}  // namespace starling

#endif  // CLUSTER_RECURSION_H_
