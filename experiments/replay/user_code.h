// A run from somebody else is a program. This finds out what a replay of it would execute.
#ifndef EXPERIMENTS_REPLAY_USER_CODE_H_
#define EXPERIMENTS_REPLAY_USER_CODE_H_

#include <string>

#include "experiments/launch/options.h"
#include "experiments/replay/recorded_run.h"

namespace starling {

// Returns lines that name the Python and the TorchScript that a replay of `run` with `options` may
// execute, or "" if there is none. It makes no plug-in, so it executes nothing itself.
std::string UserCodeNotes(const RecordedRun& run, const ConfigOptions& options);

}  // namespace starling

#endif  // EXPERIMENTS_REPLAY_USER_CODE_H_
