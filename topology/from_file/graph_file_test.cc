#include "topology/from_file/graph_file.h"

#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/random/random.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "topology/from_file/weigh_graph.h"
#include "topology/graph.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

std::string ErrorOf(const std::string& text, int workers = 4, bool directed = false) {
  const absl::Status status = ParseGraph(text, "g.txt", workers, directed).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << text;
  return std::string(status.message());
}

EdgeWeights EdgesOf(const std::string& text, int workers, bool directed) {
  const auto graph = ParseGraph(text, "g.txt", workers, directed);
  EXPECT_TRUE(graph.ok()) << graph.status() << "\n" << text;
  return graph.ok() ? graph->weights : EdgeWeights();
}

// Returns the edges of an undirected graph without weights.
UndirectedEdges PlainEdges(const std::string& text, int workers) {
  UndirectedEdges edges;
  for (const auto& [edge, weight] : EdgesOf(text, workers, /*directed=*/false)) {
    EXPECT_EQ(weight, 1) << text;
    AddEdge(edge.first, edge.second, &edges);
  }
  return edges;
}

// A square with one diagonal.
const UndirectedEdges kGraph = {{0, 1}, {0, 2}, {0, 3}, {1, 2}, {2, 3}};

void ExpectIsGraph(const std::string& text) { EXPECT_EQ(PlainEdges(text, 4), kGraph) << text; }

TEST(GraphFile, ReadsListsOfEdges) {
  const std::string plain = "0 1\n0 2\n0 3\n1 2\n2 3\n";
  ExpectIsGraph(plain);
  ExpectIsGraph("# a comment\n\n% one more\n 0\t1  # back\n0 2\n0 3\n1 2\n2 3");
  ExpectIsGraph("\xEF\xBB\xBF" + absl::StrReplaceAll(plain, {{"\n", "\r\n"}}));
  ExpectIsGraph(absl::StrReplaceAll(plain, {{"\n", "\r"}}));
  ExpectIsGraph(absl::StrReplaceAll(plain, {{" ", ","}}));
  ExpectIsGraph(absl::StrReplaceAll(plain, {{" ", ";"}}));
  ExpectIsGraph("source,target\n" + absl::StrReplaceAll(plain, {{" ", ","}}));
  ExpectIsGraph("\"from\",\"to\"\n\"0\",\"1\"\n0,2\n0,3\n1,2\n2,3\n");
  ExpectIsGraph(plain + "1 0\n2 0\n0 2\n");    // both directions, and repeated
  ExpectIsGraph("0 0\n" + plain + "3 3\n");    // from workers to themselves
  ExpectIsGraph("4\n" + plain);                // the number of workers in front
  ExpectIsGraph("4 5\n" + plain);              // and that of edges
  ExpectIsGraph("1 2\n1 3\n1 4\n2 3\n3 4\n");  // numbers from 1
  ExpectIsGraph("4\n1 2\n1 3\n1 4\n2 3\n3 4\n");
  ExpectIsGraph("4 5\n1 2\n1 3\n1 4\n2 3\n3 4\n");
}

TEST(GraphFile, ReadsEdgesWithDataOrWeightsOfOne) {
  const std::string plain = "0 1\n0 2\n0 3\n1 2\n2 3\n";
  for (const std::string behind :
       {" {}", " {'weight': 1.0}", " {'color': '#ff0000', 'weight': np.float64(1.0)}", " 1", " 1.0",
        "\t1.000000e+00"}) {
    ExpectIsGraph(absl::StrReplaceAll(plain, {{"\n", behind + "\n"}}));
  }
  ExpectIsGraph("source,target,weight\n0,1,1\n0,2,1\n0,3,1\n1,2,1\n2,3,1\n");
}

