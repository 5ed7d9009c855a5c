// The weights of an outer step among workers that differ, and may be broken.
//
// Each worker tells the others its tokens t_i and the norm r_i of its pseudo-gradient. It is
// rejected if r_i is not finite, or exceeds `reject_above` times the lower median of the finite
// norms, or is a spike (optim/outliers.h). The others get weights in proportion to t_i, times the
// factor of norm_weight.h.
#ifndef OPTIM_ALGORITHMS_DILOCO_SCREENING_H_
#define OPTIM_ALGORITHMS_DILOCO_SCREENING_H_

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "optim/outliers.h"
#include "optim/stream_control.h"
#include "optim/worker.h"

namespace starling {

struct Contribution {
  double tokens = 0;
  double norm = 0;
  // The next three are not sent if they are -1, which then holds for all workers.
  double anchor = -1;    // a checksum, or 0 if this round has none
  double steps = -1;     // in which it has trained; `tokens` are then those of one step
  double momentum = -1;  // the largest outer momentum that suits its inner optimizer
  GradedNorm progress = {};
  GradedNorm gradients = {};
  TimingReport report = {};
  bool sends_all = false;  // It includes the three fields above, and is equal in all workers.
};

struct Screening {
  double reject_above = 0;  // 0: any finite norm passes
  double norm_penalty = 0;
  double spike_factor = 0;
};

struct Screened {
  std::vector<double> weights;     // by rank; those that are not 0 have the mean 1
  bool is_rejected = false;        // this worker
  std::vector<double> steps = {};  // by rank, as in Contribution
  double momentum = -1;            // the least of all
  std::vector<int> rejected = {};
  std::map<int, TimingReport> reports = {};  // by rank
  double largest_other_norm = -1;            // of the finite ones; -1 if no other has trained
};

// An exchange of contributions that is in flight, and holds up no worker until its result is
// needed.
class PendingScreen {
 public:
  // The `members` call this together, once in each `round`.
  absl::Status Begin(const Worker& worker, absl::Span<const int> members, uint16_t stream,
                     int64_t round, Contribution own);

  // Waits for the others' contributions. All members get the same weights.
  absl::StatusOr<Screened> End(const Worker& worker, const Screening& rules);

 private:
  Contribution own_;
  std::map<int, Contribution> all_;  // by rank
  std::unique_ptr<Work> work_;
};

// Begins and ends a PendingScreen.
absl::StatusOr<Screened> Screen(const Worker& worker, absl::Span<const int> members,
                                uint16_t stream, int64_t round, Contribution own,
                                const Screening& rules);

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_SCREENING_H_
