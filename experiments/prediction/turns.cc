#include "experiments/prediction/turns.h"

#include <cmath>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "comm/communicator.h"
#include "core/clock.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/mixing_plan.h"
#include "optim/optimizer.h"
#include "optim/param_groups.h"
#include "optim/personalized.h"

namespace starling {
namespace {

using Turns = std::vector<std::vector<double>>;

bool HasFragments(const AlgorithmFacts& facts) {
  return facts.exchange.vectors > 0 && facts.exchange.vectors < 1;
}

// The first of two workers. It counts what it is asked to send, and has every answer at once.
class CountingCommunicator final : public Communicator {
 public:
  CountingCommunicator() : Communicator(0, 2, 1, &WallClock(), Place::kVirtual) {}

  double TakeBytes() { return static_cast<double>(std::exchange(bytes_, 0)); }

  void Abort(const absl::Status&) override {}
  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int>, MessageKey,
                                                     Buffer values,
                                                     const ExchangeOptions&) override {
    bytes_ += values.bytes();
    return std::make_unique<Answered>();
  }

 private:
  struct Answered final : Work {
    bool Done() override { return true; }
    absl::Status Wait() override { return absl::OkStatus(); }
    absl::Span<const Arrival> arrivals() const override { return {}; }
    std::string Missing() const override { return ""; }
  };

  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive>,
                                                      const ExchangeOptions& options) override {
    for (const Send& send : sends) bytes_ += send.data.bytes();
    if (options.completed) options.completed();
    return std::make_unique<Answered>();
  }

  int64_t bytes_ = 0;
};

struct InertOptimizer final : Optimizer {
  double lr() const override { return 1; }
  absl::Status Start(const Layout&, DType, Place) override { return absl::OkStatus(); }
  void BeginStep() override {}
  absl::Status Update(const UpdateArgs&) override { return absl::OkStatus(); }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }
};

// Messages at the beginning and at the end of a step count for its first and its last bucket.
absl::StatusOr<Turns> CountFragments(const PluginRef& ref, const Experiment& config,
                                     const Compressor* compressor, const Layout& layout) {
  CountingCommunicator comm;
  InertOptimizer optimizer;
  ASSIGN_OR_RETURN(auto algorithm, Registry<Algorithm>::Global().Create(ref, {}));
  const AlgorithmFacts facts = algorithm->facts();
  if (!HasFragments(facts) || HidesItsFragments(facts)) return Turns();
  if (const auto& local = config.local_parameters(); !local.empty()) {
    algorithm = Personalize(std::move(algorithm), {local.begin(), local.end()}, &optimizer);
  }
  Worker worker;
  worker.count = comm.size();
  worker.comm = &comm;
  worker.optimizer = &optimizer;
  worker.layout = &layout;
  worker.mixing = MixingOptionsOf(config.mixing(), compressor);
  worker.dry_run = true;
  const std::vector<int64_t> examples(comm.size(), 1);
  worker.examples = examples;
  if (config.pipeline().keep_tied()) {
    worker.sum_over_shards = [](double*, double*) { return absl::OkStatus(); };
  }
  const DType type = config.train().dtype() == Train::F64 ? DType::kF64 : DType::kF32;
  ASSIGN_OR_RETURN(const Buffer x, comm.Allocate(layout.size, type));
  ASSIGN_OR_RETURN(const Buffer g, comm.Allocate(layout.size, type));
  RETURN_IF_ERROR(algorithm->Start(worker, x, g));

  Turns turns(std::lround(1 / facts.exchange.vectors));
  StepInfo info;
  for (std::vector<double>& turn : turns) {
    info.round = info.mixing;
    info.step = (info.mixing + 1) * worker.mixing.every_steps - 1;
    RETURN_IF_ERROR(algorithm->OnStepBegin(info));
    for (size_t b = 0; b < layout.buckets.size(); ++b) {
      RETURN_IF_ERROR(algorithm->OnBucketReady(info, static_cast<int>(b)));
      if (b + 1 == layout.buckets.size()) RETURN_IF_ERROR(algorithm->OnStepEnd(info));
      turn.push_back(comm.TakeBytes() /
                     static_cast<double>(layout.buckets[b].count * SizeOf(type)));
    }
    RETURN_IF_ERROR(algorithm->Quiesce());
    ++info.mixing;
  }
  return turns;
}

// Returns for each bucket `factor` times the share of it that is not local.
std::vector<double> WithoutLocal(const Experiment& config, const Layout& layout, double factor) {
  const std::vector<std::string> local(config.local_parameters().begin(),
                                       config.local_parameters().end());
  std::vector<double> turn;
  auto tensor = layout.tensors.begin();
  for (const Range& bucket : layout.buckets) {
    double sent = 0, all = 0;
    for (; tensor != layout.tensors.end() && tensor->offset < bucket.offset + bucket.count;
         ++tensor) {
      all += static_cast<double>(tensor->count);
      if (!MatchesAny(local, tensor->name)) sent += static_cast<double>(tensor->count);
    }
    turn.push_back(all > 0 ? factor * sent / all : 0);
  }
  return turn;
}

}  // namespace

bool HidesItsFragments(const AlgorithmFacts& facts) {
  constexpr double kMostFragments = 64;  // A prediction plays several mixings of each.
  const bool keeps_to_its_step = facts.exchange.steps_later == 0;
  return HasFragments(facts) &&
         (facts.needs_numbers || facts.needs_topology || !keeps_to_its_step ||
          facts.all_reduce_steps > 0 || facts.exchange.vectors < 1 / kMostFragments);
}

void FindTurns(const PluginRef& algorithm, const Experiment& config, const Compressor* compressor,
               const Layout& layout, ExchangePlan* plan) {
  if (layout.size == 0) return;
  // A config with which the algorithm cannot start keeps equal shares. No run contradicts them.
  plan->turns = CountFragments(algorithm, config, compressor, layout).value_or(Turns());
  if (plan->turns.empty() && !config.local_parameters().empty()) {
    plan->turns = {WithoutLocal(config, layout, plan->bytes_factor)};
  }
  if (plan->turns.empty()) return;
  double sent = 0;
  for (const std::vector<double>& turn : plan->turns) {
    for (size_t b = 0; b < turn.size(); ++b) {
      sent += turn[b] * static_cast<double>(layout.buckets[b].count);
    }
  }
  plan->bytes_factor =
      sent / static_cast<double>(layout.size) / static_cast<double>(plan->turns.size());
}

}  // namespace starling
