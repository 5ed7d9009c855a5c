// Reads graphs over workers from text files, in the forms in which people have them.
//
// An edge on each line, as SNAP and networkx write them. Behind it there may be a weight, or the
// data that networkx puts into braces:
//
//   0 1
//   1 2 {}
//   2 3 {'weight': 1.5}
//
// A worker and its neighbours on each line (networkx.write_adjlist):
//
//   0 1 3
//   1 2
//
// The adjacency matrix, or a mixing matrix (numpy.savetxt):
//
//   0 1 0 1
//   1 0 1 0
//   0 1 0 1
//   1 0 1 0
//
// The number of workers, with or without the number of edges, and then a line for each worker with
// its neighbours (METIS with all its weights, and decentralizepy's "adjacency", neighbour_lists.h):
//
//   4 4
//   2 4
//   1 3
//   2 4
//   1 3
//
// A sparse or dense matrix in Matrix Market's format (matrix_market.h).
//
// Words are separated by spaces, tabs, commas or semicolons. '#' and '%' start a comment. A
// header (edge_table.h), the same numbers of workers and edges in front of a list of edges
// (decentralizepy's "edges"), a byte order mark and Windows line ends are fine. Edges may occur
// several times. Numbers start at 1 if the number of workers occurs and 0 does not, and else at 0.
#ifndef TOPOLOGY_FROM_FILE_GRAPH_FILE_H_
#define TOPOLOGY_FROM_FILE_GRAPH_FILE_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "topology/graph.h"

namespace starling {

// What a file says about the workers 0, 1, ...
struct FileGraph {
  bool directed = false;
  // By (from, to) if the graph is directed, and else by (a, b) with a <= b. An edge of a worker to
  // itself is there if the file has it. All weights are above 0, and 1 where the file has none.
  EdgeWeights weights;
  int first = 0;  // what the file calls worker 0
};

// Returns the graph `text` over the workers 0..workers-1, of whom there are at least two. The file
// need not name all. If the graph is `directed`, the worker that comes first in a line or has the
// row of a matrix sends to the others. Otherwise edges have no direction, and a matrix must be
// symmetric.
//
// INVALID_ARGUMENT names `file`, where possible the line, what stands there and what would be
// right. For files in formats of other programs it has a line of Python that writes an edge
// list.
absl::StatusOr<FileGraph> ParseGraph(absl::string_view text, absl::string_view file, int workers,
                                     bool directed);

}  // namespace starling

#endif  // TOPOLOGY_FROM_FILE_GRAPH_FILE_H_
