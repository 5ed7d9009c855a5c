#include "topology/from_file/graph_file.h"

#include <algorithm>
#include <climits>
#include <cmath>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/files/plain_text.h"
#include "core/files/table.h"
#include "core/status.h"
#include "topology/from_file/edge_table.h"
#include "topology/from_file/lines.h"
#include "topology/from_file/matrix_market.h"
#include "topology/from_file/neighbour_lists.h"
#include "topology/from_file/other_formats.h"

namespace starling {
namespace {

// Reads the weight from networkx' data. Without one it is 1. Numpy's numbers may look like
// np.float64(0.5), and those from DOT like '"0.5"'.
bool ReadWeight(absl::string_view data, double* weight) {
  *weight = 1;
  const size_t key = data.find("'weight':");
  if (key == absl::string_view::npos) return true;
  absl::string_view value = data.substr(key + 9);
  value = value.substr(0, value.find_first_of(",})"));
  value.remove_prefix(value.find('(') + 1);
  return absl::SimpleAtod(absl::StrReplaceAll(value, {{"'", ""}, {"\"", ""}}), weight);
}

bool IsName(absl::string_view word) {
  return absl::ascii_isalpha(static_cast<unsigned char>(word[0])) || word[0] == '_';
}

class GraphReader {
 public:
  GraphReader(absl::string_view file, int workers, bool directed)
      : file_(file), workers_(workers), directed_(directed) {}

  absl::StatusOr<FileGraph> Read(absl::string_view text) {
    if (IsMatrixMarket(text)) {
      ASSIGN_OR_RETURN(const auto matrix, ParseMatrixMarket(text, file_, workers_));
      RETURN_IF_ERROR(AddMatrix(matrix));
      return Graph();
    }
    lines_ = LinesOf(text);
    if (const auto lists = ReadNeighbourLists(lines_)) {
      if (lists->workers != workers_) return OtherWorkers(lines_[0], lists->workers);
      edges_ = lists->edges;
      return Graph();
    }
    lines_.erase(
        std::remove_if(lines_.begin(), lines_.end(),
                       [](const Line& line) { return line.words.empty() && line.data.empty(); }),
        lines_.end());
    ASSIGN_OR_RETURN(auto table, ReadEdgeTable(file_, &lines_));
    if (table) {
      edges_ = *std::move(table);
      return Graph();
    }
    RETURN_IF_ERROR(SkipCounts());
    const std::vector<double> matrix = Matrix();
    RETURN_IF_ERROR(matrix.empty() ? ReadEdges() : AddMatrix(matrix));
    return Graph();
  }

 private:
  // `line` is the number of the line, or 0 if the whole file is meant.
  absl::Status Error(int64_t line, absl::string_view problem) const {
    return absl::InvalidArgumentError(
        absl::StrCat(file_, line > 0 ? absl::StrCat(":", line) : "", ": ", problem));
  }

  absl::Status NoEdge(const Line& line) const {
    return Error(
        line.number,
        absl::StrCat("expected an edge, two worker numbers like \"0 1\", not ", Quoted(line.text)));
  }

  absl::Status OtherWorkers(const Line& line, int workers) const {
    return Error(line.number,
                 absl::StrCat("the graph has ", workers, " workers, but there are ", workers_));
  }

  absl::Status SkipCounts();
  std::vector<double> Matrix() const;
  absl::Status AddMatrix(const std::vector<double>& matrix);
  bool MayListNeighbours() const;
  absl::Status CheckNoWeightIsMissing() const;
  absl::Status ReadEdges();
  absl::StatusOr<FileGraph> Graph() const;

