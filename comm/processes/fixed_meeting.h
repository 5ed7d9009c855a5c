// The rendezvous of backend "tcp" for a run that needs all of its workers:
//
//   ASSIGN_OR_RETURN(auto meeting, FixedMeeting::Open(options));
//   ASSIGN_OR_RETURN(Gathering gathering, meeting->Join());
//
// Worker 0 coordinates, and starts the run once all workers have connected. If two identities are
// incompatible, the rendezvous fails for all. Fault-tolerant runs agree on their members through a
// store instead (comm/live).
#ifndef COMM_PROCESSES_FIXED_MEETING_H_
#define COMM_PROCESSES_FIXED_MEETING_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/processes/gathering.h"
#include "comm/processes/network.h"

namespace starling {

class FixedMeeting {
 public:
  struct Options {
    // All workers of the run share this directory. It holds the run's shared secret, which only the
    // user can read, and a file with worker 0's address.
    std::string directory;
    int worker = 0;
    int workers = 1;  // how many the run has

    // The address to listen on. The default is all interfaces, because a worker cannot know which
    // one its peers can reach.
    std::string host = "0.0.0.0";
    absl::Duration patience = absl::Minutes(10);
    bool awaits_absent_workers = false;  // whether to keep waiting after `patience`

    // Returns whether the run has ended without this worker. Join polls it every `beat`, and
    // returns CANCELLED if so. May be null.
    std::function<bool()> is_over;
    absl::Duration beat = absl::Milliseconds(100);

    // With `network.sites`, workers meet at those addresses, and `directory` and `host` are unused.
    Network network;

    // What workers must agree on, in any encoding. If that of `worker` has other bytes, `misfit`
    // returns why the two cannot train together, or "" if they can. Both workers must reach the
    // same decision. If it is null, all are compatible.
    std::string identity;
    std::function<std::string(int worker, const std::string& identity)> misfit;
  };

  // Begins to listen: at the site's port, or at one that the system picks and that it publishes in
  // the directory. Connections must authenticate with the shared secret. Errors name the file or
  // the port. A process must not fork afterwards.
  static absl::StatusOr<std::unique_ptr<FixedMeeting>> Open(Options options);

  virtual ~FixedMeeting() = default;

  // Waits for all workers. Call it once, and start the channel that it returns without delay. After
  // the timeout `patience`, this returns UNAVAILABLE and names the missing workers. Returns
  // FAILED_PRECONDITION if this worker is incompatible, or has the keys of another run.
  virtual absl::StatusOr<Gathering> Join() = 0;
};

}  // namespace starling

#endif  // COMM_PROCESSES_FIXED_MEETING_H_
