// Finds the weights that a run has left, for verbs that do not go on with the run itself.
#ifndef EXPERIMENTS_RECORD_CHECKPOINTS_FIND_WEIGHTS_H_
#define EXPERIMENTS_RECORD_CHECKPOINTS_FIND_WEIGHTS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "experiments/record/checkpoints/stored_model.h"

namespace starling {

// Returns the path of a .safetensors file with weights. `path` is that file, or a checkpoint, whose
// file holds the average of all workers' models, or a run, of which the newest whole checkpoint
// counts, or a folder with one published model, as Hugging Face's have it. A model may have several
// parts (core/files/safetensors_parts.h), of which the first is returned. NOT_FOUND or DATA_LOSS
// say what is there instead.
absl::StatusOr<std::string> FindWeights(const std::string& path);

// Returns ReadModel of a run's newest checkpoint that is not damaged. `notes` says which ones were
// passed over.
absl::StatusOr<StoredModel> ReadRunModel(const std::string& run_directory, int worker,
                                         std::vector<std::string>* notes);

// Returns the NOT_FOUND error for a directory of a run that has no checkpoint, with which the user
// wanted to do something, such as "export". If it holds the runs of several arms, the error names
// these, because the user has to choose one.
absl::Status NoCheckpointIn(const std::string& run_directory, absl::string_view purpose);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_CHECKPOINTS_FIND_WEIGHTS_H_
