// What data sets have in addition whose examples are nodes or edges of one undirected graph.
//
// Such a data set samples neighbourhoods itself, in Dataset::Read. A batch holds the nodes around
// its examples, n of them with e edges, in these fields:
//
//   features  F32 [n, D]       the examples' own nodes first, then hop by hop
//   edges     I64 [e, 2]       to, from: rows of `features`. A message goes from the second one
//                              to the first. Ascending in `to`
//   degree    F32 [n]          how many neighbours a node has in the graph, drawn or not
//   node      I64 [n]          which nodes of the graph the rows are
//   label     I64 [size]       if the examples are nodes: their classes
//   pairs     I64 [size, 2+k]  if they are edges: rows of the source, of the target, and of k
//                              others, among which the target shall be found
//
// A data set whose config names no fan-out has no neighbourhoods. Its fields are `features` [size,
// D] and `label`, which every classifier takes.
#ifndef DATA_GRAPH_H_
#define DATA_GRAPH_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "data/dataset.h"

namespace starling {

// The neighbours of node v are neighbours()[offsets()[v]] to neighbours()[offsets()[v + 1] - 1], in
// ascending order. Every edge stands in the lists of both its ends. There are no loops.
class GraphData {
 public:
  virtual ~GraphData() = default;

  virtual absl::Span<const int64_t> offsets() const = 0;  // one more than there are nodes
  virtual absl::Span<const int32_t> neighbours() const = 0;

  // Returns the node that a training example is, or both ends of the edge that it is.
  virtual absl::Span<const int32_t> NodesOf(int64_t example) const = 0;

  // Copies the features of these nodes into `rows`, F32 [nodes.size(), D], in the same order.
  virtual void CopyFeatures(absl::Span<const int32_t> nodes, Buffer rows) const = 0;

  // Returns the same data as workers see them that have a part of the graph each. part[v] is the
  // worker that has node v. In training there are no edges between two parts, so a worker's
  // examples reach no node of another one. Validation and test data do not change. The result
  // shares features and examples with this data set, and may outlive it.
  virtual std::shared_ptr<const Dataset> Within(std::vector<int32_t> part) const = 0;

  // Returns what users should know of how their graph was read, a sentence each.
  virtual std::vector<std::string> reading_notes() const { return {}; }

  int64_t nodes() const { return static_cast<int64_t>(offsets().size()) - 1; }
};

}  // namespace starling

#endif  // DATA_GRAPH_H_
