// A copy of this process from before it has run any of the user's code, from which runs are forked.
// They skip the start of the program, which is mostly the import of torch. Each becomes a child of
// this process, so it is signalled and waited for like any other, and does not need the server.
#ifndef EXPERIMENTS_SWEEP_QUEUE_FORK_SERVER_H_
#define EXPERIMENTS_SWEEP_QUEUE_FORK_SERVER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/subprocess.h"

namespace starling {

// Returns how a run is started, with `output` for all that it prints.
SubprocessOptions OptionsOfRun(int output, const std::vector<int>& cores);

// For the main thread, with which the server and the runs end.
class ForkServer {
 public:
  // Does what the program's main does with these arguments.
  using Main = std::function<int(char** argv)>;

  // Forks the server now, so no other thread may hold a lock.
  static absl::StatusOr<std::unique_ptr<ForkServer>> Start(const Main& main);
  ~ForkServer();

  // Starts a run as ChildProcess::Start does. Returns nothing if it cannot, as after the server's
  // death.
  std::optional<Subprocess> Fork(const std::vector<std::string>& command, const std::string& log,
                                 const std::vector<int>& cores) const;

 private:
  ForkServer(Subprocess server, int socket) : server_(std::move(server)), socket_(socket) {}

  Subprocess server_;
  const int socket_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_QUEUE_FORK_SERVER_H_
