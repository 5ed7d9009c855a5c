#include "cluster/pipeline/placement_cost.h"

#include <algorithm>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "cluster/pipeline/known_cluster.h"
#include "core/status.h"

namespace starling {

StageGroups CutIntoStages(const std::vector<int>& workers, int stages) {
  const size_t replicas = workers.size() / stages;
  StageGroups groups(stages);
  for (size_t i = 0; i < workers.size(); ++i) groups[i / replicas].push_back(workers[i]);
  return groups;
}

std::vector<std::vector<int>> Transposed(const std::vector<std::vector<int>>& rows) {
  std::vector<std::vector<int>> columns(rows.front().size());
  for (const std::vector<int>& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) columns[i].push_back(row[i]);
  }
  return columns;
}

absl::StatusOr<PlacementCosts> PlacementCosts::For(const Placement::Context& context,
                                                   absl::string_view cluster,
                                                   absl::string_view placement) {
  if (context.stages > kMostStages) {
    return absl::InvalidArgumentError(absl::StrCat("placement \"", placement, "\" puts up to ",
                                                   kMostStages, " stages in order, and there are ",
                                                   context.stages,
                                                   "; placement \"in_order\" takes any number"));
  }
  ASSIGN_OR_RETURN(const ClusterSpec known, KnownCluster(context, cluster, placement));
  ASSIGN_OR_RETURN(WorkerLinks links, WorkerLinks::Create(known, context.workers));
  return PlacementCosts(std::move(links), context.mixed_gb.value_or(context.stage_gb),
                        context.activation_gb, context.mixing_interval);
}

PlacementCost PlacementCosts::Of(const Replicas& replicas) const {
  PlacementCost cost;
  cost.data_parallel = DataParallel(Transposed(replicas));
  for (size_t stage = 1; stage < replicas.front().size(); ++stage) {
    double slowest = 0;
    for (const std::vector<int>& replica : replicas) {
      slowest =
          std::max(slowest, links_.Seconds(replica[stage - 1], replica[stage], activation_gb_));
    }
    cost.pipeline += slowest;
  }
  return cost;
}

PlacementCost PlacementCosts::OfGroups(const StageGroups& groups) const {
  return {DataParallel(groups), Order(groups).length};
}

Replicas PlacementCosts::Cheapest(const StageGroups& groups) const {
  const std::vector<int> order = Order(groups).order;
  Replicas replicas;
  for (const int worker : groups[order.front()]) replicas.push_back({worker});
  for (size_t stage = 1; stage < order.size(); ++stage) {
    std::vector<int> before;
    for (const std::vector<int>& replica : replicas) before.push_back(replica.back());
    const std::vector<int>& group = groups[order[stage]];
    const Pairing pairing = PairUpStages(before, group);
    for (size_t i = 0; i < replicas.size(); ++i) replicas[i].push_back(group[pairing.partner[i]]);
  }
  return replicas;
}

double PlacementCosts::DataParallel(const StageGroups& groups) const {
  double slowest = 0;
  for (const std::vector<int>& group : groups) {
    const double piece_gb = stage_gb_ / static_cast<double>(group.size());
    for (const int worker : group) {
      double seconds = 0;
      for (const int other : group) {
        if (other != worker) seconds += 2 * links_.Seconds(worker, other, piece_gb);
      }
      slowest = std::max(slowest, seconds);
    }
  }
  return slowest / mixing_interval_;
}

Pairing PlacementCosts::PairUpStages(const std::vector<int>& from,
                                     const std::vector<int>& to) const {
  std::vector<double> seconds;
  seconds.reserve(from.size() * to.size());
  for (const int a : from) {
    for (const int b : to) seconds.push_back(links_.Seconds(a, b, activation_gb_));
  }
  return PairUp(seconds, static_cast<int>(from.size()));
}

Path PlacementCosts::Order(const StageGroups& groups) const {
  const int stages = static_cast<int>(groups.size());
  std::vector<double> seconds(stages * stages);
  for (int a = 0; a < stages; ++a) {
    for (int b = 0; b < a; ++b) {
      seconds[a * stages + b] = seconds[b * stages + a] =
          PairUpStages(groups[a], groups[b]).slowest;
    }
  }
  return ShortestPath(seconds, stages);
}

}  // namespace starling
