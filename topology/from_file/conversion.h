// Writes the lines of Python that errors offer for turning a graph into a file that is read.
//
// In expressions and statements, $0 stands for the user's file and $1 for the new one.
#ifndef TOPOLOGY_FROM_FILE_CONVERSION_H_
#define TOPOLOGY_FROM_FILE_CONVERSION_H_

#include <string>

#include "absl/strings/string_view.h"

namespace starling {

// Returns `statement` as a line that runs by itself: with its imports, and the paths of `file` and
// of a new file that is not `file`.
std::string PythonLine(absl::string_view statement, absl::string_view file);

// Returns such a line that writes an edge list of `graph`, an expression for anything that
// networkx.DiGraph takes. Nodes that are numbers keep their order, and names get numbers in the
// order of the file. An undirected edge is written in both directions.
std::string EdgeListLine(absl::string_view graph, absl::string_view file);

}  // namespace starling

#endif  // TOPOLOGY_FROM_FILE_CONVERSION_H_