TEST(GraphFile, ReadsListsOfNeighbours) {
  ExpectIsGraph("0 1 2 3\n1 2\n2 3\n3\n");       // networkx.write_adjlist
  ExpectIsGraph("4\n1 2 3\n0 2\n0 1 3\n0 2\n");  // decentralizepy's "adjacency"
  ExpectIsGraph("% METIS\n4 5\n2 3 4\n1 3\n1 2 4\n1 3\n");
  // A ring looks like a list of other edges.
  EXPECT_EQ(PlainEdges("4 4\n2 4\n1 3\n2 4\n1 3\n", 4),
            (UndirectedEdges{{0, 1}, {1, 2}, {2, 3}, {0, 3}}));
  // Worker 2 of METIS' three has an empty line.
  EXPECT_EQ(PlainEdges("3 1\n3\n\n1\n", 3), (UndirectedEdges{{0, 2}}));
}

// The example of METIS' manual, section 4.1.1, with each kind of weights.
TEST(GraphFile, ReadsTheWeightsOfMetis) {
  const EdgeWeights weights = {{{0, 4}, 1}, {{0, 2}, 2}, {{0, 1}, 1}, {{1, 2}, 2},
                               {{1, 3}, 1}, {{2, 3}, 2}, {{2, 4}, 3}, {{3, 5}, 2},
                               {{3, 6}, 5}, {{4, 5}, 2}, {{5, 6}, 6}};
  const std::string edges[] = {"5 1 3 2 2 1", "1 1 3 2 4 1", "5 3 4 2 2 2 1 2", "2 1 3 2 6 2 7 5",
                               "1 1 3 3 6 2", "5 2 4 2 7 6", "6 6 4 5"};
  const auto file = [&](const std::string& head, const std::string& before) {
    std::string text = "% METIS\n7 11 " + head + "\n";
    for (const std::string& line : edges) text += before + line + "\n";
    return text;
  };
  EXPECT_EQ(EdgesOf(file("001", ""), 7, false), weights);
  EXPECT_EQ(EdgesOf(file("1", ""), 7, false), weights);      // as NetworKit writes it
  EXPECT_EQ(EdgesOf(file("011", "4 "), 7, false), weights);  // weights of workers
  EXPECT_EQ(EdgesOf(file("11 3", "1 0 3 "), 7, false), weights);
  EXPECT_EQ(EdgesOf(file("111", "9 4 "), 7, false), weights);  // and their sizes
  ExpectIsGraph("4 5 0\n2 3 4\n1 3\n1 2 4\n1 3\n");
  ExpectIsGraph("4 5 010\n7 2 3 4\n7 1 3\n7 1 2 4\n7 1 3\n");
  EXPECT_THAT(ErrorOf("3 2 1\n2 5\n1 6 3 1\n2 1\n", 3),
              HasSubstr("g.txt:3: this edge has weight 6 here and 5 before"));
}

TEST(GraphFile, ReadsAdjacencyMatrices) {
  const std::string matrix = "0 1 1 1\n1 0 1 0\n1 1 0 1\n1 0 1 0\n";
  ExpectIsGraph(matrix);
  ExpectIsGraph("4\n" + matrix);
  ExpectIsGraph(absl::StrReplaceAll(matrix, {{" ", ","}}));
  ExpectIsGraph(absl::StrReplaceAll(matrix, {{"0", "0.0e+00"}, {"1", "1.0e+00"}}));
  ExpectIsGraph("1 1 1 1\n1 1 1 0\n1 1 1 1\n1 0 1 1\n");
  for (const char* small : {"0 1 1\n1 0 0\n1 0 0\n", "0 1 1\n0 2 1\n", "0 1 1\n2 0 1\n1 0 1\n"}) {
    EXPECT_EQ(PlainEdges(small, 3), (UndirectedEdges{{0, 1}, {0, 2}})) << small;
  }
  EXPECT_THAT(EdgesOf("0 2 1\n2 0 3\n1 3 0\n", 3, false),
              ElementsAre(Pair(Pair(0, 1), 2), Pair(Pair(0, 2), 1), Pair(Pair(1, 2), 3)));
}

