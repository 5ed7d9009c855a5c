#include "experiments/sweep/queue/fork_server.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "experiments/sweep/queue/process_title.h"

namespace starling {
namespace {

// A request is one packet of words: the log, the cores and the command. Its answer is the id of the
// run, or 0.
constexpr absl::string_view kWordEnd("\0", 1);
constexpr size_t kLongestRequest = 1 << 16;

pid_t ForkRun(const std::vector<std::string>& request, int socket, const ForkServer::Main& main) {
  const int output = open(request[0].c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
  if (output < 0) return 0;
  std::vector<int> cores;
  for (const absl::string_view core : absl::StrSplit(request[1], ',', absl::SkipEmpty())) {
    cores.push_back(std::stoi(std::string(core)));
  }
  const auto train = [&] {
    close(socket);
    close(output);
    std::vector<std::string> command(request.begin() + 2, request.end());
    SetProcessTitle(command);
    std::vector<char*> argv(command.size() + 1);
    for (size_t i = 0; i < command.size(); ++i) argv[i] = command[i].data();
    return main(argv.data());
  };
  const pid_t run = Subprocess::ForkSibling(train, OptionsOfRun(output, cores)).value_or(0);
  close(output);
  return run;
}

int ServeForks(int socket, const ForkServer::Main& main) {
  SetProcessTitle({"starling: fork server"});
  std::string packet(kLongestRequest, '\0');
  for (;;) {
    const ssize_t size = TEMP_FAILURE_RETRY(recv(socket, packet.data(), packet.size(), 0));
    if (size <= 0) return 0;
    const pid_t run = ForkRun(absl::StrSplit(packet.substr(0, size), kWordEnd), socket, main);
    send(socket, &run, sizeof(run), MSG_NOSIGNAL);
  }
}

}  // namespace

SubprocessOptions OptionsOfRun(int output, const std::vector<int>& cores) {
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  options.death_signal = SIGKILL;
  sigfillset(&options.unblocked);
  options.empty_input = true;
  options.output = options.errors = output;
  options.cores = cores;
  return options;
}

absl::StatusOr<std::unique_ptr<ForkServer>> ForkServer::Start(const Main& main) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
    return absl::UnavailableError(absl::StrCat("cannot make a socket: ", std::strerror(errno)));
  }
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  options.death_signal = SIGKILL;
  const auto serve = [&] {
    close(ends[0]);
    return ServeForks(ends[1], main);
  };
  absl::StatusOr<Subprocess> server = Subprocess::Fork(serve, options);
  close(ends[1]);
  if (server.ok()) return absl::WrapUnique(new ForkServer(*std::move(server), ends[0]));
  close(ends[0]);
  return server.status();
}

ForkServer::~ForkServer() {
  close(socket_);
  server_.Signal(SIGKILL);  // A child of the user's code may have this end of the socket too.
  server_.Wait();
}

std::optional<Subprocess> ForkServer::Fork(const std::vector<std::string>& command,
                                           const std::string& log,
                                           const std::vector<int>& cores) const {
  std::vector<std::string> request = {log, absl::StrJoin(cores, ",")};
  request.insert(request.end(), command.begin(), command.end());
  const std::string packet = absl::StrJoin(request, kWordEnd);
  pid_t run = 0;
  if (packet.size() <= kLongestRequest &&
      TEMP_FAILURE_RETRY(send(socket_, packet.data(), packet.size(), MSG_NOSIGNAL)) > 0 &&
      TEMP_FAILURE_RETRY(recv(socket_, &run, sizeof(run), 0)) > 0 && run != 0) {
    return Subprocess::Adopt(run, SubprocessOptions::Group::kOwn);
  }
  return std::nullopt;
}

}  // namespace starling
