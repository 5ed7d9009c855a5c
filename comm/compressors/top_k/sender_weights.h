// The weights of top_k's mean over an entry's senders, for the CPU and the GPU.
#ifndef COMM_COMPRESSORS_TOP_K_SENDER_WEIGHTS_H_
#define COMM_COMPRESSORS_TOP_K_SENDER_WEIGHTS_H_

#include <algorithm>
#include <cmath>

#include "absl/types/span.h"
#include "comm/compressor.h"

namespace starling {

// The messages' weights relative to the largest. Equal weights are exactly 1, so that their sums
// are counts, which do not round.
class SenderWeights {
 public:
  explicit SenderWeights(absl::Span<const Source> messages) {
    for (const Source& message : messages) largest_ = std::max(largest_, std::abs(message.weight));
    for (const Source& message : messages) total_ += Of(message);
  }

  double Of(const Source& message) const {
    return largest_ > 0 ? std::abs(message.weight) / largest_ : 1;
  }
  double total() const { return total_; }

 private:
  double largest_ = 0;
  double total_ = 0;
};

}  // namespace starling

#endif  // COMM_COMPRESSORS_TOP_K_SENDER_WEIGHTS_H_
