// Divides the workers into stages by an evolutionary search for the least cost of communication
// (placement_cost.h).
//
//   1. The first population has the groups of `in_order` and `by_stage`, and random ones. So the
//      result is never worse than these two.
//   2. In each trial two parents are drawn. The child is the second one, but five random workers
//      have the stages that they have in the first. Where a stage then has too many workers, its
//      first ones go to the first stage with too few.
//   3. The child is improved by cycles of moves (see Improve).
//   4. If it costs less than the worse parent, it takes that one's place.
//
// Source: Yuan et al., "Decentralized training of foundation models in heterogeneous environments"
// (NeurIPS 2022), and its published code. There a child takes the place by a comparison that looks
// like a slip, and a cycle ends where it has come back to its beginning, not where it gains most.
#include <algorithm>
#include <cmath>
#include <memory>
#include <numeric>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/placement_cost.h"
#include "cluster/pipeline/placements/dtfm/dtfm.pb.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

// With more workers the search takes minutes.
constexpr int kMostWorkers = 256;

constexpr int kPopulation = 100, kTrials = 4900, kCopied = 5;

// In seconds. A cycle that gains less gains rounding errors.
constexpr double kLeastGain = 1e-9;

class Search {
 public:
  Search(const PlacementCosts& costs, int stages, uint64_t seed)
      : costs_(costs),
        workers_(costs.links().workers()),
        stages_(stages),
        replicas_(workers_ / stages),
        random_(StreamKey(seed, Purpose::kPlacement, 0, 0)) {}

  StageGroups Cheapest() {
    std::vector<Division> population = FirstPopulation();
    for (int trial = 0; trial < kTrials; ++trial) {
      Division& first = population[random_.Below(kPopulation)];
      Division& second = population[random_.Below(kPopulation)];
      std::vector<int> child = Crossed(first.stage, second.stage);
      for (int i = 0; i < stages_ && Improve(&child); ++i) {
      }
      Division& worse = first.cost > second.cost ? first : second;
      const double cost = CostOf(child);
      if (cost < worse.cost) worse = {std::move(child), cost};
    }
    const auto best =
        std::min_element(population.begin(), population.end(),
                         [](const Division& a, const Division& b) { return a.cost < b.cost; });
    return GroupsOf(best->stage);
  }

 private:
  struct Division {
    std::vector<int> stage;  // of each worker
    double cost = 0;
  };

  StageGroups GroupsOf(const std::vector<int>& stage) const {
    StageGroups groups(stages_);
    for (int worker = 0; worker < workers_; ++worker) groups[stage[worker]].push_back(worker);
    return groups;
  }

  double CostOf(const std::vector<int>& stage) const {
    return costs_.OfGroups(GroupsOf(stage)).total();
  }

  std::vector<Division> FirstPopulation() {
    std::vector<Division> population(kPopulation);
    std::vector<int> order(workers_);
    std::iota(order.begin(), order.end(), 0);
    for (int i = 0; i < kPopulation; ++i) {
      std::vector<int>& stage = population[i].stage;
      stage.resize(workers_);
      if (i > 1) random_.Shuffle(absl::MakeSpan(order));
      for (int place = 0; place < workers_; ++place) {
        stage[order[place]] = i == 0 ? place % stages_ : place / replicas_;
      }
      population[i].cost = CostOf(stage);
    }
    return population;
  }

  std::vector<int> Crossed(const std::vector<int>& first, std::vector<int> child) {
    for (int i = 0; i < kCopied; ++i) {
      const int64_t worker = random_.Below(workers_);
      child[worker] = first[worker];
    }
    std::vector<int> size(stages_);
    for (const int stage : child) ++size[stage];
    for (int& stage : child) {
      if (size[stage] <= replicas_) continue;
      --size[stage];
      stage = static_cast<int>(
          std::find_if(size.begin(), size.end(), [&](int s) { return s < replicas_; }) -
          size.begin());
      ++size[stage];
    }
    return child;
  }

