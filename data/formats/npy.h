// Reads arrays that numpy has saved
// (https://numpy.org/doc/stable/reference/generated/numpy.lib.format.html). A .npy file holds one
// array. A .npz file is a zip archive of .npy files and holds several arrays by name.
//
//   6 bytes     0x93 "NUMPY"
//   2 bytes     version: 1.0, 2.0 or 3.0
//   2 bytes     n, little-endian; from version 2.0 on 4 bytes
//   n bytes     {'descr': '<f4', 'fortran_order': False, 'shape': (60000, 28, 28), }
//   the rest    elements
#ifndef DATA_FORMATS_NPY_H_
#define DATA_FORMATS_NPY_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "data/formats/numbers.h"

struct zip;

namespace starling {

struct NpyArray {
  std::vector<int64_t> shape;  // without axes there is one element
  int64_t count = 0;           // elements
  NumberFormat format;         // how they lie in the file; TypeOf(format) exists
  absl::string_view elements;  // part of the file; may not be aligned
};

// Reads the header of `file`, the bytes of a .npy file. Errors are one sentence without the file's
// name. DATA_LOSS if it is cut off, too long or no .npy file. INVALID_ARGUMENT if it holds no
// numbers, but texts or Python's objects, and says what to save instead.
absl::StatusOr<NpyArray> ParseNpy(absl::string_view file);

// Returns NOT_FOUND with this payload, which tells a missing array from a missing file.
inline constexpr char kNoArrayPayload[] = "starling/no_array";
absl::Status NoArrayError(absl::string_view path, absl::string_view name,
                          const std::vector<std::string>& names);

// An open .npz file. Its arrays may be compressed (numpy.savez_compressed).
class NpzFile {
 public:
  // Errors name the file. They are those of FileError, or DATA_LOSS if it is no zip archive.
  static absl::StatusOr<std::unique_ptr<NpzFile>> Open(const std::string& path);

  ~NpzFile();
  NpzFile(const NpzFile&) = delete;
  NpzFile& operator=(const NpzFile&) = delete;

  // Returns the names of the arrays, in the file's order.
  std::vector<std::string> names() const;

  // Returns the bytes of the array `name` as a .npy file. NOT_FOUND lists the arrays that exist.
  // DATA_LOSS if the archive is damaged, which the checksum of every array shows.
  // RESOURCE_EXHAUSTED if the array cannot fit into memory.
  absl::StatusOr<std::string> Read(absl::string_view name) const;

 private:
  NpzFile(std::string path, struct zip* archive) : path_(std::move(path)), archive_(archive) {}

  const std::string path_;
  struct zip* const archive_;
};

}  // namespace starling

#endif  // DATA_FORMATS_NPY_H_
