// Predicts how long a step takes with each algorithm over each topology, from what these say of
// themselves.
#ifndef EXPERIMENTS_PREDICTION_PREDICT_H_
#define EXPERIMENTS_PREDICTION_PREDICT_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/cluster.h"
#include "cluster/exchange_plan.h"
#include "cluster/runtime_model.h"
#include "comm/compressor.h"
#include "core/layout.h"
#include "experiments/plan/experiment.pb.h"
#include "optim/algorithm.h"
#include "topology/topology.h"

namespace starling {

// What a prediction is about. Of `config` only the algorithm, the topology, the mixing, train,
// local_parameters and the seed are used. The first two must exist, and all others must have their
// defaults filled in.
struct PredictionInput {
  ClusterSpec cluster;  // complete; workers_per_node is the experiment's
  ModelProfile model;   // complete
  int workers = 8;
  Experiment config;
  std::vector<std::string> notes;  // lines about what was assumed or left aside

  // The tensors that are exchanged, from which sizes of messages follow. If there are none, those
  // of LayoutOf(model) stand for them.
  Layout layout;

  std::shared_ptr<const Compressor> compressor;  // mixing.compressor, or null without one

  // With mixing.qsr_alpha: the mean number of steps from one mixing to the next. Absent, it is
  // mixing.every_steps.
  std::optional<double> mixing_interval;

  // What a plan says about a pipeline. Without layouts of its stages, `model` is cut into them.
  std::vector<Layout> stages;
  int64_t examples = 0;    // of a replica's batch
  int64_t steps = 0;       // of the run
  bool time_only = false;  // whether nothing is computed, and so nothing is clipped
};

// Returns a line for each setting of the config that changes step times but no prediction.
std::vector<std::string> WhatPredictionsLeaveOut(const Experiment& config);

// Returns what the messages for the whole model have of the bytes of its parameters.
double MessageShare(const PredictionInput& input);

// Returns when an algorithm with these facts exchanges how much, if it mixes as configured.
ExchangePlan ExchangePlanOf(const AlgorithmFacts& facts, const PredictionInput& input);

// Returns the plan of what all are compared with: the sum of whole gradients, which is not
// compressed even if the config has a compressor.
ExchangePlan AllReducePlanOf(const PredictionInput& input);

// An algorithm over a topology that it may mix over.
struct Candidate {
  std::string algorithm;  // "gossip", or "gossip(ATC)" for a variant that is not the configured one
  std::string topology;   // "none" if the algorithm takes none
  ExchangePlan plan;
  std::shared_ptr<const Topology> made;  // null if the algorithm takes none
};

struct Candidates {
  std::vector<Candidate> legal;
  std::vector<std::string> left_out;  // lines that say what does not fit together, and why
};

// INVALID_ARGUMENT if a table of all candidates would take minutes for so many workers.
absl::Status CheckPredictedWorkers(double workers);

// Returns every registered algorithm, in each of its variants (AlgorithmFacts::variants), over
// every registered topology. The algorithm and the topology that the config names are taken as it
// configures them, all others with their defaults, and only if they are not too dense to play.
Candidates AllCandidates(const PredictionInput& input);

// Returns one algorithm, in the variant that is configured, over every registered topology.
Candidates CandidatesOf(const PredictionInput& input, const std::string& algorithm);

struct PredictedRow {
  std::string topology, algorithm;
  StepPrediction step;
  double speedup = 1;  // All-Reduce's step time over this one
};

struct PredictionTable {
  StepPrediction all_reduce;       // by AllReducePlanOf
  std::vector<PredictedRow> rows;  // the fastest first

  // No algorithm is faster than the slowest worker computes. All-Reduce's time over this bound is
  // the most that decentralization can gain.
  double bound_ms = 0;
  double most_speedup = 1;
};

// Predicts the step time of each candidate. FAILED_PRECONDITION if the cluster has too few machines
// for the workers.
absl::StatusOr<PredictionTable> PredictAll(const PredictionInput& input,
                                           const std::vector<Candidate>& candidates,
                                           const PredictionOptions& options);

// Returns options with as many simulated steps as a table for so many workers can afford, if it is
// to take seconds.
PredictionOptions OptionsFor(int workers, uint64_t seed);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_PREDICT_H_
