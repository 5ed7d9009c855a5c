#include "data/formats/table_columns.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/files/table.h"
#include "core/status.h"

namespace starling {
namespace {

using Row = std::vector<std::string>;

absl::StatusOr<double> NumberIn(const TableReader& reader, const std::string& cell) {
  if (absl::EqualsIgnoreCase(cell, "true")) return 1;
  if (absl::EqualsIgnoreCase(cell, "false")) return 0;
  return reader.Number(cell);
}

// Returns whether pandas, R or a spreadsheet write `cell` for a missing value.
bool IsMissing(const std::string& cell) {
  for (const char* word : {"", "NA", "N/A", "n/a", "NaN", "nan", "NULL", "<NA>", "?"}) {
    if (cell == word) return true;
  }
  return cell[0] == '#' && !StartsComment(cell);
}

// Returns whether the row `first`, which `rest` has just read, is an example like the others.
bool IsExample(const Row& first, TableReader rest) {
  if (first[0].empty()) return false;  // pandas' index has no name
  if (std::all_of(first.begin(), first.end(), IsMissing)) return false;
  std::vector<size_t> words;
  for (size_t i = 0; i < first.size(); ++i) {
    if (!IsMissing(first[i]) && !NumberIn(rest, first[i]).ok()) words.push_back(i);
  }
  constexpr int kRowsSearched = 10000;
  Row cells;
  for (int row = 0; row < kRowsSearched && !words.empty() && rest.Next(&cells); ++row) {
    // Files that were joined repeat their header.
    if (cells.size() != first.size() || (cells == first && first.size() > 1)) continue;
    const auto recurs = [&](size_t i) { return cells[i] == first[i]; };
    words.erase(std::remove_if(words.begin(), words.end(), recurs), words.end());
  }
  return words.empty();
}

// Returns the title above the rows of `reader`. A row that is like the others is none.
TableTitle TitleOf(const TableReader& reader) {
  const TableTitle title = FindTableTitle(reader, [&](const std::string& cell) {
    return IsMissing(cell) || NumberIn(reader, cell).ok();
  });
  TableReader rest = reader;
  for (Row cells; title.last_line > 0 && rest.Next(&cells);) {
    const bool is_title = rest.line() <= title.last_line;
    if (!is_title) return !title.may_be_header || IsExample(cells, rest) ? title : TableTitle();
    if (IsExample(cells, rest)) break;
  }
  return {};
}

Row CountedNames(size_t columns) {
  Row counted;
  for (size_t i = 0; i < columns; ++i) counted.push_back(absl::StrCat(i));
  return counted;
}

// Returns whether `header` has as many numbers as an example would. Pandas counts columns from 0.
bool MayBeExample(const Row& header) {
  size_t numbers = 0;
  bool counts = true;
  for (const std::string& name : header) {
    if (LooksLikeNumber(name)) counts &= name == absl::StrCat(numbers++);
  }
  return !counts && 2 * numbers >= header.size();
}

// Sums up the columns of all rows but the last.
class ColumnSums {
 public:
  explicit ColumnSums(size_t columns) : last_(columns), sums_(columns), terms_(columns) {}

  void Add(size_t column, double number) {
    const double above = std::exchange(last_[column], number);
    sums_[column] += above;
    terms_[column] += above != 0 ? 1 : 0;
  }

  // Returns whether the last row has these sums in at least half of the columns whose sum tells
  // anything.
  bool EndWithTotals() const {
    size_t telling = 0, totals = 0;
    for (size_t i = 0; i < sums_.size(); ++i) {
      if (terms_[i] < 3 || sums_[i] == 0) continue;
      ++telling;
      if (std::abs(last_[i] - sums_[i]) <= 1e-4 * std::abs(sums_[i])) ++totals;
    }
    return totals >= std::min<size_t>(2, sums_.size()) && 2 * totals >= telling;
  }

