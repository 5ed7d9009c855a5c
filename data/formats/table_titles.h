// Finds the title of a table that has no header. TableReader passes over titles above a header.
#ifndef DATA_FORMATS_TABLE_TITLES_H_
#define DATA_FORMATS_TABLE_TITLES_H_

#include <cstdint>
#include <functional>
#include <string>

#include "absl/strings/string_view.h"
#include "core/files/table.h"

namespace starling {

struct TableTitle {
  int64_t first_line = 0, last_line = 0;  // 0 if there is none

  // Whether it is one row with a cell for each column, so that it may name the first ones.
  bool may_be_header = false;
};

// Returns the rows at the front of `reader` that can be no examples: they begin with a word, are
// mostly words, and have another width than the table or leave half of its columns empty.
// `is_value` says whether a cell is a number or stands for a missing one.
TableTitle FindTableTitle(TableReader reader,
                          const std::function<bool(const std::string&)>& is_value);

// Returns `text` with blanks in place of the title, so that all lines keep their numbers.
std::string WithoutTableTitle(absl::string_view text, const TableTitle& title);

}  // namespace starling

#endif  // DATA_FORMATS_TABLE_TITLES_H_
