// Takes a run directory back to an earlier checkpoint without losing committed work.
#ifndef EXPERIMENTS_RECORD_CHECKPOINTS_GO_BACK_H_
#define EXPERIMENTS_RECORD_CHECKPOINTS_GO_BACK_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"

namespace starling {

// Leaves no checkpoint after `step`, which is -1 if the run starts anew. Call it before the run
// cuts its logs back.
//
// Partial checkpoints are removed. Those that were ever complete, damaged or not, move to a new
// folder RUN_DIR/earlier/N, and so does the summary of a run that was done at a later step. The
// folder also gets the frozen weights and a copy of the logs and the config, so `export` and
// --resume can read it. A note on stderr names it, and nothing ever removes it.
absl::Status GoBackTo(const std::string& run_directory, int64_t step);

// Returns whether GoBackTo would make such a folder.
bool WouldSetAside(const std::string& run_directory, int64_t step);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_CHECKPOINTS_GO_BACK_H_