 private:
  std::vector<double> last_;
  std::vector<double> sums_;
  std::vector<int64_t> terms_;  // that are not zero
};

// Returns the place of the column `name`. If no column is spelled exactly so, capitals, blanks and
// the '#' with which numpy begins a header do not count.
absl::StatusOr<size_t> Find(const Row& names, const std::string& name) {
  const auto loosely = [](absl::string_view text) {
    std::string loose =
        absl::AsciiStrToLower(absl::StripAsciiWhitespace(absl::StripPrefix(text, "#")));
    std::replace(loose.begin(), loose.end(), ' ', '_');
    return loose;
  };
  std::vector<size_t> found;
  for (const bool exactly : {true, false}) {
    for (size_t i = 0; i < names.size() && !name.empty(); ++i) {
      if (exactly ? names[i] == name : loosely(names[i]) == loosely(name)) found.push_back(i);
    }
    if (!found.empty()) break;
  }
  if (found.size() == 1) return found[0];
  constexpr size_t kShown = 20;
  const auto shown = absl::MakeConstSpan(names).subspan(0, kShown);
  return absl::InvalidArgumentError(absl::StrCat(
      name.empty()
          ? "needs the name of a column behind it, as FILE:COLUMN"
          : absl::StrCat("has ", found.empty() ? "no" : "more than one", " column \"", name, "\""),
      "; it has ", absl::StrJoin(shown, ", "), names.size() > kShown ? ", ..." : ""));
}

// Returns the places of the columns in `selection`.
absl::StatusOr<std::vector<size_t>> PlacesOf(const Row& names, const std::string& selection) {
  std::vector<size_t> places;
  for (absl::string_view part : absl::StrSplit(selection, ',')) {
    const std::vector<std::string> ends = absl::StrSplit(part, absl::MaxSplits("..", 1));
    ASSIGN_OR_RETURN(const size_t first, Find(names, ends.front()));
    ASSIGN_OR_RETURN(const size_t last, Find(names, ends.back()));
    for (size_t place = first; place <= last; ++place) places.push_back(place);
    if (last < first) {
      return absl::InvalidArgumentError(
          absl::StrCat("has column ", ends.back(), " before ", ends.front()));
    }
  }
  return places;
}

}  // namespace

absl::StatusOr<NumberTable> NumberTable::Read(const std::string& path, absl::string_view text,
                                              const MappedFile* file) {
  auto reader = TableReader::Open(text, file);
  RETURN_IF_ERROR(WithContext(reader.status(), path));
  NumberTable table(*reader);
  table.path_ = path;
  table.title_ = TitleOf(*reader);
  if (const TableTitle& title = table.title_; title.last_line > 0 && !title.may_be_header) {
    table.untitled_ = std::make_unique<std::string>(WithoutTableTitle(text, title));
    reader = TableReader::Open(*table.untitled_);
    RETURN_IF_ERROR(WithContext(reader.status(), path));
    table.examples_ = *reader;
    table.notes_.push_back(absl::StrCat(
        path, ":", title.first_line, ": this line is taken for a title",
        title.last_line > title.first_line ? absl::StrCat(" that ends in line ", title.last_line)
                                           : "",
        ", and gives no example"));
  }
  Row cells;
  if (!reader->Next(&cells)) return absl::InvalidArgumentError(absl::StrCat(path, " is empty"));
  const std::string line = absl::StrCat(path, ":", reader->line(), ": ");

  table.names_ = CountedNames(cells.size());
  if (cells.size() > 1 && cells == table.names_) {
    return absl::InvalidArgumentError(
        absl::StrCat(line, absl::StrJoin(cells, ","),
                     " may be an example or the columns' names; give them names, such as x0"));
  }
  if (!IsExample(cells, *reader)) {
    table.examples_ = *reader;
    table.header_line_ = reader->line();
    table.names_ = cells;
    if (MayBeExample(cells)) {
      table.notes_.push_back(line +
                             "this line is taken for the columns' names, not for an example");
    }
  }
  RETURN_IF_ERROR(table.SurveyExamples(reader->line(), reader->last_line()));
  return table;
}

// Counts the examples, and finds their problems. The table's first row has the given lines.
absl::Status NumberTable::SurveyExamples(int64_t first_line, int64_t last_line) {
  TableReader reader = examples_;
  const auto about_line = [&](const auto&... what) {
    return absl::StrCat(path_, ":", reader.line(), ": ", what...);
  };
  problems_.resize(names_.size());
  ColumnSums sums(names_.size());
  int64_t last_row = 0, skipped = 0, first_skipped = 0;
  for (Row cells; reader.Next(&cells); ++rows_) {
    if (cells.size() != names_.size()) {
      const bool may_be_title = names_.size() == 1 && rows_ == 0;
      return absl::InvalidArgumentError(about_line(
          "there are ", cells.size(), " cells, but ", names_.size(), " columns",
          may_be_title ? absl::StrCat("; if line ", first_line, " is a title, begin it with #")
                       : ""));
    }
    if (reader.line() > last_line + 1) {
      if (skipped == 0) first_skipped = last_line + 1;
      skipped += reader.line() - last_line - 1;
    }
    last_row = reader.line();
    last_line = reader.last_line();
    for (size_t i = 0; i < cells.size(); ++i) {
      const absl::StatusOr<double> number = problems_[i].empty() ? NumberIn(reader, cells[i]) : 0;
      if (!number.ok()) {
        problems_[i] = about_line("column \"", names_[i], "\" ", number.status().message());
      }
      sums.Add(i, number.value_or(0));
    }
  }
  if (!reader.doubt().empty()) notes_.push_back(absl::StrCat(path_, ": ", reader.doubt()));
  if (skipped > 0) {
    notes_.push_back(absl::StrCat(
        path_, ":", first_skipped, ": this line is empty or a comment, and gives no example",
        skipped > 1 ? absl::StrCat("; the same holds for ", skipped - 1, " more") : ""));
  }
  if (sums.EndWithTotals()) totals_row_ = absl::StrCat(path_, ":", last_row);
  return absl::OkStatus();
}

absl::StatusOr<std::vector<size_t>> NumberTable::Select(const std::string& selection) const {
  auto places = PlacesOf(names_, selection);
  if (places.ok()) return places;
  // The name of a column may have a comma or dots.
  if (const auto whole = Find(names_, selection); whole.ok()) return std::vector<size_t>{*whole};
  // A spreadsheet pads a title to the table's width. Only the selection tells it from a header.
  if (title_.may_be_header) {
    if (auto counted = PlacesOf(CountedNames(names_.size()), selection); counted.ok())
      return counted;
  }
  const bool counts = header_line_ > 0 && !selection.empty() &&
                      selection.find_first_not_of("0123456789.,") == std::string::npos;
  std::string message = absl::StrCat(path_, " ", places.status().message());
  const auto word = std::find_if_not(names_.begin(), names_.end(), LooksLikeNumber);
  if (counts && word != names_.end()) {
    absl::StrAppend(&message, " (line ", header_line_,
                    " was taken for the columns' names, since \"", *word,
                    "\" is no number; put a line of names above an example, or # before a title)");
  }
  if (title_.last_line > 0 && !title_.may_be_header) {
    absl::StrAppend(&message, " (line ", title_.last_line,
                    " was taken for a title, since it does not name every column)");
  }
  return absl::InvalidArgumentError(message);
}

absl::StatusOr<std::vector<std::string>> NumberTable::Words(const std::string& selection) const {
  ASSIGN_OR_RETURN(const std::vector<size_t> places, Select(selection));
  Row words;
  if (places.size() > 1 || problems_[places[0]].empty()) return words;
  TableReader reader = examples_;
  size_t numbers = 0;
  absl::Status missing;
  for (Row cells; reader.Next(&cells);) {
    const std::string& word = words.emplace_back(cells[places[0]]);
    if (LooksLikeNumber(word) || NumberIn(reader, word).ok()) ++numbers;
    if (!missing.ok() || !IsMissing(word)) continue;
    missing = absl::InvalidArgumentError(absl::StrCat(
        path_, ":", reader.line(), ": column \"", names_[places[0]], "\" is ",
        word.empty() ? "empty" : absl::StrCat("\"", word, "\", which stands for a missing value")));
  }
  if (2 * numbers >= words.size()) return Row();
  RETURN_IF_ERROR(missing);
  return words;
}

absl::StatusOr<NumberTable::Columns> NumberTable::Take(const std::string& selection,
                                                       DType type) const {
  const auto places = Select(selection);
  RETURN_IF_ERROR(places.status());
  for (size_t place : *places) {
    if (!problems_[place].empty()) return absl::InvalidArgumentError(problems_[place]);
  }
  const auto width = static_cast<int64_t>(places->size());
  Columns columns;
  for (const size_t place : *places) columns.names.push_back(names_[place]);
  columns.shape = {rows_};
  if (width > 1) columns.shape.push_back(width);
  columns.values = Arena(rows_ * width, type);
  const auto fill = [&](auto to) {
    TableReader reader = examples_;
    Row cells;
    for (auto next = to.begin(); next != to.end();) {
      if (!reader.Next(&cells) || cells.size() != names_.size()) return false;
      for (size_t place : *places) {
        const absl::StatusOr<double> number = NumberIn(reader, cells[place]);
        if (!number.ok()) return false;
        *next++ = *number;
      }
    }
    return true;
  };
  const Buffer values = columns.values.buffer();
  if (!(type == DType::kF64 ? fill(values.as<double>()) : fill(values.as<float>()))) {
    return absl::DataLossError(absl::StrCat(path_, " has changed while it was read"));
  }
  return columns;
}

}  // namespace starling
