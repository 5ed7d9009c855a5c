#include "topology/from_file/other_formats.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "topology/from_file/conversion.h"

namespace starling {
namespace {

struct Format {
  std::string name;
  std::string graph;  // the Python expression for the graph in file $0
};

constexpr char kFileText[] = R"(open($0, encoding="utf-8-sig", errors="replace").read())";

// The functions below get a file's text in small letters.

absl::string_view BehindComments(absl::string_view text) {
  while (true) {
    text = absl::StripLeadingAsciiWhitespace(text);
    const bool is_block = absl::StartsWith(text, "/*");
    if (!is_block && !absl::StartsWith(text, "//") && text.substr(0, 1).find_first_of("#%") != 0)
      return text;
    const size_t end = text.find(is_block ? "*/" : "\n");
    if (end == absl::string_view::npos) return "";
    text.remove_prefix(end + (is_block ? 2 : 1));
  }
}

// Published networks repeat labels and edges, which read_gml refuses. Labels count only if they
// number the nodes, as networkx writes them.
Format GmlFormat(absl::string_view text) {
  size_t nodes = 0;
  std::set<int> labels;
  absl::string_view block, before;
  for (const absl::string_view word :
       absl::StrSplit(text, absl::ByAnyChar(" \t\r\n[]\""), absl::SkipEmpty())) {
    if (int label = 0; block == "node" && before == "label" && absl::SimpleAtoi(word, &label)) {
      labels.insert(label);
    }
    if (word == "node" || word == "edge") block = word;
    if (word == "node") ++nodes;
    before = word;
  }
  return {"GML",
          absl::StrCat("networkx.parse_gml(", kFileText, R"(.replace("[", "[ multigraph 1 ", 1))",
                       labels.size() == nodes ? ")" : ", label=\"id\")")};
}

// networkx needs a line for each vertex, which igraph does not write.
Format PajekFormat(absl::string_view text) {
  const size_t end = std::min(text.find('\n', text.find("*vertices")), text.size());
  const bool lists_vertices = !absl::StartsWith(BehindComments(text.substr(end)), "*");
  return {"Pajek's format",
          lists_vertices
              ? absl::StrCat("networkx.parse_pajek(", kFileText, ")")
              : absl::StrCat(
                    R"(networkx.read_edgelist($0, "*", data=[("weight", float)])",
                    absl::StrContains(text, "*arcs") ? ", create_using=networkx.DiGraph)" : ")")};
}

Format DictionaryFormat(absl::string_view text) {
  const auto has = [text](absl::string_view key) {
    return absl::StrContains(text, absl::StrCat("\"", key, "\""));
  };
  constexpr char kJson[] = R"(json.load(open($0, "rb")))";
  if (has("elements"))
    return {"JSON", absl::StrCat("networkx.cytoscape_graph({\"data\": [], **", kJson, "})")};
  if (has("adjacency") && has("nodes")) {
    return {"JSON", absl::StrCat("networkx.adjacency_graph(", kJson, ")")};
  }
  if (has("links") || has("edges")) {
    const char* key = has("links") ? "links" : "edges";
    if (has("nodes") && has("source")) {
      // Which of the two keys networkx reads depends on its version.
      return {"JSON", absl::StrCat("networkx.node_link_graph(dict(J := ", kJson, ", ",
                                   has("links") ? "edges" : "links", "=J[\"", key, "\"]))")};
    }
    const std::string edges = absl::StrCat(kJson, "[\"", key, "\"]");
    if (has("source"))
      return {"JSON", absl::StrCat(R"([(e["source"], e["target"], e) for e in )", edges, "]")};
    return {"JSON",
            absl::StrCat(R"([(a, b, dict(zip(["weight"], w))) for a, b, *w in )", edges, "]")};
  }
  // The keys of JSON are strings, and the neighbours must equal them.
  if (absl::StrContains(text, '"')) return {"JSON", R"(json.load(open($0, "rb"), parse_int=str))"};
  return {"the form in which Python prints a dictionary",
          absl::StrCat("ast.literal_eval(", kFileText, ")")};
}

Format ListFormat(absl::string_view text) {
  if (absl::StrContains(text, "\"source\"")) {
    return {"JSON", R"([(e["source"], e["target"], e) for e in json.load(open($0, "rb"))])"};
  }
  constexpr char kList[] = "the form in which Python prints a list of edges";
  const std::string value = absl::StrCat("ast.literal_eval(", kFileText, ")");
  if (absl::StrContains(text, '{')) return {kList, value};
  const auto weighted = [](absl::string_view edges) {
    return absl::StrCat(R"([(a, b, dict(zip(["weight"], w))) for a, b, *w in )", edges, "]");
  };
  const bool has_names = text[0] == '[' && text.find_first_of("\"'") != absl::string_view::npos;
  if (has_names || absl::StartsWith(absl::StripLeadingAsciiWhitespace(text.substr(1)), "(")) {
    return {kList, weighted(value)};
  }
  const std::string rows =
      absl::StrCat(R"py([row.replace(",", " ").split() for row in re.findall(r"\[([^][]*)\]", )py",
                   kFileText, ")]");
  const absl::string_view first = text.substr(0, text.find(']'));
  const std::vector<absl::string_view> cells = absl::StrSplit(
      first.substr(first.rfind('[') + 1), absl::ByAnyChar(" ,\t\r\n"), absl::SkipEmpty());
  const auto count = static_cast<size_t>(std::count(text.begin(), text.end(), '[')) - 1;
  if (count != cells.size() && (cells.size() == 2 || cells.size() == 3))
    return {kList, weighted(rows)};
  return {"the form in which Python prints a matrix",
          absl::StrCat("numpy.array(", rows, ", float)")};
}

// An array with two columns or two rows, and not both, lists edges.
Format NumpyFormat(absl::string_view text) {
  const absl::string_view header = text.substr(0, 128);
  const bool two_rows = absl::StrContains(header, "(2, "),
             two_columns = absl::StrContains(header, ", 2)");
  return {"numpy's binary format",
          two_rows == two_columns
              ? "numpy.load($0).astype(float)"
              : absl::StrCat("numpy.load($0)", two_rows ? ".T" : "", ".astype(int).tolist()")};
}

std::optional<Format> FormatOfGraph(absl::string_view whole) {
  const absl::string_view text = BehindComments(whole);
  const auto begins = [text](absl::string_view with) { return absl::StartsWith(text, with); };
  const auto has = [text](absl::string_view part) { return absl::StrContains(text, part); };
  const size_t bracket = text.find_first_of("[{");
  // A title such as "Graph of sites" may stand above edges with networkx' data in braces.
  const bool has_braces = bracket != absl::string_view::npos && text[bracket] == '{' &&
                          text.substr(bracket + 1, 1).find_first_of("}'") != 0;
  if (has_braces && (begins("graph") || begins("digraph") || begins("strict"))) {
    if (!has("name=")) return Format{"DOT", "networkx.nx_pydot.read_dot($0)"};
    // igraph gives nodes an attribute `name`, on which pydot fails.
    return Format{"DOT", absl::StrCat("networkx.nx_pydot.read_dot(io.StringIO(", kFileText,
                                      R"(.replace("name=", "title="))))")};
  }
  if (has("[") && has("node") && (begins("graph") || begins("creator"))) return GmlFormat(text);
  if (begins("<") && has("<graphml")) return Format{"GraphML", "networkx.read_graphml($0)"};
  if (begins("<") && has("<gexf")) return Format{"GEXF", "networkx.read_gexf($0)"};
  if (begins("{")) return DictionaryFormat(text);
  if (begins("[") || begins("array(")) return ListFormat(text);
  if (begins("*vertices") || begins("*network")) return PajekFormat(text);
  if (begins(">>graph6<<")) return Format{"graph6", "networkx.read_graph6($0)"};
  if (begins(">>sparse6<<")) return Format{"sparse6", "networkx.read_sparse6($0)"};
  if (absl::StartsWith(whole, "# 0\n") && absl::StrContains(whole.substr(0, 1000), "\n# ")) {
    return Format{
        "LGL",
        R"(igraph.Graph.Read_Lgl($0, directed=False).to_networkx(vertex_attr_hashable="name"))"};
  }
  if (begins("\x93numpy")) return NumpyFormat(text);
  if (begins("pk\x03\x04") && has("format.npy")) {
    return Format{"scipy's binary format", "scipy.sparse.load_npz($0).astype(float)"};
  }
  if (begins("pk\x03\x04") && has(".npy")) {
    return Format{"numpy's binary format", "[*numpy.load($0).values()][0].astype(float)"};
  }
  if (begins("\x80")) return Format{"pickle's format", R"(pickle.load(open($0, "rb")))"};
  return std::nullopt;
}

}  // namespace

absl::Status CheckIsNoOtherFormat(absl::string_view text, absl::string_view file) {
  if (absl::StartsWith(text, "\xff\xfe") || absl::StartsWith(text, "\xfe\xff")) {
    return absl::InvalidArgumentError(absl::StrCat(
        file, " is in UTF-16, which is not read; save it as UTF-8, in Python: ",
        PythonLine(R"(pathlib.Path($1).write_text(pathlib.Path($0).read_text("utf-16"), "utf-8"))",
                   file)));
  }
  const std::string lower = absl::AsciiStrToLower(absl::StripLeadingAsciiWhitespace(text));
  if (const std::optional<Format> format = FormatOfGraph(lower)) {
    return absl::InvalidArgumentError(absl::StrCat(
        file, " is in ", format->name, ", which is not read; write it as an edge list in Python: ",
        EdgeListLine(format->graph, file)));
  }
  if (!absl::StartsWith(text, "PK\x03\x04")) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      file, " is a zip archive or a spreadsheet, which is not read; unpack it, or save it as CSV"));
}

std::string LineThatNumbersNames(const std::vector<Line>& lines, absl::string_view file) {
  const Line& first = lines[0];
  bool is_header = false;
  for (const char* word : {"source", "from", "src", "node1", "u"}) {
    is_header = is_header || (!first.words.empty() && absl::EqualsIgnoreCase(first.words[0], word));
  }
  const int64_t skipped = is_header ? first.number : first.number - 1;
  const std::string text =
      absl::StrCat(kFileText, ".splitlines()", skipped > 0 ? absl::StrCat("[", skipped, ":]") : "");
  const auto has_data = [](const Line& line) { return !line.data.empty(); };
  if (std::any_of(lines.begin(), lines.end(), has_data)) {
    return EdgeListLine(
        absl::StrCat("networkx.parse_edgelist(", text, ", create_using=networkx.DiGraph)"), file);
  }
  const size_t separator = lines.back().text.find_first_of(",;\t");
  std::string rows = absl::StrCat("map(str.split, ", text, ")");
  if (separator != absl::string_view::npos) {
    const char mark = lines.back().text[separator];
    rows = absl::StrCat("csv.reader(", text, ", skipinitialspace=True, delimiter=\"",
                        mark == '\t' ? "\\t" : std::string(1, mark), "\")");
  }
  const std::vector<absl::string_view>& last = lines.back().words;
  double weight = 0;
  const bool weighted = last.size() > 2 && absl::SimpleAtod(last.back(), &weight);
  return EdgeListLine(absl::StrCat(weighted ? R"([(r[0], r[1], {"weight": r[2]}))" : "[(r[0], b)",
                                   " for r in ", rows, R"( if r and r[0][:1] not in "#%")",
                                   weighted ? "]" : " for b in r[1:] if b]"),
                      file);
}

}  // namespace starling
