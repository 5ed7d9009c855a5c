// Tables of data, and those that Starling wrote.
#include <string>
#include <vector>

#include "core/files/table.h"
#include "data/formats/table_columns.h"
#include "tests/fuzz/fuzzer.h"

namespace starling {

void Fuzz(absl::string_view input) {
  if (auto exact = TableReader::OpenExact(input); exact.ok()) {
    std::vector<std::string> cells;
    while (exact->Next(&cells)) exact->WholeNumber(cells[0]);
  }
  const auto table = NumberTable::Read("t.csv", input);
  if (!table.ok()) return;
  for (const char* selection : {"a", "b", "0", "0..1", "a..b"}) {
    table->Take(selection, DType::kF64).IgnoreError();
    table->Words(selection).IgnoreError();
  }
}

}  // namespace starling