TEST(GraphFile, ReadsMatrixMarket) {
  ExpectIsGraph(
      "%%MatrixMarket matrix coordinate pattern symmetric\n%\n4 4 5\n2 1\n3 1\n4 1\n3 2\n"
      "4 3\n");
  ExpectIsGraph(
      "%%MatrixMarket matrix array integer general\n%\n4 4\n0\n1\n1\n1\n1\n0\n1\n0\n1\n1\n"
      "0\n1\n1\n0\n1\n0\n");
  ExpectIsGraph("%%MatrixMarket matrix array real symmetric\n4 4\n0\n1\n1\n1\n0\n1\n0\n0\n1\n0\n");
  const std::string one_way =
      "%%MatrixMarket matrix coordinate real general\n3 3 3\n1 2 .5\n2 3 2\n"
      "3 1 1e0\n";
  EXPECT_THAT(EdgesOf(one_way, 3, /*directed=*/true),
              ElementsAre(Pair(Pair(0, 1), 0.5), Pair(Pair(1, 2), 2), Pair(Pair(2, 0), 1)));
  EXPECT_EQ(ErrorOf(one_way, 3),
            "g.txt: the matrix is not symmetric: 0 in row 1, column 0, but 0.5 in row 0, column 1; "
            "config { directed: true } takes edges with a direction");
  EXPECT_EQ(ErrorOf(one_way, 4), "g.txt: the matrix is for 3 workers, but there are 4");
  EXPECT_EQ(ErrorOf(one_way + "1 1 1\n", 3),
            "g.txt: the matrix has more or fewer numbers than it should; is the file whole?");
  EXPECT_EQ(ErrorOf("%%MatrixMarket matrix coordinate real general\n3 3 1\n1 4 1\n", 3),
            "g.txt:3: expected a row and a column from 1 to 3 and a number, not \"1 4 1\"");
  EXPECT_EQ(
      ErrorOf("%%MatrixMarket matrix coordinate complex hermitian\n1 1 1\n1 1 1 0\n"),
      "g.txt:1: expected a matrix of real numbers, general or symmetric, not \"matrix coordinate "
      "complex hermitian\"");
  EXPECT_THAT(ErrorOf("%%MatrixMarket matrix array real general\n4 5\n1\n"),
              HasSubstr("g.txt:2: expected equal numbers of rows and columns, not \"4 5\""));
}

TEST(GraphFile, DirectedEdgesLeadFromTheFirstWorkerToTheOthers) {
  const auto expected = ElementsAre(Pair(Pair(0, 1), 1), Pair(Pair(0, 2), 1), Pair(Pair(1, 2), 1),
                                    Pair(Pair(2, 0), 1));
  for (const char* text :
       {"0 1\n0 2\n1 2\n2 0\n", "1 2 {}\n1 3 {}\n2 3 {}\n3 1 {}\n", "0 1 2\n1 2\n2 0\n",
        "0 1 1\n0 0 1\n1 0 0\n",
        "# Directed graph: g.txt\n# Nodes: 3 Edges: 4\n# FromNodeId\tToNodeId\n0\t1\n"
        "0\t2\n1\t2\n2\t0\n"}) {
    EXPECT_THAT(EdgesOf(text, 3, /*directed=*/true), expected) << text;
  }
  // Both directions may have weights of their own.
  EXPECT_THAT(EdgesOf("0 1 5\n1 0 2.5\n", 2, /*directed=*/true),
              ElementsAre(Pair(Pair(0, 1), 5), Pair(Pair(1, 0), 2.5)));
}

