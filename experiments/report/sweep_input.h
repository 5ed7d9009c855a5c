// Makes the input of a report from the directory of a sweep.
#ifndef EXPERIMENTS_REPORT_SWEEP_INPUT_H_
#define EXPERIMENTS_REPORT_SWEEP_INPUT_H_

#include <string>

#include "absl/status/statusor.h"
#include "experiments/report/report_input.h"

namespace starling {

// Reads three files of the sweep's directory D:
//
//   D/runs.csv         a row for each run, with the columns run_id,status,seed,<what the sweep
//   varies>,
//                      eval_accuracy,eval_loss,wall_seconds,state_digest
//   D/sweep.textproto  the definition of the sweep, which the report shows
//   D/sweep.json       {"title", "metric", "larger_is_better", "commands": [...]}
//
// A sweep that tunes also has D/trials.csv. The runs themselves are in D/runs/<run_id>/. Returns
// NOT_FOUND if one of the files is missing, and DATA_LOSS with the file, the line and what is wrong
// there.
absl::StatusOr<ReportInput> ReadSweep(const std::string& sweep_dir);

// Returns whether the directory has the definition of a sweep.
bool IsSweepDirectory(const std::string& directory);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_SWEEP_INPUT_H_