  const absl::string_view file_;
  const int workers_;
  const bool directed_;
  std::vector<Line> lines_;
  std::vector<FileEdge> edges_;
};

// Removes a first line that counts the workers, or the workers and the edges.
absl::Status GraphReader::SkipCounts() {
  if (lines_.size() < 2 || lines_[0].words.size() > 2) return absl::OkStatus();
  const Line& counts = lines_[0];
  int workers, edges = 0;
  if (counts.words.empty() || !absl::SimpleAtoi(counts.words[0], &workers) ||
      !absl::SimpleAtoi(counts.words.back(), &edges)) {
    return absl::OkStatus();
  }
  double largest = 0;
  bool from_one = true;
  for (size_t i = 1; i < lines_.size(); ++i) {
    for (absl::string_view word : lines_[i].words) {
      double number;
      if (!absl::SimpleAtod(word, &number)) return absl::OkStatus();
      largest = std::max(largest, number);
      if (number == 0) from_one = false;
    }
  }
  if (workers < largest) return absl::OkStatus();
  if (counts.words.size() == 2) {
    if (edges != static_cast<int64_t>(lines_.size()) - 1 || (!from_one && workers == largest)) {
      return absl::OkStatus();
    }
    // As an edge, the line would belong to a graph in which it names the last worker.
    const int last = from_one ? workers_ : workers_ - 1;
    if (workers != edges && std::max(workers, edges) == last) {
      return Error(counts.number,
                   absl::StrCat(Quoted(counts.text),
                                " may be an edge or count the workers and edges; if it is "
                                "an edge, put it last, otherwise leave it out"));
    }
  }
  if (workers != workers_) return OtherWorkers(counts, workers);
  lines_.erase(lines_.begin());
  return absl::OkStatus();
}

// Returns the numbers of a matrix, row by row, or nothing if the file has none.
std::vector<double> GraphReader::Matrix() const {
  const size_t n = lines_.size();
  std::vector<double> matrix;
  bool integers = true, may_be_edges = true;
  for (const Line& line : lines_) {
    if (line.words.size() != n) return {};
    for (size_t i = 0; i < n; ++i) {
      int integer;
      if (!absl::SimpleAtod(line.words[i], &matrix.emplace_back())) return {};
      const bool is_integer = absl::SimpleAtoi(line.words[i], &integer);
      integers &= is_integer;
      may_be_edges &= i == 2 ? matrix.back() != 0 : is_integer;
    }
  }
  if (n > 3) return matrix;
  // Two edges, and three edges with weights, have as many columns as lines, too. But edges have
  // workers for their ends and no weight of 0, and those that connect three workers name worker 2.
  if (n != static_cast<size_t>(workers_) || (n == 2 && integers)) return {};
  if (n == 2 || !may_be_edges) return matrix;
  for (size_t i = 0; i < n; ++i) {
    for (size_t j = 0; j < n; ++j) {
      const double weight = matrix[i * n + j];
      if (weight > 1 || (!directed_ && weight != matrix[j * n + i])) return {};
    }
  }
  return matrix;
}

// Adds the edges of a matrix with a row for each worker. If the lines of the file are its rows,
// they are named in errors.
absl::Status GraphReader::AddMatrix(const std::vector<double>& matrix) {
  const size_t n = workers_;
  if (matrix.size() != n * n) {
    return Error(
        0, absl::StrCat("the matrix is for ", lines_.size(), " workers, but there are ", workers_));
  }
  for (size_t i = 0; i < n; ++i) {
    const int64_t line = lines_.empty() ? 0 : lines_[i].number;
    for (size_t j = 0; j < (directed_ ? n : i + 1); ++j) {
      const double weight = matrix[i * n + j], back = matrix[j * n + i];
      if (!directed_ && !(std::abs(weight - back) < 1e-6)) {
        return Error(
            line, absl::StrCat("the matrix is not symmetric: ", weight, " in row ", i, ", column ",
                               j, ", but ", back, " in row ", j, ", column ", i,
                               "; config { directed: true } takes edges with a direction"));
      }
      if (weight == 0) continue;
      edges_.push_back({line, static_cast<int>(i), static_cast<int>(j), weight});
    }
  }
  return absl::OkStatus();
}

// Returns whether lines of three numbers, which look like edges with weights, could also be a
// worker and two neighbours each: every worker has one line, and its words are different workers.
bool GraphReader::MayListNeighbours() const {
  std::set<int> listed;
  for (const Line& line : lines_) {
    std::set<int> workers;
    for (absl::string_view word : line.words) {
      int worker;
      if (!absl::SimpleAtoi(word, &worker) || worker < 0 || worker > workers_) return false;
      workers.insert(worker);
      if (workers.size() == 1) listed.insert(worker);
    }
    if (workers.size() < line.words.size()) return false;
  }
  return listed.size() == lines_.size() && listed.size() == static_cast<size_t>(workers_);
}

// Edges with weights look like lists of neighbours as soon as one lacks its weight. But such lists
// have whole numbers only, and one line for each worker.
absl::Status GraphReader::CheckNoWeightIsMissing() const {
  std::set<absl::string_view> leading;
  const Line* shorter = nullptr;
  size_t with_three = 0;
  bool may_be_lists = true;
  for (const Line& line : lines_) {
    if (line.words.size() < 2 || line.words.size() > 3) return absl::OkStatus();
    may_be_lists &= leading.insert(line.words[0]).second;
    if (line.words.size() == 3) {
      ++with_three;
      may_be_lists &= line.words[2].find_first_of(".eE") == absl::string_view::npos;
    } else if (shorter == nullptr) {
      shorter = &line;
    }
  }
  if (shorter == nullptr || may_be_lists || 2 * with_three <= lines_.size())
    return absl::OkStatus();
  return Error(shorter->number, absl::StrCat(Quoted(shorter->text),
                                             " has no weight, but most other edges have one"));
}

absl::Status GraphReader::ReadEdges() {
  RETURN_IF_ERROR(CheckNoWeightIsMissing());
  // A stray word would make the weights of all other lines look like workers.
  for (const Line& line : lines_) {
    if (line.words.size() == 1 && !IsName(line.words[0]) && !LooksLikeNumber(line.words[0])) {
      return NoEdge(line);
    }
  }
  const bool weighted = std::all_of(lines_.begin(), lines_.end(),
                                    [](const Line& line) { return line.words.size() == 3; });
  if (weighted && !lines_.empty() && MayListNeighbours()) {
    return Error(
        lines_[0].number,
        absl::StrCat(Quoted(lines_[0].text),
                     " may be an edge with its weight or a worker with two neighbours; write "
                     "weights like 2.0, or each edge on a line of its own"));
  }
  for (const Line& line : lines_) {
    const size_t ends = weighted ? 2 : line.words.size();
    std::vector<int> workers(ends);
    for (size_t i = 0; i < ends; ++i) {
      if (absl::SimpleAtoi(line.words[i], &workers[i])) continue;
      // numpy.savetxt writes 1 as 1.0e+00. Among neighbours such a number may be a weight.
      if (double worker = 0;
          ends == 2 && absl::SimpleAtod(line.words[i], &worker) && worker == std::trunc(worker)) {
        if (std::abs(worker) > INT_MAX) {
          return Error(line.number, absl::StrCat("worker ", line.words[i],
                                                 " is out of range; there are ", workers_));
        }
        workers[i] = static_cast<int>(worker);
        continue;
      }
      if (!IsName(line.words[i])) return NoEdge(line);
      return Error(line.number,
                   absl::StrCat(Quoted(line.words[i]),
                                " is a name, but workers have numbers; number them in Python: ",
                                LineThatNumbersNames(lines_, file_)));
    }
    double weight;
    if (!(weighted ? absl::SimpleAtod(line.words[2], &weight) : ReadWeight(line.data, &weight)) ||
        (!line.data.empty() && ends != 2)) {
      return NoEdge(line);
    }
    // A list of neighbours names each worker once. An edge may go from a worker to itself.
    if (ends > 2 && std::set<int>(workers.begin(), workers.end()).size() < ends) {
      return NoEdge(line);
    }
    for (size_t i = 1; i < ends; ++i) {
      edges_.push_back({line.number, workers[0], workers[i], weight});
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<FileGraph> GraphReader::Graph() const {
  bool names_zero = false, names_last = false, joins = false;
  for (const FileEdge& edge : edges_) {
    names_zero |= edge.from == 0 || edge.to == 0;
    names_last |= edge.from == workers_ || edge.to == workers_;
    joins |= edge.from != edge.to;
  }
  FileGraph graph;
  graph.directed = directed_;
  graph.first = names_last && !names_zero ? 1 : 0;
  for (const FileEdge& edge : edges_) {
    for (int end : {edge.from, edge.to}) {
      if (end >= graph.first && end < workers_ + graph.first) continue;
      return Error(edge.line, absl::StrCat("worker ", end, " is out of range; the workers are ",
                                           graph.first, " to ", workers_ - 1 + graph.first));
    }
    if (!(edge.weight > 0) || std::isinf(edge.weight)) {
      return Error(edge.line, absl::StrCat("weight ", edge.weight, " is not a number above 0"));
    }
    std::pair<int, int> ends = {edge.from - graph.first, edge.to - graph.first};
    if (!directed_ && ends.first > ends.second) std::swap(ends.first, ends.second);
    const auto [known, is_new] = graph.weights.emplace(ends, edge.weight);
    if (is_new || std::abs(known->second - edge.weight) <= 1e-6) continue;
    return Error(edge.line, absl::StrCat("this edge has weight ", edge.weight, " here and ",
                                         known->second, " before"));
  }
  if (!joins) return Error(0, "no edges; expected one per line, two worker numbers like \"0 1\"");
  return graph;
}

}  // namespace

absl::StatusOr<FileGraph> ParseGraph(absl::string_view text, absl::string_view file, int workers,
                                     bool directed) {
  text = WithoutByteOrderMark(text);
  RETURN_IF_ERROR(CheckIsNoOtherFormat(text, file));
  ASSIGN_OR_RETURN(const std::string lines,
                   WithDecimalPoints(file, WithLineFeeds(std::string(text))));
  return GraphReader(file, workers, directed).Read(lines);
}

}  // namespace starling
