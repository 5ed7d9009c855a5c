// Makes arrays of the columns of a table, which a spreadsheet or pandas has saved as CSV.
#ifndef DATA_FORMATS_TABLE_COLUMNS_H_
#define DATA_FORMATS_TABLE_COLUMNS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/files/mapped_file.h"
#include "core/files/table.h"
#include "data/formats/table_titles.h"

namespace starling {

// A table from which columns can be taken. It stores no cells, but reads its text again each time.
class NumberTable {
 public:
  // Reads `text`, the table in the file `path` (for messages). The first row has the names of the
  // columns, unless it is like the others: it has only numbers, gaps, and words that recur in their
  // columns. Then columns are counted from 0, also below a title (table_titles.h). True and
  // False are the numbers 1 and 0. `text` and `file` are as in TableReader::Open.
  // INVALID_ARGUMENT says what is wrong with the table. Cells without a number are allowed here.
  static absl::StatusOr<NumberTable> Read(const std::string& path, absl::string_view text,
                                          const MappedFile* file = nullptr);

  struct Columns {
    std::vector<int64_t> shape;  // [rows], or [rows, columns]
    Arena values;
    std::vector<std::string> names;
  };

  // Returns the columns that `selection` names, as numbers of `type`, which is F32 or F64:
  //
  //   age                 one column: [rows]
  //   age,income          several: [rows, 2]
  //   pixel0..pixel783    neighbours, from the first to the last: [rows, 784]
  //
  // INVALID_ARGUMENT says which columns there are, or where a selected cell is no number.
  absl::StatusOr<Columns> Take(const std::string& selection, DType type) const;

  // Returns the cells of the column `selection` if most are words, such as the names of classes,
  // and otherwise nothing. INVALID_ARGUMENT if a word is missing.
  absl::StatusOr<std::vector<std::string>> Words(const std::string& selection) const;

  // Sentences about lines that are no rows, or may not be meant as such.
  const std::vector<std::string>& notes() const { return notes_; }

  // "PATH:LINE" of the last row if that has the totals of the others, and otherwise empty.
  const std::string& totals_row() const { return totals_row_; }

 private:
  explicit NumberTable(TableReader examples) : examples_(std::move(examples)) {}
  absl::Status SurveyExamples(int64_t first_line, int64_t last_line);
  absl::StatusOr<std::vector<size_t>> Select(const std::string& selection) const;

  TableReader examples_;  // before the first
  int64_t rows_ = 0;
  std::unique_ptr<const std::string> untitled_;  // the text that it reads, if a title was taken out
  std::string path_;
  TableTitle title_;
  int64_t header_line_ = 0;  // 0 if there is no header
  std::vector<std::string> notes_;
  std::string totals_row_;
  std::vector<std::string> names_;
  std::vector<std::string> problems_;  // by column: its first cell that is no number, or empty
};

}  // namespace starling

#endif  // DATA_FORMATS_TABLE_COLUMNS_H_
