// An append-only log in a folder on the relay, which needs only a POSIX shell there.
//
// Record i is the file named i. A writer completes a temporary file and hard-links it to the first
// free number, which only one writer can do. So all readers see whole records, in one order.
#ifndef COMM_RELAY_REMOTE_LOG_H_
#define COMM_RELAY_REMOTE_LOG_H_

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/relay/ssh_login.h"

namespace starling {

// One SSH connection to such a log. It has the errors of SshLogin, after which it is useless.
class RemoteLog {
 public:
  RemoteLog(std::string relay, const std::atomic<bool>* stop) : login_(std::move(relay), stop) {}

  // Logs in, and makes `folder`, a plain path below the account's home, if it is missing.
  absl::Status Open(const std::string& folder);

  // Returns the records from number `first` on. An empty one is missing or unreadable, and is the
  // last.
  absl::StatusOr<std::vector<std::string>> Read(int64_t first);

  // Appends base64 text, after a Read. Returns RESOURCE_EXHAUSTED if the relay cannot write it,
  // which leaves the connection usable. After other errors the record may or may not be stored.
  absl::Status Append(const std::string& record);

 private:
  // The shell's answer to a request: what its commands have printed, and a closing number.
  struct Reply {
    std::vector<std::string> lines;
    int64_t number = 0;
  };
  absl::StatusOr<Reply> ReadReply();

  SshLogin login_;
  std::string session_;  // random; marks the ends of replies, and names the temporary file
  int64_t files_at_start_ = 0;
};

}  // namespace starling

#endif  // COMM_RELAY_REMOTE_LOG_H_
