#include "core/files/table.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <map>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/files/plain_text.h"

namespace starling {
namespace {

using Cells = std::vector<std::string>;

constexpr size_t kFirstRows = 30;  // from which the form of a table is told
constexpr absl::string_view kMinusSign = "\u2212";

// Also strips no-break spaces, zero-width spaces and byte order marks, which nobody sees.
absl::string_view Stripped(absl::string_view text) {
  for (size_t before = SIZE_MAX; text.size() < before;) {
    text = absl::StripAsciiWhitespace(text);
    before = text.size();
    if (text.empty() || (absl::ascii_isascii(text.front()) && absl::ascii_isascii(text.back()))) {
      break;
    }
    for (const absl::string_view blank : {"\u00a0", "\u200b", "\ufeff"}) {
      text = absl::StripSuffix(absl::StripPrefix(text, blank), blank);
    }
  }
  return text;
}

size_t Filled(const Cells& cells) {
  return std::count_if(cells.begin(), cells.end(), [](const auto& cell) { return !cell.empty(); });
}

size_t Numbers(const Cells& cells) {
  return std::count_if(cells.begin(), cells.end(), LooksLikeNumber);
}

// Returns the most frequent number of cells, and of two such the larger.
size_t UsualSize(const std::vector<Cells>& rows) {
  std::map<size_t, int> counts;
  for (const Cells& row : rows) ++counts[row.size()];
  size_t usual = 0;
  int most = 0;
  for (const auto& [size, count] : counts) {
    if (count < most) continue;
    usual = size;
    most = count;
  }
  return usual;
}

// Returns whether `mark` may stand between the thousands of a number, as in 1,234.
bool MayMarkThousands(absl::string_view number, char mark) {
  constexpr char kDigits[] = "0123456789";
  const size_t at = number.find(mark), first = number.find_first_of(kDigits);
  return at != absl::string_view::npos && number.size() == at + 4 && first < at &&
         at - first <= 3 && number[first] != '0' &&
         number.find_first_not_of(kDigits, at + 1) == absl::string_view::npos;
}

// Removes the marks between thousands where they can mean nothing else: 1,234.5, 1.234,5, 1,234,567
// and 1 234 with a no-break space. Any other text stays.
std::string WithoutThousands(absl::string_view cell) {
  const auto digits = [](absl::string_view text) {
    return std::min(text.find_first_not_of("0123456789"), text.size());
  };
  absl::string_view rest = cell;
  for (const absl::string_view sign : {"-", "+", kMinusSign.data()}) {
    if (absl::ConsumePrefix(&rest, sign)) break;
  }
  const size_t first = digits(rest);
  if (first == 0 || first > 3 || rest[0] == '0') return std::string(cell);
  rest.remove_prefix(first);
  for (const absl::string_view mark : {",", ".", "\u00a0", "\u202f"}) {
    int groups = 0;
    for (; absl::StartsWith(rest, mark) && digits(rest.substr(mark.size())) == 3; ++groups) {
      rest.remove_prefix(mark.size() + 3);
    }
    if (groups == 0) continue;
    const bool has_fraction = rest.size() > 1 && absl::StrContains(",.", rest[0]) &&
                              rest[0] != mark[0] && digits(rest.substr(1)) + 1 == rest.size();
    if (!has_fraction && (!rest.empty() || (groups == 1 && mark.size() == 1))) break;
    return absl::StrReplaceAll(cell, {{mark, ""}});
  }
  return std::string(cell);
}

absl::Status Mistake(int64_t line, absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("line ", line, ": ", what));
}

}  // namespace

