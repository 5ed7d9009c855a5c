// Frozen: this library serves programs that were written for earlier releases. Starling's own
// program must not link it, and uses fixed_meeting.h and comm/live.
//
// How the workers of a run find each other: at the start, after a loss, and when one comes back.
//
// A run consists of eras. In an era the same workers take part from beginning to end. It ends when
// one of them is lost, or at a checkpoint if somebody wants to be let in. Then every worker begins
// anew in a fresh process, opens a Meeting and joins the next era:
//
//   ASSIGN_OR_RETURN(auto meeting, Meeting::Open(options));
//   ASSIGN_OR_RETURN(Gathering gathering, meeting->Join());
//
// All follow the lowest worker that answers, and that one leads. It begins an era when all workers
// of the run have come. It also begins with fewer, if there are enough of them: more than half of
// those who wrote the newest checkpoint, or half of them with the lowest. But first it waits for
// the missing ones: four seconds for those who wrote that checkpoint and 1.5 for the others, or
// five and 3.5 between sites, and 3.5 for both with `fenced`. Before the first checkpoint all must
// come.
//
// Workers whose identities do not fit neither follow nor count each other, and do not wait for each
// other. Those who cannot be enough without the others are turned away.
//
// So the run never goes on twice, even if the network splits. A checkpoint counts only when all
// workers of its era have written it. Two eras that begin from the same checkpoint have a worker in
// common, which can be in one of them only, and the other one never completes a checkpoint. A lead
// that was frozen may wake up and find the messages that all have written theirs. So whoever
// completes a checkpoint must look first whether its era still goes on.
#ifndef COMM_PROCESSES_MEETING_H_
#define COMM_PROCESSES_MEETING_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/processes/gathering.h"
#include "comm/processes/network.h"

namespace starling {

// Who wrote the newest whole checkpoint, and after how many steps. As long as there is none, these
// are all workers and 0.
struct Writers {
  int64_t step = 0;
  std::vector<int> workers;  // sorted
};

class Meeting {
 public:
  struct Options {
    // All workers of the run share this directory. In it lie the run's secret, which only the user
    // can read, and for each worker a file that says where it listens.
    std::string directory;
    int worker = 0;
    int workers = 1;      // how many the run has
    int min_workers = 1;  // no era begins with fewer

    // At which of this machine's addresses to listen. 0.0.0.0 stands for all of them, since nobody
    // knows by which one the others can reach it.
    std::string host = "0.0.0.0";
    absl::Duration patience = absl::Minutes(10);

    // Reads what is on the disk now. Join calls this at every beat, or every tenth while it
    // follows. If it is null, no checkpoint exists and all workers must come.
    std::function<Writers()> newest;

    // Join calls this in the lead, right before an era with `workers` begins from there. It returns
    // what all of them shall know. If it fails, Join returns its error. May be null.
    std::function<absl::StatusOr<std::string>(const Writers& from, const std::vector<int>& workers)>
        begin;

    // Returns whether the run has ended without this worker. Join asks at every beat, and then
    // returns CANCELLED. May be null.
    std::function<bool()> is_over = nullptr;

    // How often a worker says hello. Who is silent for 10 beats has gone. With a long
    // `network.silence` that takes up to 3 s.
    absl::Duration beat = absl::Milliseconds(100);

    // With `network.sites`, workers meet at those addresses, and `directory` and `host` are unused.
    Network network{};

    // What workers must agree on, in any encoding. If that of `worker` has other bytes, `misfit`
    // returns why the two cannot train together, or "" if they can. Both must come to the same
    // decision. If it is null, all fit.
    std::string identity{};
    std::function<std::string(int worker, const std::string& identity)> misfit = nullptr;

    // Gets sentences for the user, such as who does not fit or has the keys of another run. Other
    // threads call this and `misfit` too, as long as the Meeting exists. May be null.
    std::function<void(const std::string& news)> notice = nullptr;

    // Whether a store keeps an earlier era from completing a checkpoint. Then more than half of all
    // workers are enough too, if one of them wrote the newest checkpoint. Before the first
    // checkpoint they wait `start_patience` for the others.
    bool fenced = false;
    absl::Duration start_patience = absl::InfiniteDuration();

    // Returns whether `worker` is known not to come soon. Where an era may begin without it, nobody
    // then waits for it. Only Join calls this. May be null.
    std::function<bool(int worker)> is_gone = nullptr;
  };

  // Begins to listen: at the site's port, or at one that the system picks and that it publishes in
  // the directory. Only who has the secret gets a word in. Errors name the file or the port. A
  // process must not fork afterwards.
  static absl::StatusOr<std::unique_ptr<Meeting>> Open(Options options);

  // In the lead, this ends an answering thread. Until then, the lead asks others to wait.
  virtual ~Meeting() = default;

  // Waits for an era with this worker in it. Call it once, and start the channel that it returns
  // without delay. If not enough workers come for so long as `patience`, this returns UNAVAILABLE
  // and names those who are missing. The time during which an era goes on elsewhere does not count.
  // Returns FAILED_PRECONDITION if this worker does not fit, or has the keys of another run.
  virtual absl::StatusOr<Gathering> Join() = 0;

  // After Join, in the lead: whether somebody wants to be let in, so that the era should end at its
  // next checkpoint. Any thread may call this. The others never know of anybody.
  virtual bool somebody_waits() = 0;
};

}  // namespace starling

#endif  // COMM_PROCESSES_MEETING_H_
