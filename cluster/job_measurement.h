// The times of a job and of its link, which name no training method.
#ifndef CLUSTER_JOB_MEASUREMENT_H_
#define CLUSTER_JOB_MEASUREMENT_H_

#include <cstdint>
#include <limits>
#include <vector>

namespace starling {

// A measured or planned job. A site counts as one process on a node of its own.
struct JobMeasurement {
  std::vector<double> step_ms;  // by process: a step without communication, which must be positive
  std::vector<bool> may_idle;   // by process
  std::vector<int> node;        // by process; all nodes have equally many
  double latency_ms = 0;        // of an exchange without payload
  double ms_per_mb = 0;         // of the slowest uplink
  double model_mb = 0;          // of the gradients
  int64_t run_steps = 0;        // if the length of the run is known

  // The share of a step between its first and its last bucket of gradients, and that last one's
  // share of the model. The defaults are eight equal buckets, after a forward pass of a third.
  double overlap_share = 7.0 / 12;
  double last_bucket_share = 1.0 / 8;
  int64_t buckets = 8;
  bool may_merge_buckets = true;  // unless the script has named their size

  // The time of an all-reduce inside each node, over that of one among all processes. The default
  // holds where the links between the nodes decide.
  double node_time_share = 0;

  // How long an exchange stays in the background before the script itself waits for it, as one does
  // that synchronizes the whole GPU.
  double most_overlap_ms = std::numeric_limits<double>::infinity();

  // How long a step would wait because the workers are late by turns, if none could ever lead.
  double jitter_ms = 0;

  // What a step takes beyond `step_ms` without waiting: under any method, and further under
  // all-reduce, whose traffic needs processor time. Both matter where a CPU trains.
  double overhead_ms = 0;
  double all_reduce_work_ms = 0;

  // What DDP takes to copy the gradients into its buckets and out of them, at any width.
  double reducer_ms = 0;

  // What a quantized all-reduce was measured to take beyond its prediction. It may be negative.
  double quantized_excess_ms = 0;

  // Sets `buckets` and `last_bucket_share` from their sizes, in the order in which they are sent.
  // A smaller last one follows the one before it at once, so that one's share counts.
  void SetBuckets(const std::vector<double>& sizes);

  double FastestStepMs() const;
  double SlowestStepMs() const;

  // Returns the steps that the processes would make together if none waited for another.
  double StepsApartPerMs() const;

  // Returns how long a step waits for an all-reduce that takes `time_share` of the exact one's
  // time.
  double AllReduceWaitMs(double time_share) const;

  // Returns the `ms_per_mb` with which that wait is `wait_ms`.
  double MsPerMbFromWait(double wait_ms, double time_share) const;
};

}  // namespace starling

#endif  // CLUSTER_JOB_MEASUREMENT_H_
