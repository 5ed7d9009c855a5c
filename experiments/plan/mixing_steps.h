// In which steps of a run workers mix.
//
// With mixing.every_steps = H they do so at the end of every H-th step, after H steps of every
// worker on its own. With mixing.qsr_alpha = a they mix ever more rarely while the learning rate
// falls. After each mixing H is chosen anew, from the learning rate of the next step,
//
//   H = max(every_steps, floor((a / lr)^2))
//
// This is the quadratic synchronization rule (Gu, Lyu, Arora, Huang, "A quadratic synchronization
// rule for distributed deep learning", ICLR 2024). Before the first mixing, and while the learning
// rate still rises from its start, H is every_steps. The authors' code also averages after the last
// step of a run. Here the average is what is evaluated anyway, and a run that goes on for longer
// must not depend on where it stopped.
#ifndef EXPERIMENTS_PLAN_MIXING_STEPS_H_
#define EXPERIMENTS_PLAN_MIXING_STEPS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "experiments/plan/experiment.pb.h"
#include "optim/schedule.h"

namespace starling {

// Returns the first step in which the learning rate does not rise any more.
int64_t WarmupSteps(const Schedule& schedule, int64_t steps);

class MixingSteps {
 public:
  MixingSteps() = default;  // every step

  // For a run of `steps` steps whose optimizer has the learning rate `lr`. All steps before
  // `start` mix (AlgorithmFacts::all_reduce_steps), and the first interval begins there.
  MixingSteps(const Mixing& mixing, const Schedule& schedule, double lr, int64_t steps,
              int64_t start = 0);

  // Returns the number of mixings before `step` if workers mix in it, and nothing otherwise.
  std::optional<int64_t> MixingIn(int64_t step) const;

  // Returns that number for any step.
  int64_t MixingsBefore(int64_t step) const;

  // Returns the mean number of steps from one mixing to the next.
  double mean_interval() const;

 private:
  int64_t every_ = 1;
  int64_t phase_ = 0;  // the step of each interval that mixes
  int64_t steps_ = 0;
  int64_t start_ = 0;
  std::vector<int64_t> chosen_;  // the steps from start_ on that mix, if the rate chooses them
};

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIXING_STEPS_H_