  // A move of one worker to another stage. Workers that are close to each other belong into
  // different stages, because activations need shorter ways than gradients. So a move gains the
  // mean distance from the workers of the new stage, less the distance from the closest worker of
  // the old one.
  struct Move {
    int worker = -1;
    std::vector<double> gain;  // by new stage
    int best = 0;              // the new stage with the largest gain

    double most() const { return worker < 0 ? -HUGE_VAL : gain[best]; }
  };

  // Returns the moves of the worker of `from` that is closest to another one there, among those
  // that have not moved yet.
  Move MoveFrom(int from, const std::vector<int>& stage, const std::vector<bool>& moved) const {
    Move move;
    double closest = HUGE_VAL;
    for (int a = 0; a < workers_; ++a) {
      if (stage[a] != from || moved[a]) continue;
      for (int b = 0; b < workers_; ++b) {
        if (b == a || stage[b] != from || Apart(a, b) >= closest) continue;
        closest = Apart(a, b);
        move.worker = a;
      }
    }
    if (move.worker < 0) return move;
    move.gain.assign(stages_, -closest);
    for (int b = 0; b < workers_; ++b) {
      move.gain[stage[b]] += Apart(move.worker, b) / replicas_;
    }
    move.gain[from] = -HUGE_VAL;
    move.best =
        static_cast<int>(std::max_element(move.gain.begin(), move.gain.end()) - move.gain.begin());
    return move;
  }

  // Makes the cycle of moves that begins with the largest gain: a worker goes to another stage, one
  // of that stage to a third, and so on, until one takes the first one's place. It ends where the
  // sum of the gains is largest. Returns false, and moves nobody, if that gains nothing.
  bool Improve(std::vector<int>* stage) const {
    std::vector<bool> moved(workers_);
    std::vector<int> trial = *stage;
    int first = 0;
    double most = -HUGE_VAL;
    for (int from = 0; from < stages_; ++from) {
      const double gain = MoveFrom(from, trial, moved).most();
      if (gain > most) std::tie(first, most) = std::make_pair(from, gain);
    }
    double sum = 0, best = kLeastGain;
    int from = first;
    for (int moves = 0; moves < stages_; ++moves) {
      const Move move = MoveFrom(from, trial, moved);
      if (move.worker < 0) break;
      if (from != first && sum + move.gain[first] > best) {
        best = sum + move.gain[first];
        *stage = trial;
        (*stage)[move.worker] = first;
      }
      if (move.best == first) break;
      trial[move.worker] = move.best;
      moved[move.worker] = true;
      sum += move.gain[move.best];
      from = move.best;
    }
    return best > kLeastGain;
  }

  double Apart(int a, int b) const { return costs_.links().Seconds(a, b, costs_.activation_gb()); }

  const PlacementCosts& costs_;
  const int workers_, stages_, replicas_;
  Random random_;
};

class Dtfm final : public Placement {
 public:
  static absl::StatusOr<std::unique_ptr<Placement>> Create(const DtfmConfig& config,
                                                           const Context& context) {
    return std::make_unique<Dtfm>(config, context);
  }

  Dtfm(const DtfmConfig& config, const Context& context)
      : cluster_(config.cluster()), context_(context) {}

  absl::StatusOr<Replicas> Place() const override {
    if (context_.workers > kMostWorkers) {
      return absl::InvalidArgumentError(
          absl::StrCat("placement \"dtfm\" searches for at most ", kMostWorkers, " workers; for ",
                       context_.workers, " use \"in_order\" or \"by_stage\""));
    }
    ASSIGN_OR_RETURN(const PlacementCosts costs, PlacementCosts::For(context_, cluster_, "dtfm"));
    return costs.Cheapest(Search(costs, context_.stages, context_.seed).Cheapest());
  }

 private:
  const std::string cluster_;
  const Context context_;
};

STARLING_REGISTER_PLUGIN(Placement, Dtfm, DtfmConfig,
                         PluginFacts{"dtfm", "evolutionary search for a low communication cost",
                                     "Yuan et al., NeurIPS 2022 (DT-FM)", /*aliases=*/{},
                                     "at most 12 stages; a known network"});

}  // namespace
}  // namespace starling
