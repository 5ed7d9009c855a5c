// Topology "python": a starling.Topology. Python is asked once, for a whole period, and the facts
// are computed from the matrices.
#include "topology/topology.h"

#include <pybind11/stl.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "python/parts/part.h"
#include "topology/analysis/analysis.h"
#include "topology/world.h"

namespace starling {
namespace {

namespace py = pybind11;

// Returns `round` as groups if it averages within groups, which then all-reduce.
MixingRound AsGroupsIfPossible(const MixingRound& round) {
  const auto senders = [&](int rank) {
    std::vector<int> ranks;
    for (const Edge& edge : round.in(rank)) ranks.push_back(edge.from);
    return ranks;
  };
  std::vector<std::vector<int>> groups;
  for (int rank = 0; rank < round.workers(); ++rank) {
    const std::vector<int> group = senders(rank);
    if (!std::binary_search(group.begin(), group.end(), rank)) return round;
    for (const Edge& edge : round.in(rank)) {
      const double equal_share = 1.0 / static_cast<double>(group.size());
      if (std::abs(edge.weight - equal_share) > kWeightTolerance) return round;
      if (group[0] == rank && senders(edge.from) != group) return round;
    }
    if (senders(group[0]) != group) return round;
    if (group[0] == rank) groups.push_back(group);
  }
  return MixingRound::FromGroups(round.workers(), std::move(groups));
}

// A formula may repeat itself sooner in small worlds.
void CutToShortestPeriod(std::vector<MixingRound>* rounds) {
  const auto length = static_cast<int64_t>(rounds->size());
  for (int64_t period = 1; period < length; ++period) {
    if (length % period == 0 &&
        std::equal(rounds->begin() + period, rounds->end(), rounds->begin())) {
      rounds->erase(rounds->begin() + period, rounds->end());
      return;
    }
  }
}

// Returns what is wrong with the sums of `round`, or "". Push-sum takes any sums of rows.
std::string ProblemOfSums(const MixingRound& round, size_t number) {
  const std::vector<double> sums = ColumnSums(round);
  for (size_t column = 0; column < sums.size(); ++column) {
    const double error = std::abs(sums[column] - 1);
    if (error <= kWeightTolerance) continue;
    return absl::StrFormat(
        "column %d of matrix %d sums to %.13g; columns must sum to one, or mixing moves the "
        "workers' average%s",
        column, number, sums[column], error < 1e-5 ? " (compute the weights in float64)" : "");
  }
  return "";
}

absl::Status CheckServes(const PythonPart& part, const Topology::Context& world) {
  // CheckWorld searches until it finds a world that is served, so a limit ends its search.
  const int limit = 4 * world.workers + 1024;
  absl::Status asked;
  bool has_neighbours = true;
  const auto serves = [&](int workers) {
    bool answer = true;
    asked.Update(part.Call("serves", [&](const py::object& adapter) {
      answer = adapter.attr("serves")(workers, world.workers_per_node).cast<bool>();
    }));
    if (!answer && (workers == 1 || workers == limit)) has_neighbours = false;
    return answer || !has_neighbours;
  };
  const absl::Status status =
      CheckWorld(part.name, "a number of workers that it serves", world.workers, serves);
  RETURN_IF_ERROR(asked);
  if (has_neighbours) return status;
  return absl::InvalidArgumentError(
      absl::StrCat("topology \"", part.name, "\" does not serve ", world.workers, " workers"));
}

struct PythonTopology {
  static absl::StatusOr<std::unique_ptr<Topology>> Create(const PythonPartConfig& config,
                                                          const Topology::Context& world) {
    ASSIGN_OR_RETURN(const PythonPart part, PythonPart::Make(config, Topology::kKind));
    RETURN_IF_ERROR(CheckServes(part, world));
    const auto ask = [&]() -> absl::StatusOr<std::vector<MixingRound>> {
      std::vector<MixingRound> rounds;
      // With a turn, the global generators give every worker the same numbers.
      const absl::Status status = RunPython(StreamKey(world.seed, Purpose::kTopology, 0, 0), [&] {
        const py::object& adapter = *part.adapter;
        for (const py::handle matrix :
             adapter.attr("edges")(world.workers, world.workers_per_node, world.seed)) {
          std::vector<Edge> edges;
          for (const py::handle edge : matrix) {
            const auto [to, from, weight] = edge.cast<std::tuple<int, int, double>>();
            edges.push_back({to, from, weight});
          }
          const MixingRound round = MixingRound::FromEdges(world.workers, std::move(edges));
          const std::string problem = ProblemOfSums(round, rounds.size());
          if (!problem.empty()) adapter.attr("refuse")(problem);
          rounds.push_back(AsGroupsIfPossible(round));
        }
      });
      RETURN_IF_ERROR(WithContext(status, absl::StrCat(part.name, ".matrices")));
      return rounds;
    };
    ASSIGN_OR_RETURN(std::vector<MixingRound> rounds, ask());
    ASSIGN_OR_RETURN(const std::vector<MixingRound> again, ask());
    if (rounds != again) {
      return part.Call("matrices", [](const py::object& adapter) {
        adapter.attr("refuse")(
            "two calls return different matrices, so workers would disagree; draw random numbers "
            "from a generator that each call starts with `seed`. A topology keeps no state, which "
            "belongs in an algorithm's w.state()");
      });
    }
    CutToShortestPeriod(&rounds);
    TopologyFacts facts;
    facts.symmetric = std::all_of(rounds.begin(), rounds.end(), IsSymmetric);
    facts.rows_sum_to_one = std::all_of(rounds.begin(), rounds.end(), RowsSumToOne);
    facts.columns_sum_to_one = true;
    facts.exact_after = ExactAfter(rounds);
    return std::make_unique<PeriodicTopology>(world.workers, std::move(rounds), facts);
  }
};

STARLING_REGISTER_PLUGIN(Topology, PythonTopology, PythonPartConfig,
                         PluginFacts{"python", "a starling.Topology of yours (file, make)"});

}  // namespace
}  // namespace starling
