// Cuts a graph into clusters of nearly equal size with few edges between them, and gives these to
// the workers.
//
//   1. METIS cuts the graph into C clusters (METIS_PartGraphKway, no weights, the run's seed).
//   2. If C is the number of workers, worker r has cluster r. If there are more clusters, they are
//      shuffled with the stream (seed, kPartition, 0, 0), and dealt out in turn.
//
// With more clusters than workers this is SuperTMA's partition, which has 15,000.
//
// Sources: Karypis, Kumar, "A Fast and High Quality Multilevel Scheme for Partitioning Irregular
// Graphs", SIAM J. Sci. Comput. 1998 (METIS); arXiv 2305.09887 (SuperTMA).
#include <metis.h>

#include <cstdint>
#include <limits>
#include <memory>
#include <mutex>
#include <numeric>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/graph.h"
#include "data/partition.h"
#include "data/partitions/min_cut/min_cut.pb.h"

namespace starling {
namespace {

static_assert(std::is_same_v<idx_t, int32_t>, "Debian's METIS has ids of 32 bits");

// Returns which of the clusters 0..clusters-1 each node belongs to.
absl::StatusOr<std::vector<int32_t>> Cut(const GraphData& graph, int32_t clusters, uint64_t seed) {
  std::vector<int32_t> cluster(graph.nodes());
  if (clusters == 1) return cluster;
  std::vector<int32_t> offsets(graph.offsets().begin(), graph.offsets().end());
  // METIS takes pointers to what it only reads as if it wrote there.
  auto* const neighbours = const_cast<int32_t*>(graph.neighbours().data());
  int32_t options[METIS_NOPTIONS];
  METIS_SetDefaultOptions(options);
  options[METIS_OPTION_SEED] = static_cast<int32_t>(seed % std::numeric_limits<int32_t>::max());
  int32_t nodes = static_cast<int32_t>(graph.nodes()), constraints = 1, cut_edges = 0;
  // METIS draws its random numbers with rand(), whose state the whole process shares.
  static std::mutex mutex;
  std::lock_guard<std::mutex> lock(mutex);
  const int result = METIS_PartGraphKway(&nodes, &constraints, offsets.data(), neighbours,
                                         /*vwgt=*/nullptr, /*vsize=*/nullptr,
                                         /*adjwgt=*/nullptr, &clusters, /*tpwgts=*/nullptr,
                                         /*ubvec=*/nullptr, options, &cut_edges, cluster.data());
  if (result == METIS_OK) return cluster;
  if (result == METIS_ERROR_MEMORY) {
    return absl::ResourceExhaustedError(
        absl::StrCat("partition \"min_cut\": there is not enough memory to cut a graph of ", nodes,
                     " nodes; partition \"random_nodes\" takes little"));
  }
  return absl::InternalError(
      absl::StrCat("partition \"min_cut\": METIS failed with error ", result));
}

class MinCut final : public Partition {
 public:
  static absl::StatusOr<std::unique_ptr<Partition>> Create(const MinCutConfig& config,
                                                           const Partition::Context& context) {
    return std::make_unique<MinCut>(config, context);
  }

  MinCut(const MinCutConfig& config, const Partition::Context& context)
      : clusters_(config.clusters() > 0 ? config.clusters() : context.workers),
        whole_graph_(config.whole_graph()),
        context_(context) {}

  absl::StatusOr<Assignment> Assign() const override {
    RETURN_IF_ERROR(Check());
    ASSIGN_OR_RETURN(std::vector<int32_t> part,
                     Cut(*context_.graph, static_cast<int32_t>(clusters_), context_.seed));
    if (clusters_ > context_.workers) {
      std::vector<int32_t> order(clusters_), owner(clusters_);
      std::iota(order.begin(), order.end(), 0);
      Random(StreamKey(context_.seed, Purpose::kPartition, 0, 0)).Shuffle(absl::MakeSpan(order));
      for (int64_t i = 0; i < clusters_; ++i) {
        owner[order[i]] = static_cast<int32_t>(i % context_.workers);
      }
      for (int32_t& cluster : part) cluster = owner[cluster];
    }
    return AssignNodes(context_, "min_cut", std::move(part), whole_graph_);
  }

 private:
  absl::Status Check() const {
    RETURN_IF_ERROR(CheckHasGraph(context_, "min_cut"));
    const GraphData& graph = *context_.graph;
    const auto problem = [](auto... text) {
      return absl::InvalidArgumentError(absl::StrCat("partition \"min_cut\": ", text...));
    };
    if (clusters_ < context_.workers) {
      return problem("clusters is ", clusters_, ", but ", context_.workers,
                     " workers need at least one each");
    }
    if (clusters_ > graph.nodes()) {
      return problem("the graph has ", graph.nodes(), " nodes for its ", context_.examples,
                     " examples, which are too few for ", clusters_, " clusters");
    }
    if (graph.neighbours().size() > std::numeric_limits<int32_t>::max()) {
      return problem("METIS takes at most 1073741823 edges, and this graph has ",
                     graph.neighbours().size() / 2,
                     "; partition \"random_nodes\" takes any number");
    }
    return absl::OkStatus();
  }

  const int64_t clusters_;
  const bool whole_graph_;
  const Partition::Context context_;
};

STARLING_REGISTER_PLUGIN(Partition, MinCut, MinCutConfig,
                         PluginFacts{"min_cut", "min-cut graph partitioning with METIS",
                                     "arXiv 2305.09887 (SuperTMA)",
                                     /*aliases=*/{}, "data sets that are a graph"});

}  // namespace
}  // namespace starling
