// The results of a sweep, as tables and as text: for each run, and for each combination over its
// seeds.
#ifndef EXPERIMENTS_SWEEP_RESULTS_H_
#define EXPERIMENTS_SWEEP_RESULTS_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "experiments/sweep/expansion/expansion.h"
#include "experiments/sweep/sweep_directory.h"

namespace starling {

struct RunResultRow {
  RunState state = RunState::kPending;
  std::string reason;                     // why the run failed or was stopped early
  std::map<std::string, double> numbers;  // of its summary, and the metric that is compared
  std::string state_digest;
};

// Returns a row for each run of the expansion, in the same order. What cannot be read is absent.
std::vector<RunResultRow> ReadResults(const SweepDirectory& directory, const Expansion& expansion,
                                      const std::string& metric);

// Returns the value of `metric` for the run at `path`. A name with a '/' means the last value in
// metrics.jsonl that counts for all workers together, and any other name a number in summary.json.
// Only finite values count.
std::optional<double> ReadMetric(const std::string& path, const std::string& metric);

// Returns the first finite value of `metric` that the run at `path` has recorded at `step` or
// later.
std::optional<double> ReadMetricAt(const std::string& path, const std::string& metric,
                                   int64_t step);

// Says how far the run at `path` is: "step 120, loss 0.52". Returns "" as long as it has recorded
// no loss.
std::string ReadProgress(const std::string& path);

// Returns runs.csv, a table with a row for each run and the columns run_id, status, seed, what the
// sweep varies, `metric`, eval_accuracy, eval_loss, wall_seconds and state_digest. Missing values
// are empty.
std::string RunsCsv(const Expansion& expansion, const std::vector<RunResultRow>& rows,
                    const std::string& metric);

// Returns summary.csv, a table with a row for each combination. It has the number of results (n)
// and of failed runs, and for every number the mean and the ends of its 95 % interval (Student's t)
// over the seeds. The sweep's metric comes first. If runs have a target, the table also says how
// many have reached it. The steps, seconds and bytes to the target have a mean only if all have.
std::string SummaryCsv(const Sweep& sweep, const Expansion& expansion,
                       const std::vector<RunResultRow>& rows);

// Returns differences.csv, a table with a row for each combination but the first of each task
// (experiments/output/task_grid.h). It tells how the combination differs from that first one in the
// sweep's metric, seed by seed, with an interval, a p value and the p value after Holm's correction
// within the task. If there are tasks, a column names them.
std::string DifferencesCsv(const Sweep& sweep, const Expansion& expansion,
                           const std::vector<RunResultRow>& rows);

// Returns the results as text for the end of a sweep. Lines have at most 80 characters, unless
// names are longer.
std::string ResultsText(const Sweep& sweep, const Expansion& expansion,
                        const std::vector<RunResultRow>& rows);

// Says which runs are left and which flag runs them. Returns "" if none is left.
std::string LeftText(const std::vector<RunResultRow>& rows);

// A combination of a tuning stage, over its seeds.
struct RankedTrial {
  int combination = 0;
  std::string run_id;                // of its first seed
  RunState state = RunState::kDone;  // kDiverged if any run is, else that of the first not done
  int seeds = 0;                     // how many runs are done with a value of tune_metric
  double mean = 0;                   // of these values
  bool always_diverges = true;
};

// Returns the trials of each of the TuningGroups, the best one first. `rows` are the results of
// `tuning` by tune_metric. A trial with values for fewer seeds is worse, because its runs have
// diverged, failed or missed the target, or were not wanted. Diverged trials come last; on a grid
// only those without any value.
std::vector<std::vector<RankedTrial>> RankTrials(const SweepDefinition& definition,
                                                 const Expansion& tuning,
                                                 const std::vector<RunResultRow>& rows);

// Chooses the `count` best trials of each group that have a value, the best one first. If all runs
// of a group have diverged or none has reached its target, it chooses the group's first
// combination. Returns FAILED_PRECONDITION with any other group in which no run has a value.
absl::StatusOr<std::vector<int>> ChooseTuned(const SweepDefinition& definition,
                                             const SweepDirectory& directory,
                                             const Expansion& tuning, size_t count);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_RESULTS_H_
