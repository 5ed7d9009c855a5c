#include "experiments/plan/evaluation_traffic.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_format.h"
#include "experiments/plan/pipeline/stages.h"
#include "optim/quantized_average.h"

namespace starling {
namespace {

// Returns how many vectors a member sends in an all-reduce.
double AllReduceFactor(double members) { return 2 * (members - 1) / members; }

// Returns the bytes of what a worker sends to one other in a mixing.
double MessageBytes(const MixingPlan& plan, const Layout& layout) {
  const AlgorithmFacts::Exchange& exchange = plan.facts.exchange;
  const DType type = plan.precision.value_or(plan.dtype);
  int64_t bytes = 0;
  for (const TensorInfo& tensor : layout.tensors) {
    bytes += exchange.bytes               ? exchange.bytes(tensor, type, plan.steps - 1)
             : plan.compressor != nullptr ? plan.compressor->Bytes(tensor, plan.dtype)
                                          : tensor.count * SizeOf(type);
  }
  return static_cast<double>(bytes) * (exchange.bytes ? 1 : exchange.vectors);
}

// Returns how many such messages a worker sends in a mixing, on average.
double Messages(const MixingPlan& plan, int workers) {
  const bool all_gathers =
      AllGathersMessages(plan.facts, plan.compressor.get(), plan.config.mixing().memory()) ||
      plan.facts.exchange.groups_as_edges;
  const auto in_group = [&](double members) {
    return all_gathers ? members - 1 : AllReduceFactor(members);
  };
  if (plan.topology == nullptr) return in_group(workers);
  const int64_t rounds = std::clamp<int64_t>(plan.topology->facts().period, 1, 8);
  double messages = 0;
  for (int64_t number = 0; number < rounds; ++number) {
    const MixingRound round = plan.topology->Round(number);
    for (int worker = 0; worker < workers; ++worker) {
      if (!round.groups().empty()) {
        messages += in_group(static_cast<double>(round.group(worker).size()));
        continue;
      }
      for (const Edge& edge : round.out(worker)) messages += edge.to != worker ? 1 : 0;
    }
  }
  return messages * plan.config.mixing().rounds() / static_cast<double>(rounds * workers);
}

// Returns whether the method leaves all workers with the same model after `steps` steps.
bool AreEqualAfter(const MixingPlan& plan, int64_t steps) {
  const AlgorithmFacts& facts = plan.facts;
  if (plan.config.train().exact_consensus()) return false;
  if (facts.equals_mean_gradient) return true;
  // Among methods with shared state, own_pace tells that no result is delayed.
  const bool is_delayed =
      facts.exchange.steps_later > 0 || (facts.state_is_shared && !facts.own_pace &&
                                         !facts.own_local_rule && facts.all_reduce_steps == 0);
  return plan.topology == nullptr && facts.exchange.vectors >= 1 && !is_delayed &&
         plan.mixing_steps.MixingIn(steps - 1).has_value();
}

}  // namespace

std::string NoteOnEvaluationTraffic(const MixingPlan& plan, const Layout& layout,
                                    int64_t eval_every_steps) {
  const int workers = ReplicasOf(plan.config);
  const AlgorithmFacts& facts = plan.facts;
  if (workers == 1 || plan.config.train().has_sync_seconds() || facts.exchange.at_least ||
      facts.solves_layers || facts.deals_units || facts.exchange.starts == Moment::kNever) {
    return "";
  }
  // The first validations stand for all of a very long run.
  const int64_t validations = eval_every_steps > 0 ? (plan.steps - 1) / eval_every_steps : 0;
  const int64_t looked_at = std::min<int64_t>(validations, 10000);
  double unequal = 0;
  for (int64_t k = 1; k <= looked_at; ++k)
    unequal += AreEqualAfter(plan, k * eval_every_steps) ? 0 : 1;
  if (looked_at > 0) unequal *= static_cast<double>(validations) / static_cast<double>(looked_at);
  if (!AreEqualAfter(plan, plan.steps)) ++unequal;
  const double evaluating =
      unequal * AllReduceFactor(workers) * static_cast<double>(layout.size * SizeOf(plan.dtype));
  const double interval = facts.equals_mean_gradient ? 1 : plan.mixing_steps.mean_interval();
  const double training = std::floor(static_cast<double>(plan.steps) / interval) *
                          Messages(plan, workers) * MessageBytes(plan, layout);
  if (evaluating <= std::max(training, 1e5)) return "";
  return absl::StrFormat(
      "evaluation sends about %.3g MB per worker, more than the %.3g MB of training: %.0f %s the "
      "whole model. %s",
      evaluating / 1e6, training / 1e6, unequal,
      unequal < 1.5 ? "evaluation all-reduces" : "evaluations all-reduce",
      plan.config.train().exact_consensus()
          ? "Without train.exact_consensus, workers that are equal send none"
      : plan.topology == nullptr && facts.exchange.vectors >= 1
          ? "Workers send none where they are equal, as at a multiple of mixing.every_steps"
          : "train.eval_every_steps sets how many validations there are");
}

}  // namespace starling
