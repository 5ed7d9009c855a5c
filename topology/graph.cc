#include "topology/graph.h"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "glog/logging.h"

namespace starling {

void AddEdge(int a, int b, UndirectedEdges* edges) {
  // Most callers add edges in order, for which the hint saves the search.
  if (a != b) edges->emplace_hint(edges->end(), std::min(a, b), std::max(a, b));
}

EdgeWeights MetropolisWeights(int workers, const UndirectedEdges& edges) {
  std::vector<int> degree(workers, 0);
  for (const auto& [a, b] : edges) {
    CHECK(0 <= a && a < b && b < workers) << "edge " << a << " - " << b;
    ++degree[a];
    ++degree[b];
  }
  EdgeWeights weights;
  for (const auto& edge : edges) {
    const double weight = 1.0 / (1 + std::max(degree[edge.first], degree[edge.second]));
    weights.emplace_hint(weights.end(), edge, weight);
  }
  return weights;
}

MixingRound SymmetricRound(int workers, const EdgeWeights& weights) {
  std::vector<double> own(workers, 1.0);
  std::vector<Edge> directed;
  directed.reserve(2 * weights.size() + workers);
  for (const auto& [edge, weight] : weights) {
    const auto [a, b] = edge;
    directed.push_back({a, b, weight});
    directed.push_back({b, a, weight});
    own.at(a) -= weight;
    own.at(b) -= weight;
  }
  for (int worker = 0; worker < workers; ++worker) {
    directed.push_back({worker, worker, own[worker]});
  }
  return MixingRound::FromEdges(workers, std::move(directed));
}

MixingRound MetropolisRound(int workers, const UndirectedEdges& edges) {
  return SymmetricRound(workers, MetropolisWeights(workers, edges));
}

MixingRound PushRound(int workers, const EdgeWeights& sent) {
  std::vector<double> own(workers, 1.0);
  std::vector<Edge> edges;
  for (const auto& [edge, weight] : sent) {
    const auto [from, to] = edge;
    edges.push_back({to, from, weight});
    own.at(from) -= weight;
  }
  for (int worker = 0; worker < workers; ++worker) edges.push_back({worker, worker, own[worker]});
  return MixingRound::FromEdges(workers, std::move(edges));
}

MixingRound AverageOfAll(int workers) {
  std::vector<int> everybody(workers);
  std::iota(everybody.begin(), everybody.end(), 0);
  return MixingRound::FromGroups(workers, {std::move(everybody)});
}

MixingRound GroupsOrAlone(int workers, std::vector<std::vector<int>> groups) {
  std::vector<bool> grouped(workers, false);
  for (const std::vector<int>& group : groups) {
    for (int worker : group) grouped.at(worker) = true;
  }
  for (int worker = 0; worker < workers; ++worker) {
    if (!grouped[worker]) groups.push_back({worker});
  }
  for (std::vector<int>& group : groups) std::sort(group.begin(), group.end());
  std::sort(groups.begin(), groups.end());
  return MixingRound::FromGroups(workers, std::move(groups));
}

}  // namespace starling