TEST(GraphFile, ReadsWeights) {
  const auto expected =
      ElementsAre(Pair(Pair(0, 1), 2.5), Pair(Pair(1, 1), 1), Pair(Pair(1, 2), 4));
  for (const char* text :
       {"0 1 2.5\n1 1 1\n1 2 4\n", "source;target;weight\n0;1;2.5\n2;1;4\n1;1;1\n",
        "0 1 {'weight': 2.5}\n1 0 {'weight': 2.5}\n1 1 {}\n"
        "1 2 {'color': '#ff0000', 'weight': np.float64(4.0)}\n",
        "0 2.5 0\n2.5 1 4\n0 4 0\n"}) {
    EXPECT_THAT(EdgesOf(text, 3, /*directed=*/false), expected) << text;
  }
  EXPECT_EQ(ErrorOf("0 1 .5\n1 0 .25\n"), "g.txt:2: this edge has weight 0.25 here and 0.5 before");
  EXPECT_EQ(ErrorOf("0 1 -1\n1 2 1\n"), "g.txt:1: weight -1 is not a number above 0");
  EXPECT_EQ(ErrorOf("0 1 0\n1 2 1\n"), "g.txt:1: weight 0 is not a number above 0");
  EXPECT_THAT(ErrorOf("0 1 nan\n1 2 1\n"), HasSubstr("is not a number above 0"));
  EXPECT_THAT(ErrorOf("0 1 inf\n1 2 1\n"), HasSubstr("is not a number above 0"));
}

TEST(GraphFile, ErrorsNameFileLineAndWhatWouldBeRight) {
  EXPECT_EQ(ErrorOf("0 1\n2 4\n"), "g.txt:2: worker 4 is out of range; the workers are 0 to 3");
  EXPECT_EQ(ErrorOf("1 4\n2 5\n"), "g.txt:2: worker 5 is out of range; the workers are 1 to 4");
  EXPECT_EQ(ErrorOf("0 -1"), "g.txt:1: worker -1 is out of range; the workers are 0 to 3");
  EXPECT_EQ(ErrorOf("\n\n0 ?one # x"),
            "g.txt:3: expected an edge, two worker numbers like \"0 1\", not \"0 ?one \"");
  EXPECT_THAT(ErrorOf("0 99999999999999999999"), HasSubstr("is out of range; there are 4"));
  EXPECT_THAT(ErrorOf("0 1\n0 1 0.5 x"), HasSubstr("not \"0 1 0.5 x\""));
  EXPECT_THAT(ErrorOf("0;1;1,500\n1;2;2\n"), HasSubstr("g.txt:1: a cell is \"1,500\", which may"));
  EXPECT_THAT(ErrorOf("0 2\n1 {}\n2 {}\n"), HasSubstr("not \"1 {}\""));  // write_multiline_adjlist
  for (const char* text : {"", "# nothing", "# nothing\n", "0", "2 2"}) {
    EXPECT_EQ(ErrorOf(text),
              "g.txt: no edges; expected one per line, two worker numbers like \"0 1\"");
  }
  EXPECT_THAT(ErrorOf("anna ben\nben carla\n"),
              HasSubstr("g.txt:1: \"anna\" is a name, but workers have numbers; number them in "
                        "Python: import networkx; networkx.write_edgelist("));
}

