#include "data/formats/table_titles.h"

#include <algorithm>
#include <cstddef>
#include <vector>

#include "absl/strings/str_split.h"

namespace starling {
namespace {

using TitleCells = std::vector<std::string>;

struct WordTally {
  size_t all = 0, numbers = 0;
};

// Any separator counts, because an example may have another one than the table.
WordTally TallyWords(const TitleCells& cells) {
  WordTally tally;
  for (const std::string& cell : cells) {
    for (const absl::string_view word :
         absl::StrSplit(cell, absl::ByAnyChar(" \t;,"), absl::SkipEmpty())) {
      ++tally.all;
      if (LooksLikeNumber(word)) ++tally.numbers;
    }
  }
  return tally;
}

}  // namespace

TableTitle FindTableTitle(TableReader reader,
                          const std::function<bool(const std::string&)>& is_value) {
  constexpr size_t kRowsSeen = 20;
  std::vector<TitleCells> rows;
  std::vector<TableTitle> lines;
  for (TitleCells cells; rows.size() < kRowsSeen && reader.Next(&cells);) {
    rows.push_back(cells);
    lines.push_back({reader.line(), reader.last_line()});
  }
  if (rows.size() < 2) return {};
  const TitleCells& last = rows.back();
  // Below a title of one word, the reader does not see that blanks separate the cells.
  const WordTally of_last = TallyWords(last);
  const bool by_blanks = last.size() == 1 && of_last.all > 1 && of_last.numbers == of_last.all &&
                         !LooksLikeNumber(last[0]);
  const size_t width = last.size();
  bool is_ragged = by_blanks;
  size_t count = 0;
  for (; count + 1 < rows.size(); ++count) {
    const TitleCells& row = rows[count];
    const WordTally words = TallyWords(row);
    if (is_value(row[0]) || 2 * words.numbers > words.all) break;
    // Where examples begin with a word too, only the lack of numbers tells a title from them.
    if (!by_blanks && !is_value(last[0]) && std::any_of(row.begin(), row.end(), LooksLikeNumber))
      break;
    const auto filled = static_cast<size_t>(std::count_if(
        row.begin(), row.end(), [](const std::string& cell) { return !cell.empty(); }));
    if (row.size() == width && filled > std::max<size_t>(1, width / 2)) break;
    is_ragged = is_ragged || row.size() != width;
  }
  if (count == 0 || rows[count].size() != width) return {};
  // In a single column, further words are examples or mistakes.
  if (width == 1 && !by_blanks && (count > 1 || !is_value(rows[1][0]))) return {};
  return {lines[0].first_line, lines[count - 1].last_line, count == 1 && !is_ragged};
}

std::string WithoutTableTitle(absl::string_view text, const TableTitle& title) {
  std::string rest(text);
  int64_t line = 1;
  for (size_t i = 0; i < text.size() && line <= title.last_line; ++i) {
    if (text[i] == '\n' || text[i] == '\r') {
      if (text.substr(i, 2) != "\r\n") ++line;
    } else if (line >= title.first_line) {
      rest[i] = ' ';
    }
  }
  return rest;
}

}  // namespace starling
