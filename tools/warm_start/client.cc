// Stands in for the program that STARLING_WARM_PROGRAM names. It has a loaded copy of that program
// run with its own arguments, environment and files, passes signals on, and ends as the copy does.
// The broker listens in the folder STARLING_WARM_FOLDER.
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>

#include "tools/warm_start/request.h"

namespace warm_start {
namespace {

void Require(bool holds, const char* what) {
  if (holds) return;
  std::fprintf(stderr, "warm start: %s: %s\n", what, std::strerror(errno));
  _exit(125);
}

const char* Variable(const char* name) {
  const char* const value = std::getenv(name);
  errno = ENOENT;
  Require(value != nullptr, name);
  return value;
}

// Also blocks all signals, which are the copy's from now on.
void Bequeath(const sigset_t& all, InheritanceMessage* message) {
  Inheritance& own = message->inheritance;
  sigprocmask(SIG_SETMASK, &all, &own.blocked);
  for (int number = 1; number < NSIG; ++number) {
    struct sigaction action = {};
    if (sigaction(number, nullptr, &action) == 0 && action.sa_handler == SIG_IGN) {
      sigaddset(&own.ignored, number);
    }
  }
  Require(sched_getaffinity(0, sizeof(own.cores), &own.cores) == 0, "sched_getaffinity");
  for (int file = 0; file < kFileNumbers && own.file_count < kMostFiles; ++file) {
    if (fcntl(file, F_GETFD) >= 0) own.file_numbers[own.file_count++] = file;
  }
  const size_t bytes = sizeof(int) * own.file_count;
  cmsghdr* const files = CMSG_FIRSTHDR(&message->header);
  files->cmsg_level = SOL_SOCKET;
  files->cmsg_type = SCM_RIGHTS;
  files->cmsg_len = CMSG_LEN(bytes);
  std::memcpy(CMSG_DATA(files), own.file_numbers, bytes);
  message->header.msg_controllen = CMSG_SPACE(bytes);
}

std::string Words(int argc, char** argv) {
  std::string words;
  const auto add = [&words](const char* word) { words.append(word).push_back('\0'); };
  char directory[PATH_MAX];
  Require(getcwd(directory, sizeof(directory)) != nullptr, "getcwd");
  add(directory);
  add(std::to_string(argc).c_str());
  add(Variable("STARLING_WARM_PROGRAM"));
  for (int i = 1; i < argc; ++i) add(argv[i]);
  for (char** variable = environ; *variable != nullptr; ++variable) add(*variable);
  return words;
}

int Connect() {
  // The folder's own path may be too long for an address.
  const int folder = open(Variable("STARLING_WARM_FOLDER"), O_PATH);
  Require(folder >= 0, "STARLING_WARM_FOLDER");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d/socket", folder);
  const int server = socket(AF_UNIX, SOCK_SEQPACKET, 0);
  Require(connect(server, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0, "connect");
  return server;
}

// Returns the copy's status.
int RelaySignals(const sigset_t& all, int server) {
  pollfd watched[] = {{server, POLLIN, 0}, {signalfd(-1, &all, 0), POLLIN, 0}};
  while (watched[0].revents == 0) {
    Require(TEMP_FAILURE_RETRY(poll(watched, 2, -1)) > 0, "poll");
    signalfd_siginfo caught;
    if (watched[1].revents != 0 && read(watched[1].fd, &caught, sizeof(caught)) > 0) {
      send(server, &caught.ssi_signo, sizeof(int), MSG_NOSIGNAL);
    }
  }
  int status = 0;
  ssize_t size = recv(server, &status, sizeof(status), 0);
  // The first call says that a last signal was left unread.
  if (size < 0) size = recv(server, &status, sizeof(status), 0);
  errno = EPIPE;
  Require(size > 0, "the server has ended");
  return status;
}

int EndWith(int status) {
  if (WIFEXITED(status)) return WEXITSTATUS(status);
  const rlimit no_core{};
  setrlimit(RLIMIT_CORE, &no_core);
  sigset_t fatal;
  sigemptyset(&fatal);
  sigaddset(&fatal, WTERMSIG(status));
  signal(WTERMSIG(status), SIG_DFL);
  sigprocmask(SIG_UNBLOCK, &fatal, nullptr);
  return raise(WTERMSIG(status));
}

int Run(int argc, char** argv) {
  sigset_t all;
  sigfillset(&all);
  InheritanceMessage message;
  Bequeath(all, &message);
  const std::string words = Words(argc, argv);
  const int server = Connect();
  Require(send(server, words.data(), words.size(), MSG_NOSIGNAL) > 0, "send");
  Require(sendmsg(server, &message.header, MSG_NOSIGNAL) > 0, "sendmsg");
  return EndWith(RelaySignals(all, server));
}

}  // namespace
}  // namespace warm_start

int main(int argc, char** argv) { return warm_start::Run(argc, argv); }
