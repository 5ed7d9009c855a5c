#include "topology/from_file/conversion.h"

#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"

namespace starling {

std::string PythonLine(absl::string_view statement, absl::string_view file) {
  std::vector<absl::string_view> modules;
  for (const absl::string_view name : {"ast", "csv", "igraph", "io", "json", "networkx", "numpy",
                                       "pathlib", "pickle", "re", "scipy.sparse"}) {
    if (absl::StrContains(statement, absl::StrCat(name, "."))) modules.push_back(name);
  }
  std::string path = absl::StrCat(
      "\"", absl::StrReplaceAll(file, {{"\\", "\\\\"}, {"\"", "\\\""}, {"\n", "\\n"}}), "\"");
  if (absl::StartsWith(file, "~")) {
    modules.emplace_back("os");
    path = absl::StrCat("os.path.expanduser(", path, ")");
  }
  const bool is_taken = file.substr(file.rfind('/') + 1) == "graph.txt";
  return absl::StrCat(
      "import ", absl::StrJoin(modules, ", "), "; ",
      absl::StrReplaceAll(statement,
                          {{"$0", path}, {"$1", is_taken ? "\"edges.txt\"" : "\"graph.txt\""}}));
}

// convert_node_labels_to_integers would permute the workers of a file that lists "2" before "1",
// or, if it sorts, of one that has "10".
std::string EdgeListLine(absl::string_view graph, absl::string_view file) {
  return PythonLine(
      absl::StrCat("networkx.write_edgelist(networkx.relabel_nodes(G := networkx.DiGraph(", graph,
                   "), {n: i for i, n in enumerate(sorted(G, key=lambda n: int(n) if "
                   "str(n).isdigit() else -1))}), $1)"),
      file);
}

}  // namespace starling
