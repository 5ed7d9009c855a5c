// One connection of OpenSSH's client, with the user's own configuration. The client and its jump
// hosts' clients end with this object or with the thread that has opened it, also after SIGKILL.
#ifndef COMM_RELAY_SSH_LOGIN_H_
#define COMM_RELAY_SSH_LOGIN_H_

#include <atomic>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/subprocess.h"

namespace starling {

// An SSH control connection that forwards ports and runs commands on the relay. Errors quote ssh.
// They are FAILED_PRECONDITION if the user has to act, and else UNAVAILABLE.
class SshLogin {
 public:
  // All calls return soon after `*stop` becomes true.
  SshLogin(std::string destination, const std::atomic<bool>* stop)
      : destination_(std::move(destination)), stop_(*stop) {}
  SshLogin(const SshLogin&) = delete;
  SshLogin& operator=(const SshLogin&) = delete;
  ~SshLogin();

  absl::Status Open();   // once, and first
  absl::Status Check();  // Returns why the connection has ended, if it has.

  absl::Status Forward(const std::string& flag);  // "-L..." or "-R..."

  // Runs `script` in the server's sh. For the login shell's sake it must contain neither ' nor !.
  absl::Status Run(const std::string& script);

 private:
  absl::Status Control(const std::vector<std::string>& words);
  SubprocessOptions ChildOptions(int death_signal) const;
  void ReadOutput();
  absl::Status Failure(const char* if_silent);
  std::string control_socket() const { return folder_ + "/s"; }

  const std::string destination_;
  const std::atomic<bool>& stop_;
  std::string folder_;
  int output_[2] = {-1, -1};  // a pipe for all children
  std::string output_tail_;   // the end of what came through it
  std::optional<Subprocess> supervisor_;
};

}  // namespace starling

#endif  // COMM_RELAY_SSH_LOGIN_H_
