#include "comm/processes/meeting_place.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "comm/processes/network.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr size_t kSecretSize = 40;

// Makes a secret in a file that only its user can read.
absl::Status MakeSecret(const std::string& path) {
  ASSIGN_OR_RETURN(const std::string secret, NewSecret());
  unlink(path.c_str());  // A worker that was killed right here may have left one.
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) return FileError(errno, "write", path);
  const bool whole = write(file, secret.data(), kSecretSize) == kSecretSize;
  const int error = whole ? 0 : errno;
  if (close(file) != 0 || !whole) return FileError(error != 0 ? error : errno, "write", path);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> ReadOrMakeSecret(const std::string& directory, int worker) {
  const std::string path = absl::StrCat(directory, "/secret");
  auto read = ReadFile(path);
  if (absl::IsNotFound(read.status())) {
    std::error_code error;
    std::filesystem::create_directories(directory, error);
    if (error) return FileError(error.value(), "create", directory);
    // A link gets its name only if nobody else has it, on NFS, too. So all read the same secret.
    const std::string own = absl::StrCat(path, ".", worker);
    RETURN_IF_ERROR(MakeSecret(own));
    const int failure = link(own.c_str(), path.c_str()) == 0 || errno == EEXIST ? 0 : errno;
    unlink(own.c_str());
    if (failure != 0) return FileError(failure, "write", path);
    read = ReadFile(path);
  }
  ASSIGN_OR_RETURN(const std::string secret, read);
  if (secret.size() == kSecretSize) return secret;
  return absl::DataLossError(absl::StrCat(path, " holds ", secret.size(), " characters where ",
                                          kSecretSize, " are right; remove it"));
}

}  // namespace starling
