// A rehearsal: a world of workers in this process that finds out, before anything is trained,
// whether the workers' exchanges fit together.
//
// Workers are threads of which exactly one runs at a time, in the order of their ranks, until it
// has to wait. There is no clock and nothing times out. If all workers that have not ended wait,
// and no send matches a receive, then nobody can ever go on, and the rehearsal says so at once. The
// same rehearsal always goes the same way and says the same.
//
// What holds here holds for every timing and every backend, as long as no worker receives from
// kAnyone and none decides by Done() or the clock. Then every message has only one possible
// partner, whichever comes first. For other workers the rehearsal shows one order of events among
// many.
#ifndef COMM_REHEARSAL_REHEARSED_WORKERS_H_
#define COMM_REHEARSAL_REHEARSED_WORKERS_H_

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "comm/communicator.h"

namespace starling {

class RehearsalWorld;

// With more workers than this algorithms are not rehearsed, because the messages that all workers
// send at once would not fit into memory.
inline constexpr int kLargestRehearsedWorld = 256;

class RehearsedWorkers {
 public:
  // With `waits_at_once` a worker that begins an exchange does nothing else until it has ended. So
  // only workers that begin their exchanges in the same order reach the end. Backend "nccl" needs
  // that (comm/backends/nccl/lanes.h).
  RehearsedWorkers(int workers, int workers_per_node, bool waits_at_once = false);
  ~RehearsedWorkers();

  // Runs `worker` once for every rank. Returns a worker's own error if there is one, and otherwise
  // FAILED_PRECONDITION with the first of these mistakes:
  //
  //   * All workers that have not ended wait for each other, or for one that has ended. The error
  //     names the cycle:
  //     "nobody can go on: worker 0 waits for worker 1 to send stream 1, round 0, bucket 0,
  //     part 0; worker 1 waits for worker 0 to take stream 2, round 0, bucket 0, part 0"
  //   * A worker dropped an exchange before it knew that the exchange was done. Then it depends on
  //     timing whether a message is lost. Receives from kAnyone may be dropped.
  //   * A worker used a key again, with the same other worker, before it knew that the earlier
  //     message was done. Then the two messages can be confused.
  //   * A message does not fit its receive. It is too long, or of another type, or it is shorter
  //   and
  //     the receiver never asks how much has come (Work::arrivals).
  //
  // The Exchange or Wait of a worker that takes part in the mistake returns the error, so that the
  // worker can add where it was.
  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker);

  // Returns how many messages of training have arrived. Workers may call this while they run.
  int64_t messages() const;

 private:
  int workers_per_node_;
  bool waits_at_once_;
  std::unique_ptr<RehearsalWorld> world_;
};

}  // namespace starling

#endif  // COMM_REHEARSAL_REHEARSED_WORKERS_H_
