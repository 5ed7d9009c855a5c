// Reads tables that spreadsheets, pandas, numpy and R save as text (CSV, RFC 4180). Data, graphs,
// topologies, measurements and the tables of sweeps all go through this reader.
#ifndef CORE_FILES_TABLE_H_
#define CORE_FILES_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/files/mapped_file.h"

namespace starling {

// Goes through the rows of a table. Cells may stand in quotes. The separator is the tab, semicolon,
// comma or blank that gives the first rows equally many cells. Lines end with LF, CR LF or CR.
//
// These are no rows, and are passed over:
//   - a byte order mark, and Excel's line "sep=;"
//   - lines without any text
//   - lines that begin with '#', unless they have as many cells as the rows
//   - titles above a header, which fill few of its columns
// Columns at the end that are empty throughout are left out.
class TableReader {
 public:
  // `text` must live as long as the reader. INVALID_ARGUMENT if it is UTF-16, or with the line if a
  // quote is not closed. If `text` lies in a `file`, the rows that have been read take no memory.
  static absl::StatusOr<TableReader> Open(absl::string_view text, const MappedFile* file = nullptr);

  // The same for a table that Starling wrote. Commas separate, cells keep their blanks, and only
  // empty lines are passed over.
  static absl::StatusOr<TableReader> OpenExact(absl::string_view text);

  // Reads the cells of the next row, without blanks around them. Returns false at the end.
  bool Next(std::vector<std::string>* cells);

  char separator() const { return separator_; }

  // About the row that was read last. Lines count from 1.
  int64_t line() const { return line_; }  // on which it began
  int64_t last_line() const { return next_line_ - 1; }
  bool may_be_comment() const { return may_be_comment_; }  // it begins with a bare '#'

  // If a quoted cell holds lines that look like rows, which two stray quotes cause, a sentence that
  // says so. Otherwise empty.
  const std::string& doubt() const { return doubt_; }

  // Returns the number in a cell. Unless commas separate cells, it may have a decimal comma. 1,234
  // and 1.234 are refused where the other cells leave open what they mean. INVALID_ARGUMENT says
  // what the cell is instead, as in: is "n/a", which is no number such as 1234.5.
  absl::StatusOr<double> Number(const std::string& cell) const;

  // Returns the whole number in a cell, which may be written as 12.0 or 1.2e1, or nothing.
  std::optional<int64_t> WholeNumber(const std::string& cell) const;

 private:
  using Row = std::vector<std::string>;

  explicit TableReader(absl::string_view text) : rest_(text), unreleased_(text.data()) {}
  void ReleaseReadRows();
  bool TakeRow(Row* cells);
  bool TakeCell(std::string* cell);
  void TakeQuoted(std::string* cell);
  std::vector<Row> FirstRows(char separator) const;
  char FindSeparator() const;
  void SkipTitles();
  absl::Status Survey();
  bool IsNoRow(const Row& cells) const;

  absl::string_view rest_;
  const MappedFile* file_ = nullptr;
  const char* unreleased_;
  bool exact_ = false;
  char separator_ = ',';
  size_t usual_cells_ = 0;     // of the first rows
  size_t columns_ = SIZE_MAX;  // up to the last one that holds anything

  // What the table's numbers look like. In 1,234 and 1.234 the mark is not clearly decimal.
  bool has_commas_ = false, has_clear_commas_ = false, has_clear_points_ = false;

  int64_t line_ = 0, next_line_ = 1;
  bool may_be_comment_ = false, has_begun_ = false;
  std::string doubt_;
  absl::Status mistake_;
};

// Returns whether `text` begins with a '#' that is not that of a spreadsheet's error, such as #N/A.
bool StartsComment(absl::string_view text);

// Returns whether `cell` is written like a number, with a decimal point or comma.
bool LooksLikeNumber(absl::string_view cell);

}  // namespace starling

#endif  // CORE_FILES_TABLE_H_
