// A random graph in which nodes of one class are joined more often than others (Holland, Laskey,
// Leinhardt, "Stochastic blockmodels: First steps", Social Networks 5, 1983).
//
// Node v has class v mod classes. The pairs of nodes u < v are taken in order, (0, 1), (0, 2), ...,
// and two nodes are joined if the next Uniform() of the random stream (seed, kSynthetic, 0, 0) is
// below p_in, if they have one class, or below p_out. A node's features are 1 at its class, 0
// elsewhere, and noise from the stream (seed, kSynthetic, 0, 1).
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/dataset.h"
#include "data/datasets/block_model/block_model.pb.h"
#include "data/graphs/adjacency.h"
#include "data/graphs/graph_dataset.h"

namespace starling {
namespace {

// Every pair of nodes costs a random number, so this is a matter of a few seconds.
constexpr int64_t kMostNodes = 30000;

// Says which split a node belongs to: of ten nodes of a class two each are for validation and test.
int SplitOf(int64_t index) { return index % 10 < 6 ? 0 : index % 10 < 8 ? 1 : 2; }

struct BlockModel {
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const BlockModelConfig& config,
                                                         const Dataset::Context& context) {
    const int64_t classes = config.classes(), nodes = classes * config.size();
    if (nodes > kMostNodes) {
      return absl::InvalidArgumentError(
          absl::StrCat("dataset \"block_model\" would have ", nodes, " nodes; at most ", kMostNodes,
                       " are made: lower dataset.config.classes or dataset.config.size"));
    }
    GraphContents contents;
    contents.fanout.assign(config.fanout().begin(), config.fanout().end());
    std::vector<int32_t> ends;  // of the edges
    Random random(StreamKey(context.seed, Purpose::kSynthetic, 0, 0));
    for (int64_t u = 0; u < nodes; ++u) {
      for (int64_t v = u + 1; v < nodes; ++v) {
        const bool alike = u % classes == v % classes;
        if (random.Uniform() >= (alike ? config.p_in() : config.p_out())) continue;
        ends.insert(ends.end(), {static_cast<int32_t>(u), static_cast<int32_t>(v)});
      }
    }
    contents.graph = MakeAdjacency(nodes, ends);
    contents.classes = classes;
    for (int64_t v = 0; v < nodes; ++v) {
      GraphExamples& examples = contents.splits[SplitOf(v / classes)];
      examples.nodes.push_back(static_cast<int32_t>(v));
      examples.labels.push_back(static_cast<int32_t>(v % classes));
    }
    if (config.predict_edges()) PredictEdges(&contents);
    contents.width = classes;
    const auto features = std::make_shared<std::vector<float>>(nodes * classes);
    Random noise(StreamKey(context.seed, Purpose::kSynthetic, 0, 1));
    for (int64_t i = 0; i < nodes * classes; ++i) {
      const double one = i / classes % classes == i % classes ? 1 : 0;
      (*features)[i] = static_cast<float>(one + config.noise() * noise.Normal());
    }
    contents.features = *features;
    contents.memory = features;
    auto data = GraphDataset::Create(std::move(contents));
    RETURN_IF_ERROR(WithContext(data.status(), "dataset \"block_model\""));
    return data;
  }
};

STARLING_REGISTER_PLUGIN(Dataset, BlockModel, BlockModelConfig,
                         PluginFacts{"block_model",
                                     "a synthetic graph from a stochastic block model",
                                     /*source=*/"Holland et al., Social Networks 5, 1983",
                                     /*aliases=*/{},
                                     /*limits=*/""});

}  // namespace
}  // namespace starling
