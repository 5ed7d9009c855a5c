// One connection of OpenSSH's client, with the user's own configuration. The client and its jump
// hosts' clients end with this object or with the thread that has opened it, also after SIGKILL.
#ifndef COMM_RELAY_SSH_LOGIN_H_
#define COMM_RELAY_SSH_LOGIN_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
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

  // Starts one such script, whose input and output the other two functions serve. They fail when it
  // has ended, or has been silent for 40 s. Its exit code 255 counts as a broken connection.
  absl::Status StartSession(const std::string& script);
  absl::Status WriteLine(const std::string& line);
  absl::StatusOr<std::string> ReadLine();

 private:
  std::vector<std::string> ControlCommand(const std::vector<std::string>& words) const;
  absl::Status AwaitSession(int16_t poll_events);
  absl::Status SessionFailure();
  int AwaitExit(Subprocess* child);
  absl::Status CommandFailure(int wait_status, const char* writes_to);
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

  std::optional<Subprocess> session_;
  int session_socket_ = -1;
  std::string received_;    // what ReadLine has not returned yet
  std::string first_line_;  // An account without a shell says so there.
};

// Returns the pause before the next login, after one that followed `last_pause` and ended with
// `error`.
absl::Duration RedialPause(bool was_connected, const absl::Status& error,
                           absl::Duration last_pause);

// Starts a thread that can keep a login in a process that takes its signals with sigwait.
std::thread ThreadWithoutSignals(std::function<void()> body);

}  // namespace starling

#endif  // COMM_RELAY_SSH_LOGIN_H_
