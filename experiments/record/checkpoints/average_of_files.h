// Forms the average model of a checkpoint from the workers' files, which costs no traffic.
//
// A worker's term is its "parameters/NAME" with weight 1, and its "model/NAME". Where that is not
// so (Algorithm::Estimate), its file has both once more below kEstimate, and the weight in its
// metadata.
#ifndef EXPERIMENTS_RECORD_CHECKPOINTS_AVERAGE_OF_FILES_H_
#define EXPERIMENTS_RECORD_CHECKPOINTS_AVERAGE_OF_FILES_H_

#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "core/files/safetensors.h"

namespace starling {

inline constexpr char kEstimate[] = "estimate/";
inline constexpr char kEstimateWeight[] = "estimate_weight";

// In the metadata of an average: the patterns of the local parameters, which it lacks.
inline constexpr char kLocalParameters[] = "local_parameters";

using WorkerFiles = std::vector<std::unique_ptr<SafetensorsFile>>;

// Returns the tensors that `file` adds to the average, under the model's names.
TensorMap TermsIn(const SafetensorsFile& file);

// Writes each tensor of `average`, on the host, from the files that have it: the weighted mean of a
// parameter, the mean of other floating-point state, and the first file's value of a counter. Sums
// are doubles, in the order of `files`. Only a few megabytes of the files are in memory at a time.
// DATA_LOSS if no file has a tensor, or one has it in another shape or type.
absl::Status AverageOfFiles(const WorkerFiles& files, const TensorMap& average);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_CHECKPOINTS_AVERAGE_OF_FILES_H_
