// Says where a question to the performance model lies outside the measurements with which the model
// was compared (docs/benchmarks.md, "Accuracy").
#ifndef EXPERIMENTS_PREDICTION_CHECKED_RANGE_H_
#define EXPERIMENTS_PREDICTION_CHECKED_RANGE_H_

#include <string>
#include <vector>

#include "cluster/cluster.pb.h"

namespace starling {

// Returns a note in whole sentences for each way in which `workers` on the first machines of
// `cluster` exceed those measurements. `cluster` is complete, and holds the workers.
std::vector<std::string> BeyondCheckedRange(const ClusterSpec& cluster, int workers,
                                            bool is_pipeline);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_CHECKED_RANGE_H_
