// The input of a report: some runs, and what to rank them by. run_input.h and sweep_input.h make it
// from directories.
#ifndef EXPERIMENTS_REPORT_REPORT_INPUT_H_
#define EXPERIMENTS_REPORT_REPORT_INPUT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "experiments/output/equivalents.h"

namespace starling {

// One run of the report.
struct ReportRun {
  std::string id;      // the run's id in its sweep, or the name of its directory if it is alone
  std::string status;  // "done", "diverged", "failed", "interrupted", "pending", ...
  uint64_t seed = 0;
  std::vector<std::string> values;  // one for each of ReportInput::columns
  std::string directory;            // where the run is; it need not exist yet
};

struct ReportInput {
  std::string title;
  // What differs between the runs: "arm", if there are arms, and the paths of the sweep's axes.
  std::vector<std::string> columns;
  // What the runs are ranked by. It is a number of summary.json, such as "eval_accuracy", or a
  // metric, such as "validation/loss", of which the last value counts.
  std::string metric;
  bool larger_is_better = false;
  std::vector<ReportRun> runs;
  std::string config_text;            // the definition of the sweep or the config of the run
  std::vector<std::string> commands;  // the commands that repeat all this, one per line
  // The rows of trials.csv (experiments/sweep/trials.h) with its header; empty without tuning.
  std::vector<std::vector<std::string>> trials = {};
  Equivalents equivalents = {};
  std::vector<std::string> notes = {};  // of the runs and of tuning
};

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_REPORT_INPUT_H_
