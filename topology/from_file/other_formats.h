// Recognises graphs in the formats of other programs that Python can turn into edge lists.
#ifndef TOPOLOGY_FROM_FILE_OTHER_FORMATS_H_
#define TOPOLOGY_FROM_FILE_OTHER_FORMATS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "topology/from_file/lines.h"

namespace starling {

// Returns INVALID_ARGUMENT if `text`, the contents of `file`, is in DOT, GML, GraphML, GEXF, JSON,
// Pajek, graph6, sparse6, LGL, numpy's or scipy's binary format, or was pickled or printed by
// Python. The message has a line of Python that writes the graph as an edge list. Returns OK for
// everything else.
absl::Status CheckIsNoOtherFormat(absl::string_view text, absl::string_view file);

// Returns such a line for the edges or lists of neighbours in `lines`, which have names in place
// of numbers. There is at least one line.
std::string LineThatNumbersNames(const std::vector<Line>& lines, absl::string_view file);

}  // namespace starling

#endif  // TOPOLOGY_FROM_FILE_OTHER_FORMATS_H_