bool StartsComment(absl::string_view text) {
  if (!absl::StartsWith(text, "#")) return false;
  for (const char* error : {"#N/A", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#NULL!"}) {
    if (absl::StartsWith(text, error)) return false;
  }
  return true;
}

bool LooksLikeNumber(absl::string_view cell) {
  double value = 0;
  return absl::SimpleAtod(
             absl::StrReplaceAll(WithoutThousands(cell), {{",", "."}, {kMinusSign, "-"}}),
             &value) &&
         std::isfinite(value);
}

absl::StatusOr<TableReader> TableReader::Open(absl::string_view text, const MappedFile* file) {
  if (IsUtf16(text)) return absl::InvalidArgumentError("it is a table in UTF-16; save it as UTF-8");
  TableReader reader(WithoutByteOrderMark(text));
  reader.file_ = file;
  const absl::string_view first = reader.rest_.substr(0, reader.rest_.find_first_of("\r\n"));
  if (first.size() == 5 && absl::StartsWith(first, "sep=")) {
    reader.separator_ = first[4];
    reader.rest_.remove_prefix(first.size());
  } else {
    reader.separator_ = reader.FindSeparator();
  }
  reader.usual_cells_ = UsualSize(reader.FirstRows(reader.separator_));
  reader.SkipTitles();
  if (absl::Status status = reader.Survey(); !status.ok()) return status;
  return reader;
}

absl::StatusOr<TableReader> TableReader::OpenExact(absl::string_view text) {
  TableReader reader(WithoutByteOrderMark(text));
  reader.exact_ = true;
  if (absl::Status status = reader.Survey(); !status.ok()) return status;
  return reader;
}

// Returns the first rows as they would be with `separator`, without comments.
std::vector<TableReader::Row> TableReader::FirstRows(char separator) const {
  TableReader reader = *this;
  reader.separator_ = separator;
  std::vector<Row> rows, commented;
  for (Row cells; rows.size() < kFirstRows && reader.TakeRow(&cells);) {
    if (Filled(cells) == 0) continue;
    if (!reader.may_be_comment_) rows.push_back(cells);
    if (rows.empty() && commented.size() < kFirstRows) commented.push_back(cells);
  }
  return rows.empty() ? commented : rows;  // Every row may begin with an id such as #1.
}

// Takes the separator that gives the most consecutive rows equally many cells. A semicolon in a
// text column, or a decimal comma, splits the rows alike, but not the header above them.
char TableReader::FindSeparator() const {
  char best = ',';
  size_t most = 0;
  for (const char separator : {'\t', ';', ','}) {
    const std::vector<Row> rows = FirstRows(separator);
    const size_t usual = UsualSize(rows);
    if (usual < 2) continue;
    size_t alike = 0;
    for (const Row& row : rows) {
      alike = row.size() == usual ? alike + 1 : 0;
      if (alike <= most) continue;
      best = separator;
      most = alike;
    }
    if (alike == rows.size()) return separator;
  }
  if (most > 0) return best;
  const std::vector<Row> rows = FirstRows(' ');
  const bool by_blanks =
      UsualSize(rows) > 1 && rows[0].size() > 1 && Numbers(rows.back()) == rows.back().size();
  return by_blanks ? ' ' : ',';
}

// Goes on to a header, which is a full row of names above a row with numbers, if only titles
// precede it.
void TableReader::SkipTitles() {
  TableReader reader = *this;
  size_t widest = 0;  // of the titles
  Row cells;
  for (size_t row = 0; row < kFirstRows; ++row) {
    const TableReader before = reader;
    if (!reader.Next(&cells)) return;
    const size_t filled = Filled(cells), numbers = Numbers(cells);
    if (numbers == filled || LooksLikeNumber(cells[0])) return;
    // This is pandas' header, whose index has no name.
    if (cells[0].empty() && filled + 1 == usual_cells_ && row == 0) return;
    const bool is_header = row > 0 && numbers == 0 && filled > widest &&
                           filled + 1 >= usual_cells_ && widest <= std::max<size_t>(2, filled / 2);
    if (!reader.may_be_comment_) widest = std::max(widest, filled);
    if (!is_header) continue;
    if (reader.Next(&cells) && Numbers(cells) > 0) *this = before;
    has_begun_ = false;
    return;
  }
}

// Reads the whole table once, so that Next cannot fail and Number knows all cells.
absl::Status TableReader::Survey() {
  TableReader reader = *this;
  size_t columns = 0;
  for (Row cells; reader.Next(&cells) && reader.mistake_.ok();) {
    for (size_t i = 0; i < cells.size(); ++i) {
      if (!cells[i].empty()) columns = std::max(columns, i + 1);
      if (separator_ == ',') continue;
      const std::string cell = WithoutThousands(cells[i]);
      // Where points stand between thousands, 1.234 has no decimal point either.
      if (cell.size() < cells[i].size()) {
        has_commas_ |= absl::StrContains(cells[i], '.') && !absl::StrContains(cell, '.');
        has_clear_points_ |= absl::StrContains(cells[i], ',') && !absl::StrContains(cell, ',');
      }
      const bool comma = absl::StrContains(cell, ',');
      if (comma ? has_clear_commas_ : has_clear_points_ || !absl::StrContains(cell, '.')) continue;
      if (!LooksLikeNumber(cell)) continue;
      has_commas_ |= comma;
      (comma ? has_clear_commas_ : has_clear_points_) = !MayMarkThousands(cell, comma ? ',' : '.');
    }
  }
  if (!exact_) columns_ = columns;
  doubt_ = reader.doubt_;
  return reader.mistake_;
}

bool TableReader::IsNoRow(const Row& cells) const {
  if (exact_) return cells.size() == 1 && cells[0].empty();
  if (Filled(cells) == 0) return true;
  if (!may_be_comment_) return false;
  // Spreadsheets pad a comment above the table with separators.
  return cells.size() != usual_cells_ || (!has_begun_ && cells.size() > 1 && Filled(cells) == 1);
}

bool TableReader::Next(std::vector<std::string>* cells) {
  do {
    if (!TakeRow(cells)) return false;
  } while (IsNoRow(*cells));
  has_begun_ = true;
  if (cells->size() > columns_) cells->resize(columns_);
  return true;
}

void TableReader::ReleaseReadRows() {
  constexpr size_t kBytesAtOnce = 1 << 20;
  const absl::string_view read(unreleased_, rest_.data() - unreleased_);
  if (file_ == nullptr || read.size() < kBytesAtOnce) return;
  file_->Release(read);
  unreleased_ = rest_.data();
}

bool TableReader::TakeRow(Row* cells) {
  if (rest_.empty()) return false;
  ReleaseReadRows();
  line_ = next_line_;
  may_be_comment_ =
      StartsComment(rest_.substr(std::min(rest_.find_first_not_of(' '), rest_.size())));
  if (may_be_comment_ && !exact_) {
    // A quotation in a comment may go on in the next line. An id such as #7 begins no comment.
    const absl::string_view line = rest_.substr(0, rest_.find_first_of("\r\n"));
    const size_t second = line.find('#') + 1;
    const bool is_id = second < line.size() && absl::ascii_isalnum(line[second]);
    if (!is_id && std::count(line.begin(), line.end(), '"') % 2 == 1) {
      rest_.remove_prefix(line.size());
    }
  }
  size_t count = 0;
  for (bool goes_on = true; goes_on; ++count) {
    if (count == cells->size()) cells->emplace_back();
    goes_on = TakeCell(&(*cells)[count]);
  }
  if (separator_ == ' ' && count > 1 && (*cells)[count - 1].empty()) --count;
  cells->resize(count);
  return true;
}

// Takes a cell and what ends it from the text. Returns whether the row goes on.
bool TableReader::TakeCell(std::string* cell) {
  cell->clear();
  if (!exact_) rest_.remove_prefix(std::min(rest_.find_first_not_of(' '), rest_.size()));
  const int64_t opened = next_line_;
  const bool quoted = absl::StartsWith(rest_, "\"");
  if (quoted) TakeQuoted(cell);
  size_t size = 0;
  while (size < rest_.size() && rest_[size] != separator_ && rest_[size] != '\n' &&
         rest_[size] != '\r') {
    ++size;
  }
  const absl::string_view bare = exact_ ? rest_.substr(0, size) : Stripped(rest_.substr(0, size));
  if (quoted && !bare.empty() && exact_) {
    mistake_.Update(Mistake(next_line_, absl::StrCat("a comma must follow a closing quote, not \"",
                                                     bare.substr(0, 1), "\"")));
  } else if (quoted && !bare.empty() && next_line_ > opened) {
    mistake_.Update(Mistake(opened, absl::StrCat("a quote is not closed; the next one is in line ",
                                                 next_line_, ", and text follows it")));
  }
  cell->append(bare.data(), bare.size());
  rest_.remove_prefix(size);
  if (!rest_.empty() && rest_[0] == separator_) {
    rest_.remove_prefix(1);
    return true;
  }
  // Python's csv module ends lines with the first of these on Windows.
  for (const absl::string_view end : {"\r\r\n", "\r\n", "\n", "\r"}) {
    if (absl::ConsumePrefix(&rest_, end)) break;
  }
  ++next_line_;
  return false;
}

// Takes the text in quotes at the front. A doubled quote stands for one.
void TableReader::TakeQuoted(std::string* cell) {
  const int64_t opened = next_line_;
  for (bool first = true; absl::ConsumePrefix(&rest_, "\""); first = false) {
    const absl::string_view part = rest_.substr(0, rest_.find('"'));
    if (part.size() == rest_.size()) mistake_.Update(Mistake(opened, "a quote is not closed"));
    absl::StrAppend(cell, first ? "" : "\"", part);
    rest_.remove_prefix(std::min(part.size() + 1, rest_.size()));
  }
  if (cell->find_first_of("\r\n") == std::string::npos) return;
  const std::vector<std::string> lines = absl::StrSplit(WithLineFeeds(*cell), '\n');
  next_line_ += static_cast<int64_t>(lines.size()) - 1;
  // Only the line in which the quote ends is cut short.
  const auto is_row = [&](const std::string& line) {
    return static_cast<size_t>(std::count(line.begin(), line.end(), separator_)) + 1 ==
           usual_cells_;
  };
  if (doubt_.empty() && usual_cells_ > 1 && lines.size() > 1 && is_row(lines[1]) &&
      std::all_of(lines.begin() + 1, std::max(lines.begin() + 1, lines.end() - 1), is_row)) {
    doubt_ = absl::StrCat("lines ", opened, " to ", next_line_,
                          " look like rows, but quotes make them one cell");
  }
}

absl::StatusOr<double> TableReader::Number(const std::string& cell) const {
  const auto wrong = [&](absl::string_view what) {
    return absl::InvalidArgumentError(absl::StrCat("is \"", cell, "\", which ", what));
  };
  if (cell.empty()) return absl::InvalidArgumentError("is empty");
  double value = 0;
  // Nearly all cells are plain numbers, which need none of the rules below.
  const char* const end = cell.data() + cell.size();
  const auto [parsed, error] = std::from_chars(cell.data(), end, value);
  if (!has_commas_ && parsed == end && error == std::errc() && std::isfinite(value)) return value;
  std::string text = WithoutThousands(cell);
  if (absl::StartsWith(text, kMinusSign)) text.replace(0, kMinusSign.size(), "-");
  const size_t comma = text.find(',');
  if (separator_ != ',' && comma != std::string::npos && !absl::StrContains(text, ".")) {
    if (MayMarkThousands(text, ',') && (!has_clear_commas_ || has_clear_points_)) {
      return wrong("may mean 1.234 or 1234; save the table with decimal points");
    }
    text[comma] = '.';
  } else if (has_commas_ && MayMarkThousands(text, '.')) {
    return wrong(
        "may mean 1.234 or 1234, because other numbers have decimal commas; save the table with "
        "decimal points, and with nothing between thousands");
  }
  if (absl::SimpleAtod(text, &value) && std::isfinite(value)) return value;
  return wrong("is no number such as 1234.5");
}

std::optional<int64_t> TableReader::WholeNumber(const std::string& cell) const {
  if (int64_t whole = 0; absl::SimpleAtoi(cell, &whole)) return whole;
  constexpr double kMost = int64_t{1} << 53;  // doubles hold all whole numbers up to this one
  const absl::StatusOr<double> number = Number(cell);
  // 1.000 may be a thousand.
  if (!number.ok() || *number != std::trunc(*number) || std::abs(*number) > kMost ||
      MayMarkThousands(cell, '.')) {
    return std::nullopt;
  }
  return static_cast<int64_t>(*number);
}

}  // namespace starling