TEST(GraphFile, RefusesWhatCouldBeAnotherGraph) {
  EXPECT_EQ(ErrorOf("0 1 0 0\n0 0 1 0\n0 0 0 1\n1 0 0 0\n"),
            "g.txt:2: the matrix is not symmetric: 0 in row 1, column 0, but 1 in row 0, column 1; "
            "config { directed: true } takes edges with a direction");
  EXPECT_EQ(ErrorOf("0 1 0 1\n1 0 1 0\n0 1 0 1\n1 0 1 0\n", 8),
            "g.txt: the matrix is for 4 workers, but there are 8");
  for (const char* text : {"4\n0 1\n1 2\n", "4\n1 3\n0 2\n1 3\n0 2\n", "4 4\n2 4\n1 3\n2 4\n1 3\n",
                           "4 5\n0 1\n0 2\n0 3\n1 2\n2 3\n", "4 5\n1 2\n1 3\n1 4\n2 3\n3 4\n",
                           "4 3\n0 1\n1 2\n2 3\n", "4 4\n0 1 0 1\n1 0 1 0\n0 1 0 1\n1 0 1 0\n"}) {
    EXPECT_EQ(ErrorOf(text, 8), "g.txt:1: the graph has 4 workers, but there are 8") << text;
    EXPECT_EQ(ErrorOf(text, 3), "g.txt:1: the graph has 4 workers, but there are 3") << text;
  }
  const std::string may_be_both =
      "g.txt:1: \"4 3\" may be an edge or count the workers and edges; if it is an edge, put it "
      "last, otherwise leave it out";
  EXPECT_EQ(ErrorOf("4 3\n1 2\n2 3\n1 4\n"), may_be_both);
  EXPECT_EQ(ErrorOf("4 3\n0 1\n1 2\n2 3\n", 5), may_be_both);
  // Here the first line can only be an edge, because there is a worker 4.
  EXPECT_EQ(PlainEdges("4 5\n0 1\n1 2\n2 3\n3 4\n0 4\n", 6).size(), 6u);
  // networkx.write_adjlist of a graph in which everybody sends to two others.
  for (const bool directed : {false, true}) {
    EXPECT_EQ(ErrorOf("0 1 2\n1 2 3\n2 3 0\n3 0 1\n", 4, directed),
              "g.txt:1: \"0 1 2\" may be an edge with its weight or a worker with two neighbours; "
              "write weights like 2.0, or each edge on a line of its own");
  }
  EXPECT_THAT(ErrorOf(",0,1,2\n0,0,1,1\n1,1,0,0\n2,1,0,0\n"), HasSubstr("with index=False"));
  EXPECT_EQ(ErrorOf("from,to,cost\n0,1,2\n1,2,3\n"),
            "g.txt:1: columns must be source, target and perhaps weight, not \"from,to,cost\"");
}

TEST(GraphFile, AHeaderDecidesWhatTheColumnsAre) {
  const auto expected = ElementsAre(Pair(Pair(0, 1), 2), Pair(Pair(1, 2), 3), Pair(Pair(2, 0), 1));
  for (const char* text : {
           "source,target,weight\n0,1,2\n1,2,3\n2,0,1\n",
           "u v weight\n0 1 2\n1 2 3\n2 0 1\n",
           "Weight;Target;Type;Source\n2,0;1;x;0\n3,0;2;x;1\n1,0;0;x;2\n",
           ",source,target,weight\n0,0.0,1.0,2\n1,1.0,2.0,3\n2,2.0,0.0,1\n",
           "Our cluster,,\n,,\nfrom,to,weight\n0,1,2 # fast\n1,2,3\n2,0,1\n",
           "0.0e+00 1.0e+00 2.0e+00\n1.0e+00 2.0e+00 3.0e+00\n2.0e+00 0.0e+00 1.0e+00\n",
       }) {
    EXPECT_THAT(EdgesOf(text, 4, /*directed=*/true), expected) << text;
  }
  ExpectIsGraph("id,from,to\n0,0,1\n1,0,2\n2,0,3\n3,1,2\n4,2,3\n");
  ExpectIsGraph("node neighbours\n0 1 2 3\n1 2\n2 3\n");
  ExpectIsGraph("0,1,2,3\n1,2,,\n2,3,,\n");
}

TEST(GraphFile, DecimalCommasNameNoWorkers) {
  for (const char* text : {"0;1;2,3\n1;2;0,3\n", "0\t1\t2,3\n1\t2\t0,3\n"}) {
    EXPECT_THAT(EdgesOf(text, 4, /*directed=*/true),
                ElementsAre(Pair(Pair(0, 1), 2.3), Pair(Pair(1, 2), 0.3)));
  }
  ExpectIsGraph("0\t1,2,3\n1\t2\n2\t3\n");
}

TEST(GraphFile, BlamesTheLineThatIsNoEdge) {
  EXPECT_THAT(ErrorOf("source,target\n"), HasSubstr("no edges"));
  EXPECT_THAT(ErrorOf("source,target,weight\n,,Gb/s\n0,1,2\n"), HasSubstr("g.txt:2: column"));
  EXPECT_THAT(ErrorOf("0 1 0.5\n1 2 0.5\n---\n"), HasSubstr("g.txt:3: expected an edge"));
}

