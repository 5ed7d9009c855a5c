#include "comm/relay/ssh_login.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr absl::Duration kSshTimeout = absl::Seconds(40);
constexpr absl::Duration kSshTick = absl::Milliseconds(10);

// A death signal reaches one process, so a shell passes it on to its own process group. Slurm warns
// every process of a job, which then still needs its tunnels to leave the run.
constexpr char kSshSupervisor[] =
    R"(trap '' HUP INT TERM USR1 USR2; end() { rm -rf "$0"; kill -s KILL 0; }; trap end ALRM; )"
    R"(command -v ssh >/dev/null || { echo no ssh in PATH; end; }; ssh "$@" & wait; end)";

// ssh has one exit code for all of its errors.
constexpr std::pair<const char*, const char*> kSshAdvice[] = {
    {"no ssh in PATH", "Install OpenSSH's client"},
    {"has changed and you have", "Ask the machine's owner, and then correct ~/.ssh/known_hosts"},
    {"Host key verification failed",
     "The host key is unknown, and nobody can answer ssh's prompt: log in once by hand"},
    {"Permission denied (",
     "No key of this user is accepted, and nobody can answer a prompt for a password, passphrase "
     "or code: add a key to authorized_keys there, or unlock it with ssh-add"},
    {"Too many authentication failures", "Name the right key in ~/.ssh/config (IdentitiesOnly)"},
    {"bad configuration options", "Correct that file"},
    {"Bad owner or permissions", "Only its owner may have the right to write that file"},
    {"remote port forwarding failed",
     "The relay must allow this key to forward (AllowTcpForwarding, AllowStreamLocalForwarding)"},
};

// A socket's path has at most 107 bytes, of which ssh needs 17, and ssh expands some characters.
std::string PlaceForControlSocket() {
  const char* const own = std::getenv("TMPDIR");
  const bool fits = own != nullptr && own[0] == '/' && std::strlen(own) < 64 &&
                    std::strpbrk(own, "%$") == nullptr && access(own, W_OK) == 0;
  return fits ? own : "/tmp";
}

}  // namespace

SshLogin::~SshLogin() {
  if (supervisor_) {
    supervisor_->SignalGroup(SIGKILL);
    supervisor_->Wait();
  }
  std::error_code ignored;
  if (!folder_.empty()) std::filesystem::remove_all(folder_, ignored);
  for (const int end : output_) {
    if (end >= 0) close(end);
  }
}

SubprocessOptions SshLogin::ChildOptions(int death_signal) const {
  SubprocessOptions options;
  // BatchMode does not extend to jump hosts, so they get neither a terminal nor a dialog.
  options.group = SubprocessOptions::Group::kDetached;
  options.variables = {"SSH_ASKPASS_REQUIRE=never"};
  options.death_signal = death_signal;
  options.empty_input = true;
  options.output = output_[1];
  options.errors = output_[1];
  sigfillset(&options.unblocked);
  return options;
}

absl::Status SshLogin::Open() {
  std::string folder = PlaceForControlSocket() + "/starling-ssh-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) return FileError(errno, "make", folder);
  folder_ = folder;
  if (pipe2(output_, O_CLOEXEC | O_NONBLOCK) != 0) return FileError(errno, "start", "ssh");
  ASSIGN_OR_RETURN(
      supervisor_,
      Subprocess::Start({"/bin/sh", "-c", kSshSupervisor, folder_, "-N", "-S", control_socket(),
                         "-oControlMaster=yes", "-oControlPersist=no", "-oBatchMode=yes",
                         "-oClearAllForwardings=yes", "-oCompression=no", "-oLogLevel=ERROR",
                         "-oConnectTimeout=20", "-oServerAliveInterval=5",
                         "-oServerAliveCountMax=6", "--", destination_},
                        ChildOptions(SIGALRM)));
  const absl::Time end = absl::Now() + kSshTimeout;
  for (; access(control_socket().c_str(), F_OK) != 0; absl::SleepFor(kSshTick)) {
    RETURN_IF_ERROR(Check());
    if (stop_ || absl::Now() > end) return Failure("the login hangs, perhaps at a prompt");
  }
  ReadOutput();
  output_tail_.clear();  // Warnings of a login that has worked explain no later failure.
  return absl::OkStatus();
}

absl::Status SshLogin::Check() {
  ReadOutput();
  return supervisor_ && !supervisor_->Poll() ? absl::OkStatus()
                                             : Failure("the connection has ended");
}

absl::Status SshLogin::Forward(const std::string& flag) {
  return Control({"-Oforward", flag, "relay"});
}

absl::Status SshLogin::Run(const std::string& script) {
  return Control({"relay", absl::StrCat("sh -c '", script, "'")});
}

absl::Status SshLogin::Control(const std::vector<std::string>& words) {
  // If the connection has ended, the proxy keeps ssh from making one of its own.
  std::vector<std::string> command = {"ssh", "-F/dev/null", "-oProxyCommand=false", "-S",
                                      control_socket()};
  command.insert(command.end(), words.begin(), words.end());
  ASSIGN_OR_RETURN(Subprocess child, Subprocess::Start(command, ChildOptions(SIGKILL)));
  for (const absl::Time end = absl::Now() + kSshTimeout; !child.Poll(); absl::SleepFor(kSshTick)) {
    ReadOutput();
    if (stop_ || absl::Now() > end) child.SignalGroup(SIGKILL);
  }
  const int status = child.Wait();
  if (status == 0) return absl::OkStatus();
  if (!WIFEXITED(status) || WEXITSTATUS(status) == 255) return Failure("the relay does not answer");
  return absl::FailedPreconditionError(
      absl::StrCat(Failure("a command has failed.").message(),
                   " All sites need the same account there, with a shell that can write to /tmp"));
}

void SshLogin::ReadOutput() {
  char text[400];
  for (ssize_t count = 0; (count = read(output_[0], text, sizeof(text))) > 0;) {
    output_tail_.append(text, count);
    if (output_tail_.size() > sizeof(text))
      output_tail_.erase(0, output_tail_.size() - sizeof(text));
  }
}

absl::Status SshLogin::Failure(const char* if_silent) {
  ReadOutput();
  const std::string output =
      absl::StrJoin(absl::StrSplit(output_tail_, absl::ByAnyChar("\r\n"), absl::SkipEmpty()), " ");
  const std::string text =
      absl::StrCat("`ssh ", destination_, "`: ", output.empty() ? if_silent : "\"" + output + "\"");
  for (const auto& [sign, advice] : kSshAdvice) {
    if (absl::StrContains(output, sign)) return absl::FailedPreconditionError(text + " " + advice);
  }
  return absl::UnavailableError(text);
}

}  // namespace starling
