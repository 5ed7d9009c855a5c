#include "data/graphs/graph_dataset.h"

#include <algorithm>
#include <utility>

#include "core/buffer.h"
#include "core/digest.h"
#include "core/random/random.h"
#include "core/status.h"
#include "data/graphs/neighbourhood.h"
#include "glog/logging.h"

namespace starling {
namespace {

constexpr int64_t kTrainingOthers = 1, kEvaluationOthers = 100;

// Of large graphs the fingerprint covers the features of so many nodes only, spread over all. Else
// every process would read all features from the disk, and not only those that it trains on.
constexpr int64_t kFingerprintedNodes = 1 << 18;

template <typename T>
void AddVector(const std::vector<T>& values, Digester* digester) {
  digester->AddBytes(values.data(), static_cast<int64_t>(values.size() * sizeof(T)));
}

uint64_t GraphFingerprint(const GraphContents& contents) {
  Digester digester;
  AddVector(contents.graph.offsets, &digester);
  AddVector(contents.graph.neighbours, &digester);
  digester.Add(static_cast<uint64_t>(contents.classes));
  digester.Add(static_cast<uint64_t>(contents.width));
  for (const GraphExamples& split : contents.splits) {
    AddVector(split.nodes, &digester);
    AddVector(split.labels, &digester);
    AddVector(split.others, &digester);
  }
  const int64_t step = std::max<int64_t>(1, contents.graph.nodes() / kFingerprintedNodes);
  for (int64_t v = 0; v < contents.graph.nodes(); v += step) {
    digester.AddBytes(contents.features.data() + v * contents.width,
                      contents.width * static_cast<int64_t>(sizeof(float)));
  }
  return digester.value();
}

}  // namespace

absl::StatusOr<std::unique_ptr<Dataset>> GraphDataset::Create(GraphContents contents) {
  if (contents.width == 0) return absl::InvalidArgumentError("the nodes have no features");
  if (contents.splits[0].nodes.empty()) {
    return absl::InvalidArgumentError("there are no examples to train on");
  }
  if (contents.classes == 0 && contents.fanout.empty()) {
    return absl::InvalidArgumentError(
        "edges are predicted from the neighbourhoods of their ends; set dataset.config.fanout, "
        "such as [-1, -1] for a network of two layers");
  }
  return std::unique_ptr<Dataset>(new GraphDataset(std::move(contents)));
}

void PredictEdges(GraphContents* contents) {
  contents->classes = 0;
  contents->splits = {};
  const std::vector<int32_t> ends = contents->graph.Ends();
  for (size_t i = 0; i < ends.size(); i += 2) {
    const size_t place = i / 2 % 10;
    auto& examples = contents->splits[place < 6 ? 0 : place < 8 ? 1 : 2].nodes;
    examples.insert(examples.end(), {ends[i], ends[i + 1]});
  }
  contents->graph = MakeAdjacency(contents->graph.nodes(), contents->splits[0].nodes);
}

GraphDataset::GraphDataset(GraphContents contents)
    : contents_(std::make_shared<const GraphContents>(std::move(contents))),
      fingerprint_(GraphFingerprint(*contents_)) {
  spec_.classes = contents_->classes;
  spec_.hops = static_cast<int>(contents_->fanout.size());
  spec_.fields = {{"features", {contents_->width}, DType::kF32}};
  if (spec_.hops > 0) {
    spec_.fields.push_back({"edges", {2}, DType::kI64});
    spec_.fields.push_back({"degree", {}, DType::kF32});
    spec_.fields.push_back({"node", {}, DType::kI64});
  }
  if (edges()) {
    std::vector<int32_t> hidden = contents_->splits[1].nodes;
    hidden.insert(hidden.end(), contents_->splits[2].nodes.begin(),
                  contents_->splits[2].nodes.end());
    hidden_ = std::make_shared<const Adjacency>(MakeAdjacency(contents_->graph.nodes(), hidden));
    spec_.fields.push_back({"pairs", {-1}, DType::kI64, /*open_length=*/2 + kTrainingOthers});
  } else {
    spec_.fields.push_back({"label", {}, DType::kI64});
  }
}

int64_t GraphDataset::size(Split split) const {
  return static_cast<int64_t>(Of(split).nodes.size()) / (edges() ? 2 : 1);
}

absl::Span<const int32_t> GraphDataset::NodesOf(Split split, int64_t example) const {
  const int64_t count = edges() ? 2 : 1;
  return absl::MakeConstSpan(Of(split).nodes).subspan(example * count, count);
}

std::shared_ptr<const Dataset> GraphDataset::Within(std::vector<int32_t> part) const {
  CHECK_EQ(static_cast<int64_t>(part.size()), contents_->graph.nodes());
  auto parts = std::make_shared<Parts>();
  parts->graph = EdgesWithin(contents_->graph, part);
  if (edges()) {
    for (size_t v = 0; v < part.size(); ++v) {
      if (part[v] >= static_cast<int32_t>(parts->members.size())) {
        parts->members.resize(part[v] + 1);
      }
      parts->members[part[v]].push_back(static_cast<int32_t>(v));
    }
  }
  parts->of = std::move(part);
  const std::shared_ptr<GraphDataset> within(new GraphDataset(*this));
  within->parts_ = std::move(parts);
  return within;
}

absl::Status GraphDataset::Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                                Batch* out) const {
  RETURN_IF_ERROR(CheckExamples(*this, split, examples));
  out->size = static_cast<int64_t>(examples.size());
  out->fields.resize(spec_.fields.size());
  const bool training = split == Split::kTrain;
  const Adjacency& graph = training ? this->training() : contents_->graph;

  thread_local Neighbourhood around;  // keeps its memory from batch to batch
  around.Begin(graph.nodes());
  const int last = static_cast<int>(spec_.fields.size()) - 1;
  if (edges()) {
    AddPairs(split, examples, stream, &around, out);
  } else {
    const auto label = ReserveField(out, last, out->size, {}, DType::kI64).as<int64_t>();
    for (int64_t i = 0; i < out->size; ++i) {
      around.Append(Of(split).nodes[examples[i]]);
      label[i] = Of(split).labels[examples[i]];
    }
  }
  for (int64_t fanout : contents_->fanout) around.Grow(graph, training ? fanout : -1, stream);

  const absl::Span<const int32_t> nodes = around.nodes();
  const auto count = static_cast<int64_t>(nodes.size()), width = contents_->width;
  CopyFeatures(nodes, ReserveField(out, 0, count, {width}, DType::kF32));
  if (spec_.hops == 0) return absl::OkStatus();
  const absl::Span<const int32_t> ends = around.edges();
  const auto rows =
      ReserveField(out, 1, static_cast<int64_t>(ends.size()) / 2, {2}, DType::kI64).as<int64_t>();
  std::copy(ends.begin(), ends.end(), rows.begin());
  const auto degree = ReserveField(out, 2, count, {}, DType::kF32).as<float>();
  const auto node = ReserveField(out, 3, count, {}, DType::kI64).as<int64_t>();
  for (int64_t i = 0; i < count; ++i) {
    degree[i] = static_cast<float>(graph.of(nodes[i]).size());
    node[i] = nodes[i];
  }
  return absl::OkStatus();
}

