// Replays a run whose members changed. It first applies the scripted departures (faults.leave), and
// then the recorded membership changes (faults.change).
#ifndef EXPERIMENTS_TRAINING_HISTORY_REPLAY_TRAINER_H_
#define EXPERIMENTS_TRAINING_HISTORY_REPLAY_TRAINER_H_

#include "absl/status/statusor.h"
#include "experiments/training/trainer.h"

namespace starling {

// Takes the place of Trainer::Run. `world` connects all workers, which share `monitor`. `writers`
// are the workers that wrote the checkpoint which `start` names.
absl::StatusOr<TrainedState> TrainByHistory(const Plan* plan, Communicator* world, Monitor* monitor,
                                            const RunStart& start, const std::vector<int>& writers,
                                            CommitStep commit);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_HISTORY_REPLAY_TRAINER_H_
