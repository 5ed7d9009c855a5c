#include "comm/relay/ssh_login.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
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

std::vector<std::string> WordsToRun(const std::string& script) {
  return {"relay", absl::StrCat("sh -c '", script, "'")};
}

// A login shell reports a command that a signal has ended with a code above 128.
bool IsBrokenConnection(int wait_status) {
  return !WIFEXITED(wait_status) || WEXITSTATUS(wait_status) > 128;
}

}  // namespace

absl::Duration RedialPause(bool was_connected, const absl::Status& error,
                           absl::Duration last_pause) {
  constexpr absl::Duration kFirst = absl::Milliseconds(250);
  constexpr absl::Duration kLast = absl::Seconds(4);
  constexpr absl::Duration kIfDenied = absl::Minutes(1);  // Servers ban those who insist.
  if (was_connected) return kFirst;
  return absl::IsUnavailable(error) ? std::clamp(2 * last_pause, kFirst, kLast) : kIfDenied;
}

std::thread ThreadWithoutSignals(std::function<void()> body) {
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &before);
  std::thread thread(std::move(body));
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return thread;
}

SshLogin::~SshLogin() {
  if (session_) {
    session_->SignalGroup(SIGKILL);
    session_->Wait();
  }
  if (session_socket_ >= 0) close(session_socket_);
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

absl::Status SshLogin::Run(const std::string& script) { return Control(WordsToRun(script)); }

std::vector<std::string> SshLogin::ControlCommand(const std::vector<std::string>& words) const {
  // If the connection has ended, the proxy keeps ssh from making one of its own.
  std::vector<std::string> command = {"ssh", "-F/dev/null", "-oProxyCommand=false", "-S",
                                      control_socket()};
  command.insert(command.end(), words.begin(), words.end());
  return command;
}

absl::Status SshLogin::Control(const std::vector<std::string>& words) {
  ASSIGN_OR_RETURN(Subprocess child,
                   Subprocess::Start(ControlCommand(words), ChildOptions(SIGKILL)));
  const int status = AwaitExit(&child);
  return status == 0 ? absl::OkStatus() : CommandFailure(status, "/tmp");
}

int SshLogin::AwaitExit(Subprocess* child) {
  for (const absl::Time end = absl::Now() + kSshTimeout; !child->Poll(); absl::SleepFor(kSshTick)) {
    ReadOutput();
    if (stop_ || absl::Now() > end) child->SignalGroup(SIGKILL);
  }
  return child->Wait();
}

absl::Status SshLogin::CommandFailure(int wait_status, const char* writes_to) {
  if (IsBrokenConnection(wait_status)) return Failure("the relay does not answer");
  return absl::FailedPreconditionError(absl::StrCat(
      Failure("a command has failed.").message(),
      " All sites need the same account there, with a shell that can write to ", writes_to));
}

absl::Status SshLogin::StartSession(const std::string& script) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
    return FileError(errno, "start", "ssh");
  }
  session_socket_ = ends[0];
  SubprocessOptions options = ChildOptions(SIGKILL);
  options.output = ends[1];
  // This client handles even ignored signals, so only the thread's mask lets it outlast Slurm's.
  sigemptyset(&options.unblocked);
  std::vector<std::string> command = ControlCommand(WordsToRun(script));
  command.insert(command.begin(), {"/bin/sh", "-c", R"(exec "$@" <&1)", "sh"});
  absl::StatusOr<Subprocess> child = Subprocess::Start(command, options);
  close(ends[1]);
  ASSIGN_OR_RETURN(session_, std::move(child));
  return absl::OkStatus();
}

absl::Status SshLogin::WriteLine(const std::string& line) {
  const std::string text = line + "\n";
  for (size_t sent = 0; sent < text.size();) {
    RETURN_IF_ERROR(AwaitSession(POLLOUT));
    const ssize_t count =
        send(session_socket_, &text[sent], text.size() - sent, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN) return SessionFailure();
    if (count > 0) sent += count;
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> SshLogin::ReadLine() {
  size_t end = received_.find('\n');
  while (end == std::string::npos) {
    RETURN_IF_ERROR(AwaitSession(POLLIN));
    char text[16384];
    const ssize_t count = recv(session_socket_, text, sizeof(text), 0);
    if (count <= 0) return SessionFailure();
    received_.append(text, count);
    end = received_.find('\n', received_.size() - count);
  }
  std::string line = received_.substr(0, end);
  received_.erase(0, end + 1);
  if (first_line_.empty()) first_line_ = line;
  return line;
}

absl::Status SshLogin::AwaitSession(int16_t poll_events) {
  pollfd item{session_socket_, poll_events, 0};
  for (const absl::Time end = absl::Now() + kSshTimeout; !stop_ && absl::Now() < end;) {
    if (poll(&item, 1, /*timeout=*/50) > 0) return absl::OkStatus();
    RETURN_IF_ERROR(Check());
    // A fork of this process may keep the socket's other end open.
    if (session_->Poll()) return SessionFailure();
  }
  return Failure("the account's shell does not answer");
}

absl::Status SshLogin::SessionFailure() {
  const int status = AwaitExit(&*session_);
  ReadOutput();
  if (output_tail_.empty() && !IsBrokenConnection(status)) output_tail_ = first_line_;
  return CommandFailure(status, "its home");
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
  // This passes by itself, so the login is tried again.
  if (absl::StrContains(output, "_exchange_identification")) {
    return absl::UnavailableError(
        text +
        " The server may be busy (MaxStartups), or may have banned this address after "
        "refused logins (PerSourcePenalties, fail2ban): if so, wait ten minutes");
  }
  return absl::UnavailableError(text);
}

}  // namespace starling
