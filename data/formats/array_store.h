// Reads arrays by the names of their files: "x.npy", "all.npz:x", "all.safetensors:x" or
// "all.csv:x".
#ifndef DATA_FORMATS_ARRAY_STORE_H_
#define DATA_FORMATS_ARRAY_STORE_H_

#include <list>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/files/mapped_file.h"
#include "core/files/safetensors.h"
#include "data/formats/npy.h"
#include "data/formats/numbers.h"
#include "data/formats/table_columns.h"

namespace starling {

class ArrayStore {
 public:
  // Relative paths begin in `directory`.
  explicit ArrayStore(std::string directory) : directory_(std::move(directory)) {}

  // Returns the array at `place` for reading. Its type is F32, F64, I32, I64 or Byte, it is
  // row-major, and it lives as long as the store. Columns of tables become `table_type`, F32 or
  // F64. Errors are one sentence that names the file.
  absl::StatusOr<ShapedBuffer> Get(absl::string_view place, DType table_type = DType::kF32);

  // Returns whether `place` names columns of a table.
  static bool IsTable(absl::string_view place);

  // Returns the cells at `place` if that is a table's column of words, and otherwise nothing.
  absl::StatusOr<std::vector<std::string>> Words(absl::string_view place);

  // What the user should know about the tables that were read.
  const std::vector<std::string>& notes() const { return notes_; }

  // The first NumberTable::totals_row of these tables that is not empty.
  const std::string& totals_row() const { return totals_row_; }

  // The names of the columns that were read as ranges, such as "a..z", by the range.
  const std::map<std::string, std::string>& ranges() const { return ranges_; }

  // Closes the files of the tables. Arrays from them stay.
  void CloseTables() { tables_.clear(); }

 private:
  struct Table {
    std::unique_ptr<MappedFile> file;
    std::unique_ptr<const std::string> unpacked;  // in its place, if it is gzipped
    NumberTable numbers;
  };

  std::string PathOf(const std::string& file) const;
  absl::StatusOr<const Table*> OpenTable(const std::string& path);
  absl::StatusOr<ShapedBuffer> FromNpy(absl::string_view title, absl::string_view bytes);
  absl::StatusOr<ShapedBuffer> FromNumbers(absl::string_view title, const NumberFormat& format,
                                           std::vector<int64_t> shape, absl::string_view elements);
  absl::StatusOr<ShapedBuffer> FromNpz(const std::string& path, const std::string& name);
  absl::StatusOr<ShapedBuffer> FromSafetensors(const std::string& path, const std::string& name);
  absl::StatusOr<ShapedBuffer> FromTable(const std::string& path, const std::string& columns,
                                         DType type);

  const std::string directory_;
  std::map<std::string, std::unique_ptr<NpzFile>> archives_;  // by path
  std::map<std::string, std::unique_ptr<SafetensorsFile>> safetensors_;
  std::map<std::string, Table> tables_;
  std::vector<std::string> notes_;
  std::string totals_row_;
  std::map<std::string, std::string> ranges_;
  std::list<std::unique_ptr<MappedFile>> mappings_;
  std::list<std::string> members_;  // of archives, unpacked
  std::list<Arena> converted_;      // elements that could not be used where they lie in their file
};

}  // namespace starling

#endif  // DATA_FORMATS_ARRAY_STORE_H_
