// Reads the model that a run has stored as one set of tensors, wherever its checkpoint has them.
#ifndef EXPERIMENTS_RECORD_CHECKPOINTS_STORED_MODEL_H_
#define EXPERIMENTS_RECORD_CHECKPOINTS_STORED_MODEL_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "core/files/safetensors.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {

inline constexpr int kAverageOfWorkers = -1;

struct StoredModel {
  // What PyTorch's state_dict() has: parameters, statistics and frozen weights, under all of their
  // names. The values live as long as this object.
  TensorMap tensors;

  std::set<std::string> frozen;  // names; formats 1 and 2 do not tell them from statistics
  std::map<std::string, std::string> exported_types;  // ModelTraits::exported_types, by all names
  Metadata metadata;                                  // for a file of these tensors
  CheckpointManifest manifest;
  int stages = 1;  // of the average

  std::vector<std::unique_ptr<SafetensorsFile>> files;
  std::vector<Arena> computed;
};

// Returns the average of all workers' models in a checkpoint, or the model of one `worker`, which
// is only its stage in a pipeline. An average that the checkpoint lacks is formed from the workers'
// files. DATA_LOSS names a file that is missing or damaged.
absl::StatusOr<StoredModel> ReadModel(const CheckpointDirectory& directory,
                                      const CheckpointManifest& manifest, int worker);

// Returns the path of the first file of a checkpoint's average, after checking all of them and the
// frozen weights. An average that the checkpoint lacks is first written into it.
absl::StatusOr<std::string> ProvideAverageFile(const CheckpointDirectory& directory,
                                               const CheckpointManifest& manifest);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_CHECKPOINTS_STORED_MODEL_H_
