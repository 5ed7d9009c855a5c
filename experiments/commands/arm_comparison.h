// What `starling train` shows when it has trained the arms of a config: tables of their results,
// and with `simulated_time` a figure of their losses over that time.
#ifndef EXPERIMENTS_COMMANDS_ARM_COMPARISON_H_
#define EXPERIMENTS_COMMANDS_ARM_COMPARISON_H_

#include <string>

#include "experiments/launch/jobs.h"
#include "experiments/record/run_directory.h"

namespace starling {

// Returns the comparison of the arms that have been trained below `root`, now or before, and writes
// its figure there. The text says what cannot be computed or written.
std::string CompareArms(const Jobs& arms, const RunDirectory& root);

// Returns lines with the simulated seconds of the only run, or "" if its config asks for none.
std::string SimulatedTimeText(const Job& job, const std::string& directory);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_ARM_COMPARISON_H_
