#include "data/datasets/graph_file/graph_tables.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/files/mapped_file.h"
#include "core/files/table.h"
#include "core/status.h"
#include "data/graphs/adjacency.h"

namespace starling {
namespace {

constexpr int32_t kMostFeatures = 10000000;
constexpr int64_t kMostNumbers = int64_t{1} << 31;  // 8 GiB of features

using Row = std::vector<std::string>;

// Returns where `header` has the columns `names`, or nothing unless it has each once.
std::vector<size_t> ColumnPlaces(const Row& names, Row header) {
  for (std::string& name : header) absl::AsciiStrToLower(&name);
  std::vector<size_t> places;
  for (const std::string& name : names) {
    if (std::count(header.begin(), header.end(), name) != 1) return {};
    places.push_back(std::find(header.begin(), header.end(), name) - header.begin());
  }
  return places;
}

// Passes the rows of a table to `take`, and puts file and line in front of its errors. A first row
// without a number is a header. If it has all `names`, they tell the columns and their order.
absl::Status ReadRows(const std::string& path, const Row& names,
                      const std::function<absl::Status(const TableReader&, const Row&)>& take) {
  ASSIGN_OR_RETURN(const auto file, MappedFile::Open(path));
  auto table = TableReader::Open(file->bytes(), file.get());
  RETURN_IF_ERROR(WithContext(table.status(), path));
  if (!table->doubt().empty()) {
    return absl::InvalidArgumentError(absl::StrCat(path, ": ", table->doubt()));
  }
  std::vector<size_t> places;
  bool is_first = true;
  for (Row cells, chosen; table->Next(&cells);) {
    if (table->may_be_comment()) continue;
    const auto has_digit_in_front = [](const std::string& cell) {
      return !cell.empty() && (absl::ascii_isdigit(cell[0]) || LooksLikeNumber(cell));
    };
    if (std::exchange(is_first, false) &&
        std::none_of(cells.begin(), cells.end(), has_digit_in_front)) {
      places = ColumnPlaces(names, cells);
      continue;
    }
    chosen.clear();
    for (const size_t place : places) {
      if (place < cells.size()) chosen.push_back(cells[place]);
    }
    const absl::Status taken = take(*table, places.empty() ? cells : chosen);
    if (!taken.ok()) return WithContext(taken, absl::StrCat(path, ", line ", table->line()));
  }
  return absl::OkStatus();
}

// Returns a whole number below `end`.
absl::StatusOr<int32_t> Number(const TableReader& table, absl::string_view what,
                               absl::string_view text, int64_t end) {
  const int64_t number = table.WholeNumber(std::string(text)).value_or(-1);
  if (number >= 0 && number < end) return static_cast<int32_t>(number);
  return absl::InvalidArgumentError(
      absl::StrCat(what, " is \"", text, "\"; it must be a whole number from 0 to ", end - 1));
}

// Returns the two ends of every edge.
absl::StatusOr<std::vector<int32_t>> ReadEdges(const std::string& path, int64_t nodes) {
  std::vector<int32_t> ends;
  const auto take = [&](const TableReader& table, const Row& cells) -> absl::Status {
    // Lists that were typed by hand mix tabs and blanks, and have comments behind edges.
    const std::string line = absl::StrJoin(cells, " ");
    const size_t comment = std::min(line.find('#'), line.size());
    const absl::string_view text = line;
    const std::vector<absl::string_view> words =
        absl::StrSplit(StartsComment(text.substr(comment)) ? text.substr(0, comment) : text,
                       absl::ByAnyChar(" \t"), absl::SkipEmpty());
    if (words.size() != 2) {
      return absl::InvalidArgumentError(absl::StrCat(
          "there is \"", absl::StripAsciiWhitespace(line), "\"; an edge is two nodes"));
    }
    for (const absl::string_view word : words) {
      ASSIGN_OR_RETURN(const int32_t node, Number(table, "a node", word, nodes));
      ends.push_back(node);
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(ReadRows(path, {"source", "target"}, take));
  if (!ends.empty()) return ends;
  return absl::InvalidArgumentError(absl::StrCat(
      path, " has no edges; if the graph is meant to have none, write the one line \"0 0\""));
}

// Returns the split with this name, 3 for "none", or -1.
int SplitNamed(absl::string_view cell) {
  const std::string name = absl::AsciiStrToLower(cell);
  if (name == "train") return 0;
  if (name == "validation" || name == "valid" || name == "val") return 1;
  if (name == "test") return 2;
  return name == "none" || name.empty() ? 3 : -1;
}

}  // namespace

absl::StatusOr<GraphContents> ReadGraphTables(const std::string& directory) {
  GraphContents contents;
  std::vector<std::vector<int32_t>> words;  // by node
  RETURN_IF_ERROR(ReadRows(
      absl::StrCat(directory, "/nodes.tsv"), {"node", "class", "split", "features"},
      [&](const TableReader& table, const Row& cells) -> absl::Status {
        const auto node = static_cast<int64_t>(words.size());
        if (cells.size() != 4) {
          return absl::InvalidArgumentError(
              absl::StrCat("there are ", cells.size(),
                           " columns; a node has 4: its number, class, split and features"));
        }
        if (table.WholeNumber(cells[0]) != node) {
          return absl::InvalidArgumentError(absl::StrCat(
              "it is node \"", cells[0], "\"; nodes stand in order, and this is node ", node));
        }
        const int split = SplitNamed(cells[2]);
        if (split < 0) {
          return absl::InvalidArgumentError(absl::StrCat(
              "the split is \"", cells[2], "\"; it must be train, validation, test or none"));
        }
        if (split < 3) {
          ASSIGN_OR_RETURN(const int32_t label, Number(table, "the class", cells[1], 1 << 20));
          contents.splits[split].nodes.push_back(static_cast<int32_t>(node));
          contents.splits[split].labels.push_back(label);
          contents.classes = std::max<int64_t>(contents.classes, label + 1);
        }
        words.emplace_back();
        for (absl::string_view word : absl::StrSplit(cells[3], ' ', absl::SkipWhitespace())) {
          ASSIGN_OR_RETURN(const int32_t feature, Number(table, "a feature", word, kMostFeatures));
          words.back().push_back(feature);
          contents.width = std::max<int64_t>(contents.width, feature + 1);
        }
        return absl::OkStatus();
      }));
  const auto nodes = static_cast<int64_t>(words.size());
  if (nodes == 0) {
    return absl::InvalidArgumentError(absl::StrCat(directory, "/nodes.tsv has no nodes"));
  }
  ASSIGN_OR_RETURN(const std::vector<int32_t> ends,
                   ReadEdges(absl::StrCat(directory, "/edges.tsv"), nodes));
  contents.graph = MakeAdjacency(nodes, ends);

  if (nodes * contents.width > kMostNumbers) {
    return absl::InvalidArgumentError(
        absl::StrCat(directory, ": ", nodes, " nodes with ", contents.width,
                     " features each are too much for tables; save them as arrays (.npy)"));
  }
  const auto features = std::make_shared<std::vector<float>>(nodes * contents.width);
  for (int64_t v = 0; v < nodes; ++v) {
    for (int32_t word : words[v]) {
      (*features)[v * contents.width + word] = 1.0f / static_cast<float>(words[v].size());
    }
  }
  contents.features = *features;
  contents.memory = features;
  return contents;
}

}  // namespace starling
