// How long runs that were trained on this machine would take on the cluster that their config's
// `simulated_time` names, and how their training losses compare over that time.
#ifndef EXPERIMENTS_PREDICTION_SIMULATED_TIME_H_
#define EXPERIMENTS_PREDICTION_SIMULATED_TIME_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/output/line_chart.h"
#include "experiments/plan/plan.h"
#include "experiments/record/run_record.h"

namespace starling {

struct TimedRun {
  double seconds = 0;
  std::string cluster;
  std::string link;                // "100 Mbit/s" if that rate joins all machines of the run
  std::string basis;               // where they come from: "the performance model, for cluster ..."
  std::vector<std::string> notes;  // what that leaves out
  ChartSeries loss;                // the training loss over seconds, with the run's name as label
};

// Gives each step of `record` the mean step time that the performance model predicts for `plan`. A
// run whose backend has simulated its time keeps that. An error says why there is no such time.
absl::StatusOr<TimedRun> TimeRun(const std::string& name, const Plan& plan,
                                 const RunRecord& record);

// Returns the figure of all runs' losses. It has no series if none has logged a loss.
LineChart LossOverSimulatedTime(const std::vector<TimedRun>& runs);

// Returns sentences that compare the fastest of `runs` with the slowest, or "" unless two of them
// have a loss.
std::string FastestAgainstSlowest(const std::vector<TimedRun>& runs);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_SIMULATED_TIME_H_
