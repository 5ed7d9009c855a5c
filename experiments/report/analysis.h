// The numbers that a report shows. Runs are grouped into combinations with means and curves, and
// the combinations of each task are ranked and compared with each other.
#ifndef EXPERIMENTS_REPORT_ANALYSIS_H_
#define EXPERIMENTS_REPORT_ANALYSIS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/output/statistics.h"
#include "experiments/output/task_grid.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/record/run_record.h"
#include "experiments/report/report_input.h"

namespace starling {

// Up to this many combinations in a task, each is compared with each. If there are more, only the
// best one is compared with all others.
inline constexpr size_t kMostForAllPairs = 8;

// The course of one metric. A value that is missing or not finite is NaN.
struct Curve {
  std::vector<double> mean;        // over the seeds
  std::vector<double> half_width;  // half the 95 % interval over the seeds; empty for a single seed
};

// The curves of all metrics that were recorded at the same steps. Only steps that all seeds have
// are there. `seconds` and `megabytes` are means over the seeds after these steps.
struct CurveGroup {
  std::vector<int64_t> step;
  std::vector<double> seconds, megabytes;
  std::map<std::string, Curve> curves;
};

// Runs that differ only in their seeds.
struct Combination {
  std::string label;                      // "gossip, lr=0.1"
  std::vector<std::string> values;        // one for each column, in its short form
  size_t method = 0, task = 0;            // indices in the lists of Analysis::grid
  std::vector<size_t> runs;               // indices in ReportInput::runs
  std::map<uint64_t, double> scores;      // the metric of each run that counts, by seed
  MeanEstimate score;                     // the mean of these
  std::map<std::string, int> left_out;    // how many runs do not count, by their status
  bool unfinished = false;                // no run counts, so curves and numbers are of begun runs
  std::vector<CurveGroup> curves;         // with fewer points than were recorded, if there are many
  std::map<std::string, double> numbers;  // means of the numbers that all summaries have
  std::map<std::string, MeanEstimate> estimates;  // of those that describe the final models
  std::vector<LinkTraffic> links;                 // means over the runs that have any
  std::optional<Experiment> config;               // the config of one of the runs
  size_t order = 0;                               // its place in the sweep
};

// How two combinations compare.
struct Comparison {
  size_t a = 0, b = 0;  // indices in Analysis::combinations
  PairedDifference difference;
  std::optional<double> p;  // after Holm's correction within the task
};

// What one run adds to the table of runs.
struct RunOutcome {
  std::optional<double> score;  // the metric, also if the run does not count
  RunSummary summary;
};

struct Analysis {
  std::vector<RunOutcome> runs;           // in the order of ReportInput::runs
  std::vector<Combination> combinations;  // by task; the best first, those without a score last
  TaskGrid grid;                          // its cells are in the order of the sweep
  bool all_pairs = true;                  // whether each combination is compared with each
  std::vector<Comparison> comparisons;
  bool any_simulated = false, any_measured = false;  // which kinds of seconds the curves have
  bool any_own_pace = false;  // whether steps say little, because train.sync_seconds is set
};

// Reads the directories of all runs and analyzes them. A run counts if its status is "done" and it
// has the metric. If the metric is that of a target, such as steps_to_target, a combination has a
// score only if all of its runs have reached the target. Errors are those of ReadRunRecord, and
// INVALID_ARGUMENT if a run does not have one value for each column.
absl::StatusOr<Analysis> Analyze(const ReportInput& input);

// Returns whether the first combination of `task` is better than every other one that has a score.
bool BestIsDistinguishable(const Analysis& analysis, bool larger_is_better, size_t task = 0);

// Returns a line of LaTeX comment that says for which tests the p values are corrected.
std::string FamilyOfTestsTex(const Analysis& analysis);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_ANALYSIS_H_
