// Reads what a run has left in its directory: its metrics, its summary and its config. Reports,
// sweeps and replays all read recorded runs with these functions.
#ifndef EXPERIMENTS_RECORD_RUN_RECORD_H_
#define EXPERIMENTS_RECORD_RUN_RECORD_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/record/metrics.h"

namespace starling {

// Reads the records in metrics.jsonl of the run at `directory`, in the order in which the run wrote
// them. A value that was not finite is NaN. A last line that a kill cut off is skipped. Reading is
// faster with a `metric`, which selects the records that have it, and with `last_bytes`, which
// selects those at the end of the file. Returns NOT_FOUND if there is no file, and DATA_LOSS with
// the line that no run has written.
absl::StatusOr<std::vector<MetricRecord>> ReadMetrics(const std::string& directory,
                                                      absl::string_view metric = "",
                                                      int64_t last_bytes = INT64_MAX);

// Returns the value of `metric` in `record`, and NaN if the record does not have it.
double ValueIn(const MetricRecord& record, absl::string_view metric);

// The bytes that training has sent from one worker to another, or a mean of them.
struct LinkTraffic {
  int from = 0, to = 0;
  double bytes = 0;
};

// What summary.json says of a run.
struct RunSummary {
  // All numbers by their names. A number inside an object has a path as its name ("step_ms/p50").
  // Of a list of numbers there are the extremes ("worker_loss/least", "worker_loss/most"). The
  // lists of the workers' own models also have the statistics of own_models.h ("worker_loss_mean").
  std::map<std::string, double> numbers;
  std::string status, message, state_digest;
  std::vector<LinkTraffic> links;
  std::string weighting;  // of the workers' private data; empty if they have none
};

// Reads summary.json of the run at `directory`. A run writes it when it ends. Without the file the
// result is empty. Returns DATA_LOSS for a file that no run has written.
absl::StatusOr<RunSummary> ReadRunSummary(const std::string& directory);

// How far a run was after some step.
struct Progression {
  double seconds = 0;    // since the training began, in virtual time if the run was simulated
  double megabytes = 0;  // how much each worker had sent on average, in 10^6 bytes
};

// All that a report shows of a run.
struct RunRecord {
  // The values that count for all workers together, by name and step, with the WorkerCurves of
  // own_models.h. NaN if a value was not finite.
  std::map<std::string, std::map<int64_t, double>> metrics;
  std::map<int64_t, Progression> progress;  // at every step of `metrics`
  bool simulated = false;                   // whether time was simulated

  RunSummary summary;  // with the numbers of prediction.json, whose names begin with "predicted/"
  std::optional<Experiment> config;  // absent if this program does not link all of its plug-ins
};

// Reads metrics.jsonl, summary.json, prediction.json and config.textproto of the run at
// `directory`. What does not exist stays empty. Returns DATA_LOSS for a file that no run has
// written, and FAILED_PRECONDITION for a newer format.
absl::StatusOr<RunRecord> ReadRunRecord(const std::string& directory);

// Returns the value at `step` on the line through the known points. Before the first and after the
// last point it is the value of that point. Without any points it is 0.
double Interpolate(const std::map<int64_t, double>& known, int64_t step);

// Returns a number of the summary, or the last finite value of a metric (a name with a '/').
std::optional<double> ValueOf(const RunRecord& record, const std::string& metric);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_RUN_RECORD_H_
