// A file that is mapped into memory. The system reads only the parts that are used, and processes
// that map the same file share them.
#ifndef CORE_FILES_MAPPED_FILE_H_
#define CORE_FILES_MAPPED_FILE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

class MappedFile {
 public:
  // Errors name path and reason, as FileError does (file_io.h).
  static absl::StatusOr<std::unique_ptr<MappedFile>> Open(const std::string& path);

  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

  // Returns the file's bytes, which start at a page boundary. They may be written to. That changes
  // what this process sees, but not the file.
  absl::string_view bytes() const { return bytes_; }

  // Takes the pages that end inside `part` of the bytes out of the process's memory. They are read
  // again when they are used, so what was written to them is lost.
  void Release(absl::string_view part) const;

 private:
  explicit MappedFile(absl::string_view bytes) : bytes_(bytes) {}

  const absl::string_view bytes_;
};

}  // namespace starling

#endif  // CORE_FILES_MAPPED_FILE_H_
