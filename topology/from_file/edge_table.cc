#include "topology/from_file/edge_table.h"

#include <algorithm>
#include <climits>
#include <cstdint>
#include <initializer_list>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/files/table.h"
#include "core/status.h"

namespace starling {
namespace {

struct Row {
  int64_t line = 0;
  std::vector<std::string> cells;
};

struct Columns {
  size_t source = 0, target = 1;
  std::optional<size_t> weight;
};

absl::Status Error(absl::string_view file, int64_t line, absl::string_view problem) {
  return absl::InvalidArgumentError(absl::StrCat(file, ":", line, ": ", problem));
}

// Returns the lines without comments, each with its number. Blanks between words become commas.
std::string TableText(const std::vector<Line>& lines) {
  std::string text;
  int64_t number = 1;
  // If no word is missing, tabs may only align or indent them.
  const bool aligned = std::all_of(lines.begin(), lines.end(), [&](const Line& line) {
    return line.words.size() == lines[0].words.size();
  });
  // Commas and quotes in networkx' data separate nothing.
  const bool has_separators = std::any_of(lines.begin(), lines.end(), [&](const Line& line) {
    return line.text.find_first_of(aligned ? ",;" : ",;\t") < line.text.size() - line.data.size();
  });
  for (const Line& line : lines) {
    text.append(line.number - number, '\n');
    number = line.number;
    absl::StrAppend(&text,
                    has_separators ? std::string(line.text) : absl::StrJoin(line.words, ","));
  }
  return text;
}

bool HasNumber(const Row& row) {
  return std::any_of(row.cells.begin(), row.cells.end(), [](const std::string& cell) {
    return !cell.empty() && (absl::ascii_isdigit(cell[0]) || LooksLikeNumber(cell));
  });
}

std::optional<size_t> Find(const Row& header, std::initializer_list<absl::string_view> names) {
  for (const absl::string_view name : names) {
    for (size_t i = 0; i < header.cells.size(); ++i) {
      if (absl::EqualsIgnoreCase(header.cells[i], name)) return i;
    }
  }
  return std::nullopt;
}

// Returns nothing if a column of unknown meaning holds numbers, which might be the weights.
std::optional<Columns> ColumnsOf(const Row& header, const Row& first) {
  Columns columns;
  columns.weight = Find(header, {"weight", "weights"});
  const auto source = Find(header, {"source", "from", "src"});
  const auto target = Find(header, {"target", "to", "dst"});
  const size_t size = header.cells.size();
  if (!source || !target) {
    const bool in_order = columns.weight ? size == 3 && *columns.weight == 2 : size == 2;
    return in_order && !header.cells[0].empty() ? std::optional(columns) : std::nullopt;
  }
  columns.source = *source;
  columns.target = *target;
  for (size_t i = 0; i < std::min(size, first.cells.size()) && !columns.weight; ++i) {
    const bool counts_rows = i == Find(header, {"", "id", "index"});
    if (i != source && i != target && !counts_rows && LooksLikeNumber(first.cells[i])) {
      return std::nullopt;
    }
  }
  return columns;
}

absl::StatusOr<FileEdge> EdgeOf(const TableReader& table, const Row& header, const Columns& columns,
                                const Row& row) {
  if (row.cells.size() != header.cells.size()) {
    return absl::InvalidArgumentError(absl::StrCat("there are ", row.cells.size(), " cells, but ",
                                                   header.cells.size(), " columns"));
  }
  FileEdge edge = {row.line, 0, 0, 1};
  for (const size_t column : {columns.source, columns.target}) {
    const std::optional<int64_t> worker = table.WholeNumber(row.cells[column]);
    if (!worker || *worker < INT_MIN || *worker > INT_MAX) {
      return absl::InvalidArgumentError(absl::StrCat("column \"", header.cells[column], "\" is ",
                                                     Quoted(row.cells[column]),
                                                     ", which is not the number of a worker"));
    }
    (column == columns.source ? edge.from : edge.to) = static_cast<int>(*worker);
  }
  if (!columns.weight) return edge;
  const absl::StatusOr<double> weight = table.Number(row.cells[*columns.weight]);
  if (!weight.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("the weight ", weight.status().message()));
  }
  edge.weight = *weight;
  return edge;
}

// Without a header, words are read regardless of their columns, so no cell may be missing.
absl::Status CheckNoGaps(absl::string_view file, const std::vector<Row>& rows) {
  const size_t size = rows[0].cells.size();
  const auto has_size = [&](const Row& row) { return row.cells.size() == size; };
  if (size > 3 || !std::all_of(rows.begin(), rows.end(), has_size)) return absl::OkStatus();
  const bool indented =
      std::all_of(rows.begin(), rows.end(), [](const Row& row) { return row.cells[0].empty(); });
  for (const Row& row : rows) {
    const auto gap = std::find(row.cells.begin() + (indented ? 1 : 0), row.cells.end(), "");
    const auto filled = [](const std::string& cell) { return !cell.empty(); };
    // Spreadsheets pad a first line that counts the workers.
    if (gap == row.cells.end() ||
        (&row == rows.data() && std::none_of(row.cells.begin() + 1, row.cells.end(), filled))) {
      continue;
    }
    return Error(
        file, row.line,
        absl::StrCat("cell ", gap - row.cells.begin() + 1,
                     " is empty; an edge needs two workers, and a weight if others have one"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> WithDecimalPoints(absl::string_view file, std::string text) {
  if (!absl::StrContains(text, ',') || text.find_first_of(";\t") == std::string::npos) return text;
  const std::string numbers = TableText(LinesOf(text));
  auto table = TableReader::Open(numbers);
  if (!table.ok() || table->separator() == ',') return text;
  absl::Status ambiguous;
  for (std::vector<std::string> cells; table->Next(&cells);) {
    // In two columns, the second may list neighbours.
    if (cells.size() == 2 || !std::all_of(cells.begin(), cells.end(), LooksLikeNumber)) return text;
    for (const std::string& cell : cells) {
      const absl::Status number = table->Number(cell).status();
      if (number.ok()) continue;
      ambiguous.Update(Error(file, table->line(), absl::StrCat("a cell ", number.message())));
    }
  }
  RETURN_IF_ERROR(ambiguous);
  std::replace(text.begin(), text.end(), ',', '.');
  return text;
}

absl::StatusOr<std::optional<std::vector<FileEdge>>> ReadEdgeTable(absl::string_view file,
                                                                   std::vector<Line>* lines) {
  const std::string text = TableText(*lines);
  auto table = TableReader::Open(text);
  RETURN_IF_ERROR(WithContext(table.status(), file));
  std::vector<Row> rows;
  for (std::vector<std::string> cells; table->Next(&cells);) rows.push_back({table->line(), cells});
  if (rows.size() == 1 && Find(rows[0], {"source", "from", "src"})) return std::vector<FileEdge>();
  if (rows.size() < 2) return std::nullopt;
  const Row& header = rows[0];
  if (HasNumber(header) || std::none_of(rows.begin() + 1, rows.end(), HasNumber)) {
    if (header.cells[0].empty() && header.cells.size() > 3) {
      return Error(file, header.line,
                   "the first column has no name, so it seems to number the lines; leave it out, "
                   "in pandas with index=False and header=False");
    }
    RETURN_IF_ERROR(CheckNoGaps(file, rows));
    return std::nullopt;
  }
  const auto body = std::find_if(lines->begin(), lines->end(),
                                 [&](const Line& line) { return line.number > header.line; });
  const auto names = static_cast<size_t>(std::count_if(
      header.cells.begin(), header.cells.end(), [](const auto& cell) { return !cell.empty(); }));
  const auto is_wider = [&](const Line& line) {
    return line.words.size() > header.cells.size() || !line.data.empty();
  };
  if (names < 2 || (names == 2 && std::any_of(body, lines->end(), is_wider))) {
    RETURN_IF_ERROR(CheckNoGaps(file, {rows.begin() + 1, rows.end()}));
    lines->erase(lines->begin(), body);
    return std::nullopt;
  }
  const std::optional<Columns> columns = ColumnsOf(header, rows[1]);
  if (!columns) {
    return Error(file, header.line,
                 absl::StrCat("columns must be source, target and perhaps weight, not ",
                              Quoted(absl::StrJoin(header.cells, ","))));
  }
  std::vector<FileEdge> edges;
  for (auto row = rows.begin() + 1; row != rows.end(); ++row) {
    const absl::StatusOr<FileEdge> edge = EdgeOf(*table, header, *columns, *row);
    if (!edge.ok()) return Error(file, row->line, edge.status().message());
    edges.push_back(*edge);
  }
  return edges;
}

}  // namespace starling
