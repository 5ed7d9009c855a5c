// How the workers of backend "tcp" find each other, if the run needs all of them:
//
//   ASSIGN_OR_RETURN(auto meeting, FixedMeeting::Open(options));
//   ASSIGN_OR_RETURN(Gathering gathering, meeting->Join());
//
// Worker 0 leads, and begins when all have come. If the identities of two do not fit, all are
// turned away. Runs that go on without some workers agree on their members through a store
// (comm/live).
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
    // All workers of the run share this directory. In it lie the run's secret, which only the user
    // can read, and a file that says where worker 0 listens.
    std::string directory;
    int worker = 0;
    int workers = 1;  // how many the run has

    // At which of this machine's addresses to listen. 0.0.0.0 stands for all of them, since nobody
    // knows by which one the others can reach it.
    std::string host = "0.0.0.0";
    absl::Duration patience = absl::Minutes(10);
    bool awaits_absent_workers = false;  // whether the wait for them outlasts `patience`

    // Returns whether the run has ended without this worker. Join asks at every beat, and then
    // returns CANCELLED. May be null.
    std::function<bool()> is_over;
    absl::Duration beat = absl::Milliseconds(100);

    // With `network.sites`, workers meet at those addresses, and `directory` and `host` are unused.
    Network network;

    // What workers must agree on, in any encoding. If that of `worker` has other bytes, `misfit`
    // returns why the two cannot train together, or "" if they can. Both must come to the same
    // decision. If it is null, all fit.
    std::string identity;
    std::function<std::string(int worker, const std::string& identity)> misfit;
  };

  // Begins to listen: at the site's port, or at one that the system picks and that it publishes in
  // the directory. Only who has the secret gets a word in. Errors name the file or the port. A
  // process must not fork afterwards.
  static absl::StatusOr<std::unique_ptr<FixedMeeting>> Open(Options options);

  virtual ~FixedMeeting() = default;

  // Waits for all workers. Call it once, and start the channel that it returns without delay. If
  // they do not come for so long as `patience`, this returns UNAVAILABLE and names who is missing.
  // Returns FAILED_PRECONDITION if this worker does not fit, or has the keys of another run.
  virtual absl::StatusOr<Gathering> Join() = 0;
};

}  // namespace starling

#endif  // COMM_PROCESSES_FIXED_MEETING_H_
