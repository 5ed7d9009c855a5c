// Reads files from their beginning, whether they are gzipped or not.
#ifndef DATA_FORMATS_GZIP_READER_H_
#define DATA_FORMATS_GZIP_READER_H_

#include <cstdint>
#include <streambuf>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

// Unpacks a gzipped file and returns any other file as it is.
class GzipReader {
 public:
  explicit GzipReader(const std::string& path);
  ~GzipReader();
  GzipReader(const GzipReader&) = delete;
  GzipReader& operator=(const GzipReader&) = delete;

  // Returns whether the file could be opened. Ask before reading.
  absl::Status OpenStatus() const;

  // Reads `bytes` bytes, or fewer at the end of the file, and returns their number. DATA_LOSS if
  // gzip finds that the file is damaged or cut off.
  absl::StatusOr<int64_t> Read(uint8_t* to, int64_t bytes);

  int64_t total() const { return total_; }  // unpacked bytes so far

 private:
  absl::Status Error();

  const std::string path_;
  void* file_ = nullptr;  // a gzFile
  int open_errno_ = 0;
  bool truncated_ = false;
  int64_t total_ = 0;
};

// Returns the whole file, unpacked.
absl::StatusOr<std::string> ReadUnpacked(const std::string& path);

// The same for a file of text. If another program than gzip has packed it, INVALID_ARGUMENT
// names the command that unpacks it.
absl::StatusOr<std::string> ReadUnpackedText(const std::string& path);

// Gives the same text to `take` in pieces of whole lines, so that it is never in memory at once.
absl::Status ReadUnpackedLines(const std::string& path,
                               absl::FunctionRef<absl::Status(absl::string_view)> take);

// The same text for a parser that reads a std::istream. After an error the text ends early.
class UnpackedTextBuffer final : public std::streambuf {
 public:
  explicit UnpackedTextBuffer(const std::string& path)
      : path_(path), file_(path), status_(file_.OpenStatus()) {}

  const absl::Status& status() const { return status_; }

 private:
  int_type underflow() override;

  const std::string path_;
  GzipReader file_;
  absl::Status status_;
  std::string chunk_;
};

}  // namespace starling

#endif  // DATA_FORMATS_GZIP_READER_H_
