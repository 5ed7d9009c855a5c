// Statistics over the workers' own models. A run stores a value for each worker, and these are
// computed when it is read, so runs of every release have them. Those of a user's metric are
// stored too, because its name does not tell which value is the worst.
#ifndef EXPERIMENTS_RECORD_OWN_MODELS_H_
#define EXPERIMENTS_RECORD_OWN_MODELS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "experiments/record/metrics.h"

namespace starling {

// Returns `name`_mean, `name`_worst and `name`_deviation of `values`, which must not be empty.
// Workers have equal weights, and the standard deviation divides by their number. All three are NaN
// if any value is not finite, because leaving out a diverged worker would flatter the method.
std::map<std::string, double> WorkerStatistics(const std::string& name,
                                               const std::vector<double>& values,
                                               bool larger_is_better);

// Returns the statistics of each evaluation in `records`, by name and step. The workers' values of
// "validation/loss" give "validation/worker_loss_mean" and so on.
std::map<std::string, std::map<int64_t, double>> WorkerCurves(
    const std::vector<MetricRecord>& records);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_OWN_MODELS_H_
