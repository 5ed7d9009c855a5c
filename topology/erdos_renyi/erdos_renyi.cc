// A random graph: any two workers are neighbours with `probability`, in every round the same.
// Graphs are drawn until one connects all workers. The weights are Metropolis weights (graph.h).
//
// For n workers about 1 in e of all graphs is connected at the probability ln(n) / n, most are
// above it and few below.
//
// Sources: Erdos, Renyi, "On random graphs I", Publicationes Mathematicae 6, 1959. Weights: Xiao,
// Boyd, Lall, "A scheme for robust distributed sensor fusion based on average consensus", IPSN
// 2005.
#include <cmath>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "core/registry.h"
#include "core/status.h"
#include "topology/erdos_renyi/erdos_renyi.pb.h"
#include "topology/graph_size.h"
#include "topology/random_graph.h"
#include "topology/static_topology.h"
#include "topology/topology.h"

namespace starling {
namespace {

class ErdosRenyi {
 public:
  static absl::StatusOr<std::unique_ptr<Topology>> Create(const ErdosRenyiConfig& config,
                                                          const Topology::Context& context) {
    const int n = context.workers;
    constexpr int kMostWorkers = 16384;  // A number is drawn for each pair.
    if (n > kMostWorkers) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "topology \"erdos_renyi\" takes at most %d workers, not %d; use \"random_regular\"",
          kMostWorkers, n));
    }
    RETURN_IF_ERROR(CheckGraphSize("erdos_renyi", n, config.probability() * n));
    const auto draw = [&](Random* random) {
      UndirectedEdges edges;
      for (int a = 0; a < n; ++a) {
        for (int b = a + 1; b < n; ++b) {
          if (random->Uniform() < config.probability()) AddEdge(a, b, &edges);
        }
      }
      return edges;
    };
    ASSIGN_OR_RETURN(
        const MixingRound round,
        DrawConnected("erdos_renyi", context, draw,
                      absl::StrFormat("most do if probability is above %.2g", std::log(n) / n)));
    return StaticTopology(round);
  }
};

STARLING_REGISTER_PLUGIN(Topology, ErdosRenyi, ErdosRenyiConfig,
                         PluginFacts{"erdos_renyi",
                                     "a random graph, the same in every round",
                                     "Erdos, Renyi, 1959; weights: Xiao, Boyd, Lall, IPSN 2005",
                                     {},
                                     ""});

}  // namespace
}  // namespace starling