TEST(GraphFile, TabsMayIndentAndAlign) {
  ExpectIsGraph("\t0\t1\n\t0\t2\n\t0\t3\n\t1\t2\n\t2\t3\n");
  ExpectIsGraph("\t0 1 2 3\n\t1 2\n\t2 3\n");
  ExpectIsGraph("from\tto\n0\t1\n0 2\n0\t3\n1\t2\n2\t3\n");
}

TEST(GraphFile, AMissingWeightMakesNoOtherGraph) {
  EXPECT_EQ(ErrorOf("source,target,weight\n0,1,3\n1,2,\n2,3,1\n"), "g.txt:3: the weight is empty");
  EXPECT_EQ(ErrorOf("source target weight\n0 1 3\n1 2\n2 3 1\n"),
            "g.txt:3: there are 2 cells, but 3 columns");
  for (const char* text : {"0,1,3\n1,2,\n2,3,1\n", "0\t1\t3\n1\t2\t\n2\t3\t1\n"}) {
    EXPECT_THAT(ErrorOf(text), HasSubstr("g.txt:2: cell 3 is empty"));
  }
  for (const char* text : {"0 1 0.5\n1 2\n2 3 0.5\n", "0 1 3\n1 2\n0 3 1\n"}) {
    EXPECT_EQ(ErrorOf(text), "g.txt:2: \"1 2\" has no weight, but most other edges have one");
  }
  EXPECT_THAT(ErrorOf("source,target\n0,1\n#N/A,2\n"), HasSubstr("g.txt:3: column \"source\" is"));
}

TEST(GraphFile, SaysHowPythonTurnsOtherFormatsIntoEdges) {
  EXPECT_EQ(ErrorOf("<?xml version='1.0'?>\n<graphml xmlns="),
            "g.txt is in GraphML, which is not read; write it as an edge list in Python: import "
            "networkx; networkx.write_edgelist(networkx.relabel_nodes(G := networkx.DiGraph("
            "networkx.read_graphml(\"g.txt\")), {n: i for i, n in enumerate(sorted(G, key=lambda "
            "n: int(n) if str(n).isdigit() else -1))}), \"graph.txt\")");
  const std::pair<std::string, const char*> cases[] = {
      {"graph [ node [ id 0 label \"{Hill}\" ] ]", "multigraph 1 \", 1), label=\"id\")"},
      {"# ours\ngraph [ node [ id 0 label \"7\" ] ]", "multigraph 1 \", 1))"},
      {"<?xml version='1.0'?>\n<gexf xmlns=", "read_gexf"},
      {R"({"nodes": [], "edges": [{"source": 0}]})", "import json, networkx; "},
      {R"({"nodes": [], "links": [{"source": 0}]})", "edges=J[\"links\"]"},
      {R"({"edges": [[0, 1]]})", "for a, b, *w in json.load"},
      {"{\"nodes\": [" + std::string(2000, ' ') + "], \"adjacency\": []}", "adjacency_graph(json"},
      {R"({"0": [1]})", "parse_int=str"},
      {"{0: [1]}", "import ast, networkx; "},
      {"*Vertices 4\n1 a\n*Edges\n1 2\n", "parse_pajek"},
      {"*Vertices 4\n*Edges\n1 2\n", "read_edgelist"},
      {">>graph6<<E{OO", "read_graph6"},
      {"# 0\n1 2\n3 3\n# 1\n2 1\n", "import igraph, networkx; "},
      {"/* Created by igraph 1.0.0 */\ngraph {\n  0;\n  0 -- 1;\n}\n", "read_dot"},
      {"graph {\n0 [name=a];\n}\n", "import io, networkx; "},
      {R"([["New York", "Bonn"]])", "in ast.literal_eval("},
      {"strict graph {\n0 -- 1\n}\n", "read_dot"},
      {"// ours\ndigraph G {\na -> b [weight=2]\n}\n", "read_dot"},
      {"\x93NUMPY\x01 'shape': (4, 4)", "numpy.load(\"g.txt\").astype(float)"},
      {"\x93NUMPY\x01 'shape': (2, 5)", ".T.astype(int)"},
      {"PK\x03\x04 format.npy", "import networkx, scipy.sparse; "},
      {"PK\x03\x04 arr_0.npy", "import networkx, numpy; "},
      {"PK\x03\x04 xl/workbook.xml", "save it as CSV"},
      {"\x80\x04\x95", "import networkx, pickle; "},
      {"\xff\xfe"
       "0",
       "read_text(\"utf-16\")"},
      {"[[0. 1.]\n [1. 0.]]\n", "prints a matrix"},
      {"[[0, 1], [1, 2], [2, 3]]", "prints a list of edges"},
      {"[(0, 1), (1, 2)]", "ast.literal_eval(open(\"g.txt\""},
      {"source,target\nanna,ben\n", "splitlines()[1:], skipinitialspace=True, delimiter=\",\")"},
      {"anna ben 2\nben carla 3\n", "{\"weight\": r[2]}"},
  };
  for (const auto& [text, reader] : cases) EXPECT_THAT(ErrorOf(text), HasSubstr(reader));
}

