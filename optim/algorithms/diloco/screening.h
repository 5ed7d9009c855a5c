// The weights of an outer step among workers that differ, and may be broken.
//
// Each worker tells the others its tokens t_i and the norm r_i of its pseudo-gradient. It is
// rejected if r_i is not finite, or exceeds `reject_above` times the lower median of the finite
// norms. The others get weights in proportion to t_i, times the factor of norm_weight.h.
#ifndef OPTIM_ALGORITHMS_DILOCO_SCREENING_H_
#define OPTIM_ALGORITHMS_DILOCO_SCREENING_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "optim/worker.h"

namespace starling {

struct Contribution {
  double tokens = 0, norm = 0;
  double anchor =
      -1;  // a checksum, or 0 if this round has none; with -1 at all workers it is not sent
};

struct Screening {
  double reject_above = 0;  // 0: any finite norm passes
  double norm_penalty = 0;
};

struct Screened {
  std::vector<double> weights;  // by rank; those that are not 0 have the mean 1
  bool is_rejected = false;     // this worker
};

// The `members` call this together, once in each `round`, and all get the same weights.
absl::StatusOr<Screened> Screen(const Worker& worker, absl::Span<const int> members,
                                uint16_t stream, int64_t round, Contribution own,
                                const Screening& rules);

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_SCREENING_H_
