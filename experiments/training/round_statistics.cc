#include "experiments/training/round_statistics.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/time/time.h"
#include "comm/streams.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "experiments/training/measure/mean_statistics.h"
#include "experiments/training/measure/on_host.h"
#include "optim/exact_average.h"
#include "optim/param_groups.h"
#include "optim/round_conditions.h"

namespace starling {

// It neither compresses nor rounds, which could make a variance negative or infinite.
Worker RoundStatistics::PlainWorker() const {
  Worker worker;
  worker.comm = replicas_->comm();
  worker.id = worker.comm->rank();
  worker.count = worker.comm->size();
  worker.seed = plan_->config.seed();
  worker.place = Place::kHost;
  worker.mixing.deadline = absl::Seconds(plan_->config.mixing().timeout_seconds());
  return worker;
}

bool RoundStatistics::IsShared(absl::string_view name) const {
  return !absl::StartsWith(name, Model::kUnexported) &&
         !MatchesAny(plan_->personalization.local, std::string(name));
}

absl::Status RoundStatistics::Start(std::vector<double> weights) {
  const bool samples = plan_->conditions.sampled_workers > 0;
  if (weights.empty() && !samples) return absl::OkStatus();
  EachArray look([&](absl::string_view name, Buffer state) {
    if (!IsStatistic(name, state) || !IsShared(name)) return absl::OkStatus();
    has_shared_ = true;
    if (state.type == DType::kF64) type_ = DType::kF64;
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(model_->VisitState(&look));
  if (!has_shared_) return absl::OkStatus();
  weights_ = std::move(weights);
  const AlgorithmFacts& facts = plan_->facts;
  if (weights_.empty() && !facts.needs_topology && facts.exchange.starts != Moment::kNever) {
    weights_.assign(replicas_->comm()->size(), 1);
  }
  for (size_t rank = 0; rank < weights_.size(); ++rank) {
    if (plan_->conditions.IsAttacker(static_cast<int>(rank))) weights_[rank] = 0;
  }
  return absl::OkStatus();
}

absl::Status RoundStatistics::Average(const StepInfo& info) {
  // Constants such as masks and rotary tables must be neither sent nor rounded.
  std::vector<uint64_t> digests;
  std::vector<int64_t> counts;
  EachArray digest([&](absl::string_view name, Buffer state) -> absl::Status {
    if (!IsStatistic(name, state)) return absl::OkStatus();
    counts.push_back(state.count);
    digests.push_back(0);
    if (!IsShared(name)) return absl::OkStatus();
    ASSIGN_OR_RETURN(digests.back(), DigestOnHost(state));
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(model_->VisitState(&digest));
  ASSIGN_OR_RETURN(const std::vector<bool> equal, replicas_->AllEqual(digests));
  Layout layout;
  for (size_t i = 0; i < counts.size(); ++i) layout.size += equal[i] ? 0 : counts[i];
  if (layout.size == 0) return absl::OkStatus();
  layout.buckets = {{0, layout.size}};

  const Arena packed(layout.size, type_);
  int64_t next = 0;
  const auto part = [&](Buffer state) {
    return packed.buffer().Slice(std::exchange(next, next + state.count), state.count);
  };
  RETURN_IF_ERROR(ForEachStatistic(model_, equal, BrieflyOnHost::Access::kRead,
                                   [&](Buffer state) { ops::Convert(state, part(state)); }));

  Worker worker = PlainWorker();
  RoundConditions conditions({plan_->conditions.sampled_workers, plan_->conditions.message_loss},
                             worker);
  conditions.SetMembers(replicas_->members());
  conditions.set_mixing(info.mixing);
  worker.conditions = &conditions;
  worker.layout = &layout;
  Membership members;
  members.alive.resize(worker.count);
  for (const int rank : replicas_->members()) members.alive[rank] = true;
  ASSIGN_OR_RETURN(const auto average, ExactAverage::Create(worker, type_, kStatisticsStream));
  average->SetMembers(members);
  average->SetWeights(weights_);
  RETURN_IF_ERROR(average->Begin(info.round, 0, packed.buffer()));
  RETURN_IF_ERROR(average->End(0));
  if (!average->counted_any(0)) return absl::OkStatus();
  next = 0;
  return ForEachStatistic(model_, equal, BrieflyOnHost::Access::kWrite,
                          [&](Buffer state) { ops::Convert(part(state), state); });
}

std::vector<int> RoundStatistics::Fresh(int64_t steps_done) const {
  std::vector<int> fresh;
  if (!has_shared_ || averages()) return fresh;
  RoundConditions conditions({plan_->conditions.sampled_workers}, PlainWorker());
  // A round may have sampled only attackers, or workers that have left since.
  for (int64_t step = steps_done - 1; step >= 0 && fresh.empty(); --step) {
    conditions.SetMembers(EraOf(plan_->eras, step).membership.living());
    for (const int rank : conditions.Sampled(plan_->mixing_steps.MixingsBefore(step))) {
      const bool is_there = absl::c_binary_search(replicas_->members(), rank);
      if (is_there && !plan_->conditions.IsAttacker(rank)) fresh.push_back(rank);
    }
  }
  return fresh;
}

}  // namespace starling
