// The faults that an experiment plays (comm/faults.proto), and which workers take part when.
//
// A worker leaves or returns between two steps. All workers know of it and act on it before the
// same step.
#ifndef EXPERIMENTS_PLAN_FAULTS_FAULTS_H_
#define EXPERIMENTS_PLAN_FAULTS_FAULTS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"
#include "optim/worker.h"
#include "topology/topology.h"

namespace starling {

// A stretch of the run in which the same workers take part. It lasts until the next era begins.
struct Era {
  int64_t begin = 0;  // its first step
  Membership membership;
  std::unique_ptr<Topology> repaired;  // owns membership.topology if some workers are away
};

// Appends a problem for each fault of `config` that cannot be played. Every default must be filled
// in. At every change somebody must be there before and after it, who has the model.
void CheckFaults(const Experiment& config, std::vector<Problem>* problems);

// Returns the eras of a run of `steps`, in order. The first begins at step 0 with all workers.
// `topology` must outlive the eras, and is null if the algorithm takes none. Who leaves after the
// last step is missing in the final evaluation, and nobody returns for that alone.
std::vector<Era> MakeEras(const Experiment& config, const Topology* topology,
                          int64_t steps = INT64_MAX);

// Returns the era that `step` belongs to. A negative step belongs to the first one.
const Era& EraOf(const std::vector<Era>& eras, int64_t step);

// Returns the workers whose reports make the metrics of `step`, by the eras and `faults.change`.
std::vector<int> ReportersOf(const Faults& faults, const std::vector<Era>& eras, int64_t step);

// Returns whether workers leave or return just before `step`.
bool ChangesAt(const std::vector<Era>& eras, int64_t step);

// Returns the step at which `worker`, which is away in `step`, takes part again, or -1 if it does
// not return.
int64_t ReturnOf(const std::vector<Era>& eras, int worker, int64_t step);

// Returns an error if `worker` is away in `step` or later. Its process writes the run's records,
// and needs it for that.
absl::Status CheckWriterStays(const Faults& faults, int worker, int64_t step);

// Leaves in `config` only the faults that decide which workers made the steps before `step`, and
// with whom. Pauses and slow links change no bit of a step.
void KeepFaultsBefore(int64_t step, Experiment* config);

// Tells the faults of a run of `steps`, and how well each repaired topology mixes, in lines of at
// most 80 columns. The text is empty without faults.
//
//   worker 7 leaves at step 300 and returns at 900
//   from step 300 on without worker 7:
//     disagreement shrinks to 0.833 per round, of all to 0.805; up to 2 messages
std::string FaultsText(const Faults& faults, const std::vector<Era>& eras, int64_t steps);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_FAULTS_FAULTS_H_