TEST(GraphFile, TheLineOfPythonFindsTheFileAndKeepsIt) {
  const auto error = [](const char* file) {
    return std::string(ParseGraph(">>graph6<<E{OO", file, 4, false).status().message());
  };
  EXPECT_THAT(error("a\"b\\$1"), HasSubstr("read_graph6(\"a\\\"b\\\\$1\")"));
  EXPECT_THAT(error("~/g"), HasSubstr("read_graph6(os.path.expanduser(\"~/g\"))"));
  EXPECT_THAT(error("./graph.txt"), testing::EndsWith("\"edges.txt\")"));
}

TEST(GraphFile, ReadsWhatTheLineOfPythonWrites) {
  EXPECT_THAT(EdgesOf("0 1 {'label': 'a,\"b', 'weight': '\"2.5\"'}\n1 0 {'weight': '2.5'}\n"
                      "1 2 {'note': '1,5;;'}\n2 1 {}\n",
                      3, /*directed=*/false),
              ElementsAre(Pair(Pair(0, 1), 2.5), Pair(Pair(1, 2), 1)));
}

TEST(GraphFile, ShowsStrangeBytesReadablyAndCut) {
  const std::string message = ErrorOf(std::string("\0\x01\xff", 3) + std::string(100, 'x'));
  EXPECT_THAT(message, HasSubstr("\\x00\\x01\\xff"));
  EXPECT_THAT(message, HasSubstr("...\""));
  EXPECT_LT(message.size(), 200u);
}

TEST(GraphFile, SurvivesRandomBytes) {
  // Tries arbitrary bytes, and bytes that often occur in graphs.
  const std::string common = "0123 \t\n\r#-+.x,;{";
  for (int64_t trial = 0; trial < 5000; ++trial) {
    Random random(StreamKey(1, Purpose::kTest, 0, trial));
    std::string text(random.Below(60), ' ');
    for (char& c : text) {
      c = trial % 2 == 0 ? static_cast<char>(random.Below(256))
                         : common[random.Below(static_cast<int64_t>(common.size()))];
    }
    const bool directed = random.Below(2) == 1;
    const auto graph = ParseGraph(text, "g.txt", 4, directed);
    // WeighGraph CHECK-fails if an edge or a weight is not legal.
    const absl::Status status =
        graph.ok() ? WeighGraph(*graph, "g.txt", 4).status() : graph.status();
    if (status.ok()) continue;
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(std::string(status.message()), testing::StartsWith("g.txt"));
  }
}

}  // namespace
}  // namespace starling
