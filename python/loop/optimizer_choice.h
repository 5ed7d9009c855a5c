// Decides which of Starling's optimizers trains a script that has no torch optimizer. The script
// must have chosen it, and its rate: a recipe gives it only the method.
#ifndef PYTHON_LOOP_OPTIMIZER_CHOICE_H_
#define PYTHON_LOOP_OPTIMIZER_CHOICE_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// Removes what only the demonstration of the recipe needs. An optimizer stays if it is part of the
// method, as AccumAdam is, but its learning rate never does.
absl::Status DropDemonstrationOptimizer(absl::string_view recipe, Experiment* config);

// Replaces an Adam whose weight decay is an L2 penalty by its twin with AdamW's decay. All settings
// keep their values, and no other optimizer changes.
absl::Status DecoupleWeightDecay(Experiment* config);

// Returns INVALID_ARGUMENT with the line to write, unless the unresolved `config` has an optimizer
// and a learning rate. The rate is not needed if `groups_have_rates`.
absl::Status CheckOptimizerIsChosen(const Experiment& config, bool groups_have_rates);

}  // namespace starling

#endif  // PYTHON_LOOP_OPTIMIZER_CHOICE_H_
