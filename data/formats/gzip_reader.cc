#include "data/formats/gzip_reader.h"

#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "core/files/names.h"
#include "core/status.h"

namespace starling {
namespace {

// Returns whether the file may hold more.
absl::StatusOr<bool> AppendChunk(GzipReader* file, std::string* text) {
  constexpr int64_t kChunkBytes = 1 << 16;
  char chunk[kChunkBytes];
  ASSIGN_OR_RETURN(const int64_t got, file->Read(reinterpret_cast<uint8_t*>(chunk), kChunkBytes));
  text->append(chunk, got);
  return got == kChunkBytes;
}

absl::Status CheckIsUnpacked(const std::string& path, absl::string_view text) {
  // How packed files begin, and the programs that unpack them.
  constexpr std::pair<const char*, const char*> kPackers[] = {{"BZh", "bunzip2"},
                                                              {"\3757zXZ", "unxz"},
                                                              {"PK\3\4", "unzip"},
                                                              {"\x28\xb5\x2f\xfd", "unzstd"}};
  for (const auto& [begin, program] : kPackers) {
    if (!absl::StartsWith(text, begin)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(path, " is packed; `", program, " ", ShellWord(path), "` unpacks it"));
  }
  return absl::OkStatus();
}

}  // namespace

GzipReader::GzipReader(const std::string& path) : path_(path) {
  errno = 0;
  const gzFile file = gzopen(path.c_str(), "rb");
  open_errno_ = errno;
  // With the default buffer of 8 KiB reading takes a tenth longer.
  if (file != nullptr) gzbuffer(file, 256 << 10);
  file_ = file;
}

GzipReader::~GzipReader() {
  if (file_ != nullptr) gzclose_r(static_cast<gzFile>(file_));
}

absl::Status GzipReader::OpenStatus() const {
  if (file_ != nullptr) return absl::OkStatus();
  return absl::ErrnoToStatus(open_errno_, absl::StrCat("cannot open ", path_));
}

absl::StatusOr<int64_t> GzipReader::Read(uint8_t* to, int64_t bytes) {
  int64_t have = 0;
  while (have < bytes) {
    const auto want = static_cast<unsigned>(std::min<int64_t>(bytes - have, 1 << 30));
    const int got = gzread(static_cast<gzFile>(file_), to + have, want);
    if (got > 0) {
      have += got;
      total_ += got;
    }
    // zlib reads ahead, and version 1.3.2 forgets in the next call that the input was cut off.
    int code = Z_OK;
    gzerror(static_cast<gzFile>(file_), &code);
    truncated_ = truncated_ || code == Z_BUF_ERROR;
    if (got < static_cast<int>(want)) {
      RETURN_IF_ERROR(Error());
      break;
    }
  }
  return have;
}

absl::Status GzipReader::Error() {
  int code = Z_OK;
  absl::string_view message = gzerror(static_cast<gzFile>(file_), &code);
  if (truncated_) {
    return absl::DataLossError(
        absl::StrCat(path_, " is a truncated gzip file: it ends in the middle, after ", total_,
                     " unpacked bytes"));
  }
  if (code == Z_OK || code == Z_STREAM_END) return absl::OkStatus();
  if (code == Z_ERRNO) return absl::ErrnoToStatus(errno, absl::StrCat("cannot read ", path_));
  message = absl::StripPrefix(message, absl::StrCat(path_, ": "));
  return absl::DataLossError(absl::StrCat(path_, " cannot be unpacked, it is corrupt: gzip says \"",
                                          message, "\" after ", total_, " bytes"));
}

absl::StatusOr<std::string> ReadUnpacked(const std::string& path) {
  GzipReader file(path);
  RETURN_IF_ERROR(file.OpenStatus());
  std::string text;
  std::error_code error;
  if (const auto size = std::filesystem::file_size(path, error); !error) text.reserve(size);
  for (bool goes_on = true; goes_on;) {
    ASSIGN_OR_RETURN(goes_on, AppendChunk(&file, &text));
  }
  return text;
}

absl::StatusOr<std::string> ReadUnpackedText(const std::string& path) {
  ASSIGN_OR_RETURN(std::string text, ReadUnpacked(path));
  RETURN_IF_ERROR(CheckIsUnpacked(path, text));
  return text;
}

absl::Status ReadUnpackedLines(const std::string& path,
                               absl::FunctionRef<absl::Status(absl::string_view)> take) {
  GzipReader file(path);
  RETURN_IF_ERROR(file.OpenStatus());
  std::string text;
  for (bool goes_on = true; goes_on;) {
    const size_t searched = text.size();
    const bool is_first = file.total() == 0;
    ASSIGN_OR_RETURN(goes_on, AppendChunk(&file, &text));
    if (is_first) RETURN_IF_ERROR(CheckIsUnpacked(path, text));
    size_t whole = text.size();
    if (goes_on) {
      // The last byte is left out, as it may be the CR of a CR LF.
      const auto fresh = absl::string_view(text).substr(searched, whole - searched - 1);
      const size_t end = fresh.find_last_of("\r\n");
      if (end == absl::string_view::npos) continue;
      whole = searched + end + 1;
      if (text[whole - 1] == '\r' && text[whole] == '\n') ++whole;
    }
    RETURN_IF_ERROR(take(absl::string_view(text).substr(0, whole)));
    text.erase(0, whole);
  }
  return absl::OkStatus();
}

UnpackedTextBuffer::int_type UnpackedTextBuffer::underflow() {
  if (!status_.ok()) return traits_type::eof();
  const bool is_first = file_.total() == 0;
  chunk_.clear();
  status_ = AppendChunk(&file_, &chunk_).status();
  if (is_first) status_.Update(CheckIsUnpacked(path_, chunk_));
  if (!status_.ok() || chunk_.empty()) return traits_type::eof();
  setg(chunk_.data(), chunk_.data(), chunk_.data() + chunk_.size());
  return traits_type::to_int_type(chunk_[0]);
}

}  // namespace starling
