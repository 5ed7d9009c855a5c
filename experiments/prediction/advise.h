// Which topology reaches a target first: the predicted time of a step times the steps it takes.
//
// Steps come from a simple consensus model. If differences between workers have died out after m
// steps (the mixing time), a decentralized run needs
//
//   steps = (steps of All-Reduce) * (1 + c m),   c = 0.5 %, between 0 and 2 %,
//
// with m = 0 for All-Reduce, whose workers never differ, m = tau for rounds whose product over tau
// steps is exactly the mean, and otherwise m = tau / (1 - rho^2) for a period of tau rounds that
// shrinks disagreement by the factor rho: the tau / p of the convergence bounds (Koloskova et al.,
// ICML 2020), which mixing enters in terms that vanish faster than the leading one. A topology that
// never repeats counts as a period of one round, which shrinks disagreement as its first rounds do
// in the mean. If workers mix R rounds in every H-th step, m is H / R times as many steps, and at
// least H. c is a guess that suits what was published (Wang et al., ICLR 2025, tables 2 and 3):
// over m = 4 to 6, final quality differs by less than its noise. How many more steps a compressor
// costs is not known.
#ifndef EXPERIMENTS_PREDICTION_ADVISE_H_
#define EXPERIMENTS_PREDICTION_ADVISE_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/prediction/predict.h"

namespace starling {

// An estimated value, and the range that it should lie in.
struct Estimate {
  double value = 0;
  double low = 0;
  double high = 0;
};

struct Advice {
  std::string topology;  // "none" if the algorithm is All-Reduce
  std::string algorithm;
  StepPrediction step;
  double mixing_steps = 0;  // the m above
  // By which factor the workers' disagreement changes per mixing (optim/disagreement.h) with the
  // config's algorithm. If that takes no topology, with gossip. Absent if it was not measured.
  std::optional<double> disagreement_growth;
  bool drives_apart = false;  // whether the workers then never come together
  double card_mb = 0;  // what a machine's card sends per step, as a mean over machines and rounds
  Estimate steps;
  Estimate hours;                    // covers what is unsure about steps and about step times
  std::vector<std::string> reasons;  // sentences for and against it, most important first
};

// Judges All-Reduce, and gossip over every topology that this number of workers allows. The fastest
// comes first, and last come topologies over which the config's algorithm drives the workers apart.
// `all_reduce_steps` > 0 is how many steps All-Reduce takes to the target.
// FAILED_PRECONDITION if the cluster has too few machines for the workers.
absl::StatusOr<std::vector<Advice>> Advise(const PredictionInput& input, double all_reduce_steps);

// Returns the advice for people, in lines of at most 80 columns.
std::string AdviceText(const PredictionInput& input, double all_reduce_steps,
                       const std::vector<Advice>& advice);

// Returns the advice for programs:
// [{"topology":..,"algorithm":..,"step_ms":..,"mixing_steps":..,"disagreement_growth":..,
//   "card_mb":..,"steps":..,"steps_low":..,"steps_high":..,"hours":..,"hours_low":..,"hours_high":..,"reasons":[..]}]
std::string AdviceJson(const std::vector<Advice>& advice);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_ADVISE_H_
