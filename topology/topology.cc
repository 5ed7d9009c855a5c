#include "topology/topology.h"

#include <algorithm>
#include <utility>

#include "glog/logging.h"

namespace starling {

// Holds all edges twice, sorted by receiver and by sender, and where those of each worker begin.
struct MixingRound::Data {
  std::vector<Edge> by_receiver, by_sender;
  std::vector<int64_t> in_start, out_start;  // workers + 1 entries
  std::vector<std::vector<int>> groups;
  std::vector<int> group_of;
};

namespace {

// A counting sort, which keeps the order of edges with the same `end`. Those of worker i begin at
// start[i].
void SortBy(int Edge::*end, std::vector<int64_t> start, const std::vector<Edge>& edges,
            std::vector<Edge>* sorted) {
  sorted->resize(edges.size());
  for (const Edge& edge : edges) (*sorted)[start[edge.*end]++] = edge;
}

}  // namespace

MixingRound MixingRound::FromEdges(int workers, std::vector<Edge> edges) {
  CHECK_GE(workers, 1);
  auto data = std::make_shared<Data>();
  data->in_start.assign(workers + 1, 0);
  data->out_start.assign(workers + 1, 0);
  for (const Edge& edge : edges) {
    CHECK(edge.to >= 0 && edge.to < workers && edge.from >= 0 && edge.from < workers);
    CHECK_GT(edge.weight, 0) << "edge " << edge.from << " -> " << edge.to;
    ++data->in_start[edge.to + 1];
    ++data->out_start[edge.from + 1];
  }
  for (int i = 0; i < workers; ++i) {
    data->in_start[i + 1] += data->in_start[i];
    data->out_start[i + 1] += data->out_start[i];
  }
  SortBy(&Edge::from, data->out_start, edges, &data->by_sender);
  SortBy(&Edge::to, data->in_start, data->by_sender, &edges);
  SortBy(&Edge::from, data->out_start, edges, &data->by_sender);
  for (size_t i = 1; i < edges.size(); ++i) {
    CHECK(edges[i - 1].to != edges[i].to || edges[i - 1].from != edges[i].from)
        << "edge " << edges[i].from << " -> " << edges[i].to << " stands twice";
  }
  data->by_receiver = std::move(edges);
  return MixingRound(std::move(data));
}

MixingRound MixingRound::FromGroups(int workers, std::vector<std::vector<int>> groups) {
  CHECK_GE(workers, 1);
  auto data = std::make_shared<Data>();
  data->group_of.assign(workers, -1);
  for (size_t index = 0; index < groups.size(); ++index) {
    std::vector<int>& group = groups[index];
    CHECK(!group.empty());
    std::sort(group.begin(), group.end());
    for (int rank : group) {
      CHECK(rank >= 0 && rank < workers && data->group_of[rank] == -1) << "worker " << rank;
      data->group_of[rank] = static_cast<int>(index);
    }
  }
  data->in_start.assign(workers + 1, 0);
  for (int rank = 0; rank < workers; ++rank) {
    CHECK_NE(data->group_of[rank], -1) << "worker " << rank;
    const auto size = static_cast<int64_t>(groups[data->group_of[rank]].size());
    data->in_start[rank + 1] = data->in_start[rank] + size;
  }
  data->out_start = data->in_start;
  data->by_receiver.reserve(data->in_start.back());
  data->by_sender.reserve(data->in_start.back());
  for (int rank = 0; rank < workers; ++rank) {
    const std::vector<int>& group = groups[data->group_of[rank]];
    const double weight = 1.0 / static_cast<double>(group.size());
    for (int other : group) {
      data->by_receiver.push_back({rank, other, weight});
      data->by_sender.push_back({other, rank, weight});
    }
  }
  data->groups = std::move(groups);
  return MixingRound(std::move(data));
}

int MixingRound::workers() const { return static_cast<int>(data_->in_start.size()) - 1; }

absl::Span<const Edge> MixingRound::in(int rank) const {
  const int64_t start = data_->in_start[rank];
  return absl::MakeConstSpan(data_->by_receiver).subspan(start, data_->in_start[rank + 1] - start);
}

absl::Span<const Edge> MixingRound::out(int rank) const {
  const int64_t start = data_->out_start[rank];
  return absl::MakeConstSpan(data_->by_sender).subspan(start, data_->out_start[rank + 1] - start);
}

absl::Span<const int> MixingRound::group(int rank) const {
  if (data_->groups.empty()) return {};
  return data_->groups[data_->group_of[rank]];
}

absl::Span<const std::vector<int>> MixingRound::groups() const { return data_->groups; }

bool operator==(const MixingRound& a, const MixingRound& b) {
  if (a.workers() != b.workers()) return false;
  for (int rank = 0; rank < a.workers(); ++rank) {
    if (a.in(rank) != b.in(rank) || a.group(rank) != b.group(rank)) return false;
  }
  return true;
}

PeriodicTopology::PeriodicTopology(int workers, std::vector<MixingRound> rounds,
                                   TopologyFacts facts)
    : workers_(workers), rounds_(std::move(rounds)), facts_(facts) {
  CHECK(!rounds_.empty());
  for (const MixingRound& round : rounds_) CHECK_EQ(round.workers(), workers_);
  facts_.period = static_cast<int64_t>(rounds_.size());
}

MixingRound PeriodicTopology::Round(int64_t round) const {
  CHECK_GE(round, 0);
  return rounds_[round % facts_.period];
}

EndlessTopology::EndlessTopology(int workers, TopologyFacts facts)
    : workers_(workers), facts_(facts) {
  facts_.period = facts_.exact_after = 0;
}

MixingRound EndlessTopology::Round(int64_t round) const {
  CHECK_GE(round, 0);
  // Whoever asks for a round that is being made waits for it, which is cheaper than making it too.
  std::lock_guard<std::mutex> lock(mutex_);
  auto& latest = latest_[round % latest_.size()];
  if (!latest.has_value() || latest->first != round) latest.emplace(round, Make(round));
  return latest->second;
}

}  // namespace starling
