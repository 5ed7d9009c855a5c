// What the workers' methods have logged, averaged from one metric record to the next.
#ifndef EXPERIMENTS_MONITOR_METHOD_LOG_H_
#define EXPERIMENTS_MONITOR_METHOD_LOG_H_

#include <map>
#include <string>

#include "absl/status/status.h"
#include "core/state.h"
#include "experiments/record/logged_values.h"
#include "experiments/record/metrics.h"

namespace starling {

// Not thread-safe: the monitor uses it under its lock.
class MethodLog {
 public:
  // The caller keeps the order of steps and ranks, so that the sums always have the same bits.
  void Add(const LoggedSums& logged);

  // Adds the means since the last call to `record`.
  void EndWindow(MetricRecord* record);

  // Returns the last value of each name that the records have if the run ends now.
  std::map<std::string, double> Latest() const;

  absl::Status VisitState(StateVisitor* visitor);

 private:
  LoggedSums window_;
  LoggedSums ended_;  // the last window in which each name was logged
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_METHOD_LOG_H_
