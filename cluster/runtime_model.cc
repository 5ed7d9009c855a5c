#include "cluster/runtime_model.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>
#include <vector>

#include "cluster/closed_forms.h"
#include "cluster/cluster.h"
#include "cluster/compute_times.h"
#include "cluster/exchange_costs.h"
#include "cluster/recursion.h"
#include "core/status.h"
#include "glog/logging.h"
#include "topology/analysis/analysis.h"
#include "topology/analysis/traffic.h"

namespace starling {
namespace {

constexpr double kBoundTolerance = 0.05;  // for Regime::kComputeBound

// The recursion visits every step of an interval, so longer ones are extrapolated from a short one.
constexpr double kLongestInterval = 1e6, kShortInterval = 1e4;

StepWork WorkOf(const ModelProfile& model, const ExchangePlan& plan, int workers) {
  const double compute = ComputeMs(model, workers);
  const double mb = ModelMb(model);
  StepWork work;
  const double backward = compute * (1 - model.forward_share());
  work.forward_ms = compute * model.forward_share() + backward * (1 - plan.completing_share);
  for (const BucketProfile& bucket : model.bucket()) {
    work.backward_ms.push_back(backward * plan.completing_share * bucket.backward_share());
    const double share = mb > 0 ? bucket.mb() / mb : 1.0 / model.bucket_size();
    work.update_ms.push_back(model.update_ms() * share);
    work.mb.push_back(bucket.mb() * plan.bytes_factor);
  }
  for (std::vector<double> turn : plan.turns) {
    if (turn.size() != work.mb.size()) break;  // The model has been given other buckets.
    for (int b = 0; b < model.bucket_size(); ++b) turn[b] *= model.bucket(b).mb();
    work.turns.push_back(std::move(turn));
  }
  return work;
}

double TurnsOf(const ExchangePlan& plan) {
  return static_cast<double>(std::max<size_t>(plan.turns.size(), 1));
}

std::vector<RoundCosts> CostsOf(const ClusterSpec& cluster, const ExchangePlan& plan,
                                const Topology* topology, int workers) {
  const ExchangeCosts costs(cluster, workers);
  if (plan.everyone || topology == nullptr) return {costs.OfEveryone(plan.groups_as_edges)};
  CHECK_EQ(topology->size(), workers);
  std::vector<RoundCosts> rounds;
  for (const MixingRound& round : PeriodOf(*topology)) {
    rounds.push_back(costs.OfRound(round, plan.groups_as_edges));
  }
  return rounds;
}

// Returns how long a worker's transfers take per step, as a mean over workers and rounds.
double CommunicationMs(const StepWork& work, const ExchangePlan& plan,
                       const std::vector<RoundCosts>& rounds, int workers) {
  if (plan.launch == ExchangePlan::Launch::kNever) return 0;
  double sum = 0;
  for (const RoundCosts& round : rounds) {
    for (size_t e = 0; e < round.cost.size(); ++e) {
      const int members = round.groups ? round.begin[e + 1] - round.begin[e] : 1;
      for (const double mb : work.mb) sum += members * round.cost[e].BusyMs(mb);
      sum += members * round.cost[e].distance_ms;
    }
  }
  return sum * plan.rounds / (static_cast<double>(rounds.size()) * workers * plan.exchange_every);
}

// Returns how many MB a worker sends per step, as a mean over workers and rounds.
double SentMb(const ModelProfile& model, const ExchangePlan& plan, const Topology* topology,
              int workers) {
  if (plan.launch == ExchangePlan::Launch::kNever) return 0;
  const double mb = ModelMb(model) * plan.bytes_factor * plan.rounds / plan.exchange_every;
  if (plan.everyone || topology == nullptr) {
    return (plan.groups_as_edges ? 1 : 2.0 / workers) * (workers - 1) * mb;
  }
  const std::vector<MixingRound> rounds = PeriodOf(*topology);
  double sum = 0;
  for (const MixingRound& round : rounds) {
    if (plan.groups_as_edges && !round.groups().empty()) {
      for (const std::vector<int>& group : round.groups()) {
        sum += mb * static_cast<double>(group.size() * (group.size() - 1));
      }
    } else {
      for (const double sent : TrafficOfRound(round, workers, mb).worker_bytes) sum += sent;
    }
  }
  return sum / static_cast<double>(rounds.size()) / workers;
}

// Returns how many steps make a mean over at least `steps` of them, so that every one of `rounds`
// rounds, and every turn, is used equally often.
int64_t WholeSteps(const ExchangePlan& plan, size_t rounds, int64_t steps) {
  const double period = static_cast<double>(rounds) * TurnsOf(plan) * plan.exchange_every;
  return std::llround(std::ceil(std::ceil(static_cast<double>(steps) / period) * period));
}

// Returns the times without noise, from a formula if there is one, and otherwise from the recursion
// over whole periods.
StepTimes NoiselessTimes(const StepWork& work, const ExchangePlan& plan,
                         const std::vector<RoundCosts>& rounds,
                         const std::vector<double>& persistent) {
  const bool alike =
      std::all_of(persistent.begin(), persistent.end(), [&](double factor) { return factor == 1; });
  if (alike) {
    if (const std::optional<double> ms = ClosedFormMs(work, plan, rounds)) {
      return {*ms, *ms, *ms, work.compute_ms() + work.total_update_ms()};
    }
  }
  const int64_t steps = WholeSteps(plan, rounds.size(), 100);
  Passes passes;
  passes.persistent = persistent;
  return RunRecursion(work, plan, rounds, passes, /*warmup=*/steps, steps);
}

// For each figure of `message` that `spreads` names, takes half the change of the mean between the
// figure one deviation down and one up. Returns the sum of the squares.
template <typename Message, typename Mean>
double SquaredSpread(const Message& message,
                     const google::protobuf::RepeatedPtrField<Spread>& spreads, const Mean& mean) {
  double sum = 0;
  for (const Spread& spread : spreads) {
    const auto* field = Message::descriptor()->FindFieldByName(spread.field());
    CHECK(field != nullptr) << spread.field();
    const auto& reflection = *message.GetReflection();
    if (!reflection.HasField(message, field)) continue;
    const double value = reflection.GetDouble(message, field);
    const auto with = [&](double factor) {
      Message changed = message;
      reflection.SetDouble(&changed, field, value * factor);
      return mean(changed);
    };
    // A figure stays positive, however uncertain it is.
    const double change = with(1 + spread.relative()) - with(std::max(1 - spread.relative(), 0.01));
    sum += change * change / 4;
  }
  return sum;
}

}  // namespace

const char* RegimeName(Regime regime) {
  switch (regime) {
    case Regime::kComputeBound:
      return "compute-bound";
    case Regime::kCommunicationBound:
      return "communication-bound";
    case Regime::kStragglerBound:
      return "straggler-bound";
  }
  LOG(FATAL) << "no regime " << static_cast<int>(regime);
}

absl::StatusOr<RuntimeModel> RuntimeModel::Create(const ClusterSpec& cluster,
                                                  const ModelProfile& model, int workers,
                                                  const PredictionOptions& options) {
  RETURN_IF_ERROR(CheckWorkersFit(cluster, workers));
  CHECK_GT(workers, 0);
  RuntimeModel result;
  result.cluster_ = cluster;
  result.model_ = model;
  result.workers_ = workers;
  result.options_ = options;
  result.passes_ = std::make_shared<Passes>(DrawPasses(
      ComputeTimes(cluster, workers, options.seed), workers, options.warmup_steps + options.steps));
  return result;
}

StepPrediction RuntimeModel::PredictWith(const ClusterSpec& cluster, const ModelProfile& model,
                                         const ExchangePlan& plan, const Topology* topology) const {
  if (plan.exchange_every * TurnsOf(plan) > kLongestInterval) {
    ExchangePlan shorter = plan;
    shorter.exchange_every = std::ceil(kShortInterval / TurnsOf(plan));
    const double first_ms = PredictWith(cluster, model, shorter, topology).mean_ms;
    shorter.exchange_every *= 2;
    StepPrediction step = PredictWith(cluster, model, shorter, topology);
    // What an exchange costs is spread over its interval: mean = a + b / interval.
    const double share = shorter.exchange_every / plan.exchange_every;
    step.mean_ms -= std::max(first_ms - step.mean_ms, 0.0) * (1 - share);
    step.low_ms = step.high_ms = step.mean_ms;
    step.exposed_ms = step.mean_ms - step.compute_ms;
    step.communication_ms *= share;
    step.sent_mb *= share;
    if (step.exposed_ms <= kBoundTolerance * step.compute_ms) step.regime = Regime::kComputeBound;
    return step;
  }
  const StepWork work = WorkOf(model, plan, workers_);
  const std::vector<RoundCosts> rounds = CostsOf(cluster, plan, topology, workers_);
  const StepTimes times =
      passes_->steps == 0
          ? NoiselessTimes(work, plan, rounds, passes_->persistent)
          : RunRecursion(work, plan, rounds, *passes_, WholeSteps(plan, 1, options_.warmup_steps),
                         WholeSteps(plan, 1, options_.steps));
  StepPrediction step;
  step.mean_ms = step.low_ms = step.high_ms = times.mean_ms;
  step.p50_ms = times.p50_ms;
  step.p99_ms = times.p99_ms;
  step.compute_ms = times.compute_ms;
  step.communication_ms = CommunicationMs(work, plan, rounds, workers_);
  step.sent_mb = SentMb(model, plan, topology, workers_);
  step.exposed_ms = times.mean_ms - times.compute_ms;
  // The waiting that remains if all workers are alike is due to communication.
  const double alike =
      NoiselessTimes(work, plan, rounds, std::vector<double>(workers_, 1.0)).mean_ms;
  const double communication = alike - (work.compute_ms() + work.total_update_ms());
  if (step.exposed_ms > kBoundTolerance * times.compute_ms) {
    step.regime = communication >= step.exposed_ms - communication ? Regime::kCommunicationBound
                                                                   : Regime::kStragglerBound;
  }
  return step;
}

StepPrediction RuntimeModel::Predict(const ExchangePlan& plan, const Topology* topology) const {
  StepPrediction step = PredictWith(cluster_, model_, plan, topology);
  const double squares =
      SquaredSpread(cluster_, cluster_.spread(),
                    [&](const ClusterSpec& changed) {
                      return PredictWith(changed, model_, plan, topology).mean_ms;
                    }) +
      SquaredSpread(model_, model_.spread(), [&](const ModelProfile& changed) {
        return PredictWith(cluster_, changed, plan, topology).mean_ms;
      });
  step.low_ms = step.mean_ms - std::sqrt(squares);
  step.high_ms = step.mean_ms + std::sqrt(squares);
  return step;
}

}  // namespace starling
