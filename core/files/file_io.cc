#include "core/files/file_io.h"

#include <fcntl.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "glog/logging.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

// Returns the code for an `errno` value. absl::ErrnoToStatusCode is not used because it returns
// FAILED_PRECONDITION for a read-only file system and for a path below a file. The codes returned
// here tell users more.
absl::StatusCode FileErrorCode(int error) {
  switch (error) {
    case ENOENT:
    case ENOTDIR:
      return absl::StatusCode::kNotFound;
    case EACCES:
    case EPERM:
    case EROFS:
      return absl::StatusCode::kPermissionDenied;
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
      return absl::StatusCode::kResourceExhausted;
    default:
      return absl::StatusCode::kUnknown;
  }
}

// Writes all of `data`. Returns 0, or the `errno` of the write that failed.
int WriteFully(int descriptor, absl::string_view data) {
  while (!data.empty()) {
    const ssize_t written = write(descriptor, data.data(), data.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return errno;
    data.remove_prefix(written);
  }
  return 0;
}

// Writes the directory of `path` to the disk, and with it the file's name. Not all file systems can
// do that, but the file is whole in any case.
void SyncDirectory(const std::string& path) {
  const int directory = open(path.empty() ? "." : path.c_str(), O_RDONLY | O_CLOEXEC);
  if (directory < 0) return;
  fsync(directory);
  close(directory);
}

// Returns the home directory of the user called `name`, or that of the user of this process if it
// is empty. Returns an empty string if there is no such user.
std::string HomeOf(const std::string& name) {
  const char* own = name.empty() ? std::getenv("HOME") : nullptr;
  if (own != nullptr && *own != '\0') return own;
  passwd facts{};
  passwd* found = nullptr;
  char text[1 << 14];
  if (name.empty()) {
    getpwuid_r(getuid(), &facts, text, sizeof(text), &found);
  } else {
    getpwnam_r(name.c_str(), &facts, text, sizeof(text), &found);
  }
  return found == nullptr ? "" : found->pw_dir;
}

}  // namespace

std::string UserPath(absl::string_view path) {
  // "~" at the front is the user's home directory, and "~name" that of another user. Shells replace
  // them too, but not in configs and not behind the "=" of a flag. Without this a folder called "~"
  // would appear, which some users would then remove together with their home directory.
  if (absl::StartsWith(path, "~")) {
    const size_t end = std::min(path.find('/'), path.size());
    const std::string home = HomeOf(std::string(path.substr(1, end - 1)));
    if (!home.empty()) return absl::StrCat(home, path.substr(end));
  }
  const char* start = std::getenv("BUILD_WORKING_DIRECTORY");
  // If `path` is absolute, joining returns it unchanged.
  return start == nullptr ? std::string(path) : (fs::path(start) / std::string(path)).string();
}

absl::Status FileError(int error, absl::string_view action, absl::string_view path) {
  // strerror is not used because it is not safe to call from several threads.
  return absl::Status(FileErrorCode(error), absl::StrCat("cannot ", action, " ", path, ": ",
                                                         std::generic_category().message(error)));
}

absl::StatusOr<std::unique_ptr<AtomicFile>> AtomicFile::Create(std::string path) {
  static std::atomic<int64_t> counter{0};  // threads may write the same file
  const fs::path final_path(path);
  std::string temporary =
      (final_path.parent_path() /
       absl::StrCat(".", final_path.filename().string(), ".", getpid(), ".", counter++))
          .string();
  const int file = open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
  if (file < 0) return FileError(errno, "write", path);
  return std::unique_ptr<AtomicFile>(new AtomicFile(std::move(path), std::move(temporary), file));
}

AtomicFile::~AtomicFile() {
  if (descriptor_ >= 0) close(descriptor_);
  if (!temporary_.empty()) unlink(temporary_.c_str());
}

absl::Status AtomicFile::Append(absl::string_view bytes) {
  const int error = WriteFully(descriptor_, bytes);
  // The disk works while the rest is appended, so that Commit waits less.
  if (bytes.size() >= 1 << 20) sync_file_range(descriptor_, 0, 0, SYNC_FILE_RANGE_WRITE);
  return error == 0 ? absl::OkStatus() : FileError(error, "write", path_);
}

absl::Status AtomicFile::Commit(Until until) {
  // The contents must be on the disk before the name is. Otherwise a crash could leave an empty
  // file under that name.
  int error = until == Until::kVisible || fsync(descriptor_) == 0 ? 0 : errno;
  if (close(std::exchange(descriptor_, -1)) != 0 && error == 0) error = errno;
  if (error == 0 && rename(temporary_.c_str(), path_.c_str()) != 0) error = errno;
  if (error != 0) return FileError(error, "write", path_);
  temporary_.clear();
  if (until == Until::kOnDisk) SyncDirectory(fs::path(path_).parent_path().string());
  return absl::OkStatus();
}

absl::Status WriteFileAtomically(const std::string& path, absl::string_view contents, Until until) {
  auto file = AtomicFile::Create(path);
  if (!file.ok()) return file.status();
  const absl::Status written = (*file)->Append(contents);
  return written.ok() ? (*file)->Commit(until) : written;
}

absl::StatusOr<std::string> ReadFile(const std::string& path) {
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return FileError(errno, "read", path);
  std::string contents;
  if (struct stat facts; fstat(file, &facts) == 0 && S_ISREG(facts.st_mode)) {
    contents.reserve(facts.st_size);
  }
  char chunk[1 << 16];
  for (;;) {
    const ssize_t count = read(file, chunk, sizeof(chunk));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) {
      const int error = errno;
      close(file);
      return FileError(error, "read", path);
    }
    if (count == 0) break;
    contents.append(chunk, count);
  }
  close(file);
  return contents;
}

absl::StatusOr<std::unique_ptr<AppendFile>> AppendFile::Open(std::string path, int64_t keep) {
  const int descriptor = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
  if (descriptor < 0) return FileError(errno, "write", path);
  struct stat facts;
  PCHECK(fstat(descriptor, &facts) == 0) << path;
  if (facts.st_size > keep && ftruncate(descriptor, keep) != 0) {
    const int error = errno;
    close(descriptor);
    return FileError(error, "write", path);
  }
  const int64_t size = std::min<int64_t>(facts.st_size, keep);
  return std::unique_ptr<AppendFile>(new AppendFile(std::move(path), descriptor, size));
}

AppendFile::~AppendFile() { close(descriptor_); }

absl::Status AppendFile::Append(absl::string_view record) {
  if (const int error = WriteFully(descriptor_, record); error != 0) {
    // A full disk can take the beginning of a record. Making the file shorter again needs no space.
    // If even that fails, the first error is still the one to report.
    [[maybe_unused]] const int ignored = ftruncate(descriptor_, size_);
    return FileError(error, "write", path_);
  }
  size_ += static_cast<int64_t>(record.size());
  return absl::OkStatus();
}

absl::Status AppendFile::Sync() {
  // EINVAL means that this is a pipe or a device, which has no disk to wait for.
  if (fdatasync(descriptor_) != 0 && errno != EINVAL) return FileError(errno, "write", path_);
  return absl::OkStatus();
}

}  // namespace starling
