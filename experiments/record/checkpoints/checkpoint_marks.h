// Tells checkpoints apart that different histories of a run have made after the same step.
#ifndef EXPERIMENTS_RECORD_CHECKPOINTS_CHECKPOINT_MARKS_H_
#define EXPERIMENTS_RECORD_CHECKPOINTS_CHECKPOINT_MARKS_H_

#include <cstdint>
#include <vector>

#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {

struct CheckpointMark {
  int64_t step = 0;

  // A checksum of the workers' files, which stays if an average is added later. It is 0 if the
  // manifest is damaged.
  uint64_t state = 0;
};

CheckpointMark MarkOf(const CheckpointManifest& manifest);

// Returns the marks of all complete checkpoints, the newest first.
std::vector<CheckpointMark> MarksIn(const CheckpointDirectory& directory);

// A damaged manifest fits any other of its step.
bool HasMark(const std::vector<CheckpointMark>& marks, const CheckpointMark& mark);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_CHECKPOINTS_CHECKPOINT_MARKS_H_
