// Finds out what each mixing sends of each bucket, where that is not the same share of all: with
// fragments, which take turns, and with local_parameters.
//
// How an algorithm cuts its fragments is its own affair. So it makes one mixing per fragment on
// buffers without values, and its messages are counted.
#ifndef EXPERIMENTS_PREDICTION_TURNS_H_
#define EXPERIMENTS_PREDICTION_TURNS_H_

#include "cluster/exchange_plan.h"
#include "comm/compressor.h"
#include "core/config/plugin_ref.pb.h"
#include "core/layout.h"
#include "experiments/plan/experiment.pb.h"
#include "optim/algorithm.h"

namespace starling {

// Returns whether an algorithm has fragments that FindTurns cannot tell apart.
bool HidesItsFragments(const AlgorithmFacts& facts);

// Sets `turns` and `bytes_factor` of the plan of `algorithm`, if it has fragments or `config` has
// local_parameters. `compressor` may be null.
void FindTurns(const PluginRef& algorithm, const Experiment& config, const Compressor* compressor,
               const Layout& layout, ExchangePlan* plan);

}  // namespace starling

#endif  // EXPERIMENTS_PREDICTION_TURNS_H_