void GraphDataset::CopyFeatures(absl::Span<const int32_t> nodes, Buffer rows) const {
  const int64_t width = contents_->width;
  float* to = rows.as<float>().data();
  for (int64_t node : nodes) to = std::copy_n(contents_->features.data() + node * width, width, to);
}

// Writes the field `pairs`, and gives rows to the nodes in it.
void GraphDataset::AddPairs(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                            Neighbourhood* around, Batch* out) const {
  const std::vector<int32_t>& given = Of(split).others;
  int64_t count = split == Split::kTrain ? kTrainingOthers : kEvaluationOthers;
  if (!given.empty()) count = static_cast<int64_t>(given.size()) / size(split);
  std::vector<int32_t> others(count);
  auto pair = ReserveField(out, static_cast<int>(spec_.fields.size()) - 1, out->size, {2 + count},
                           DType::kI64)
                  .as<int64_t>()
                  .begin();
  for (int64_t example : examples) {
    if (given.empty()) {
      DrawOthers(split, example, stream, absl::MakeSpan(others));
    } else {
      std::copy_n(given.begin() + example * count, count, others.begin());
    }
    for (int32_t end : NodesOf(split, example)) *pair++ = around->RowOf(end);
    for (int32_t other : others) *pair++ = around->RowOf(other);
  }
}

// Draws nodes that are no neighbours of the source: in training from its part, and in evaluations
// from the whole graph, the same ones in every run.
void GraphDataset::DrawOthers(Split split, int64_t example, uint64_t stream,
                              absl::Span<int32_t> others) const {
  const bool training = split == Split::kTrain;
  const auto ends = NodesOf(split, example);
  const Adjacency& graph = training ? this->training() : contents_->graph;
  const std::vector<int32_t>* members =
      training && parts_ ? &parts_->members[parts_->of[ends[0]]] : nullptr;
  const int64_t count = members ? static_cast<int64_t>(members->size()) : graph.nodes();
  Random random(
      StreamKey(training ? stream : 0, Purpose::kSampling, 1 + static_cast<int>(split), example));
  for (int32_t& other : others) {
    // In a small and dense graph there may be no such node. Then any node must do.
    for (int tries = 0; tries < 20; ++tries) {
      const int64_t drawn = random.Below(count);
      other = members ? (*members)[drawn] : static_cast<int32_t>(drawn);
      if (other == ends[0] || other == ends[1] || graph.Joins(ends[0], other)) continue;
      if (training || !hidden_->Joins(ends[0], other)) break;
    }
  }
}

}  // namespace starling
