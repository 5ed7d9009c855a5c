// A graph data set in memory: what data/graph.h promises, for any plug-in that knows the graph.
#ifndef DATA_GRAPHS_GRAPH_DATASET_H_
#define DATA_GRAPHS_GRAPH_DATASET_H_

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "data/dataset.h"
#include "data/graph.h"
#include "data/graphs/adjacency.h"

namespace starling {

class Neighbourhood;

// The examples of a split, which are nodes or edges.
struct GraphExamples {
  std::vector<int32_t> nodes;   // the node of every example, or both ends: source, target
  std::vector<int32_t> labels;  // if they are nodes: the class of each
  // If they are edges, among which nodes each target shall be found, one example after the other.
  // If nothing is given, training gets one and an evaluation 100 nodes that Read draws.
  std::vector<int32_t> others;
};

// What a plug-in fills in.
struct GraphContents {
  Adjacency graph;  // without the edges that are predicted in evaluations
  int64_t width = 0;
  absl::Span<const float> features;     // [nodes, width]
  std::shared_ptr<const void> memory;   // what `features` refers to
  int64_t classes = 0;                  // 0 if the examples are edges
  std::array<GraphExamples, 3> splits;  // by split

  // How many neighbours of a node are drawn in training, from the examples outwards. -1 stands for
  // all. If it is empty, there are no neighbourhoods.
  std::vector<int64_t> fanout;

  std::vector<std::string> notes;  // GraphData::reading_notes
};

// Makes the edges of the graph the examples, in place of its nodes. Of ten edges in a row, in
// ascending order, six are for training and two each for validation and test. Those four are to be
// found, so the graph loses them.
void PredictEdges(GraphContents* contents);

class GraphDataset final : public Dataset, public GraphData {
 public:
  // INVALID_ARGUMENT if there is nothing to learn from, or if edges shall be predicted without
  // neighbourhoods.
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(GraphContents contents);

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override;
  uint64_t fingerprint() const override { return fingerprint_; }
  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                    Batch* out) const override;
  absl::Span<const int32_t> labels(Split split) const override { return Of(split).labels; }
  const GraphData* graph() const override { return this; }

  absl::Span<const int64_t> offsets() const override { return training().offsets; }
  absl::Span<const int32_t> neighbours() const override { return training().neighbours; }
  absl::Span<const int32_t> NodesOf(int64_t example) const override {
    return NodesOf(Split::kTrain, example);
  }
  void CopyFeatures(absl::Span<const int32_t> nodes, Buffer rows) const override;
  std::shared_ptr<const Dataset> Within(std::vector<int32_t> part) const override;
  std::vector<std::string> reading_notes() const override { return contents_->notes; }

 private:
  explicit GraphDataset(GraphContents contents);

  // What training sees if every worker has a part of the graph.
  struct Parts {
    Adjacency graph;
    std::vector<int32_t> of;                    // by node
    std::vector<std::vector<int32_t>> members;  // the nodes of every part, if examples are edges
  };

  const GraphExamples& Of(Split split) const { return contents_->splits[static_cast<int>(split)]; }
  const Adjacency& training() const { return parts_ ? parts_->graph : contents_->graph; }
  bool edges() const { return contents_->classes == 0; }
  absl::Span<const int32_t> NodesOf(Split split, int64_t example) const;
  void AddPairs(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                Neighbourhood* around, Batch* out) const;
  void DrawOthers(Split split, int64_t example, uint64_t stream, absl::Span<int32_t> others) const;

  std::shared_ptr<const GraphContents> contents_;
  std::shared_ptr<const Parts> parts_;       // null if training sees the whole graph
  std::shared_ptr<const Adjacency> hidden_;  // the edges that are predicted in evaluations, or null
  DataSpec spec_;
  uint64_t fingerprint_ = 0;
};

}  // namespace starling

#endif  // DATA_GRAPHS_GRAPH_DATASET_H_
