// A run that resumes in its own directory rewrites the record there, which must lose no result.
#ifndef EXPERIMENTS_TRAINING_RUN_EARLIER_RECORD_H_
#define EXPERIMENTS_TRAINING_RUN_EARLIER_RECORD_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/record/run_directory.h"
#include "experiments/training/run/resume.h"

namespace starling {

// Copies the record in `directory` (CopyRecord) if resuming with `config` would replace the results
// of an ended run, or other settings, Python files or uncommitted changes. `notes` then says where
// the copy is. `point` is null if the run starts afresh.
absl::Status KeepEarlierRecord(const Experiment& config, const RunDirectory& directory,
                               const ResumePoint* point, Accept accept,
                               std::vector<std::string>* notes);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_RUN_EARLIER_RECORD_H_
