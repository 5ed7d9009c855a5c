// Counts for each fragment what a worker has trained on since it last sent that fragment.
#ifndef OPTIM_ALGORITHMS_DILOCO_FRAGMENT_TOKENS_H_
#define OPTIM_ALGORITHMS_DILOCO_FRAGMENT_TOKENS_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/state.h"
#include "optim/timetable.h"

namespace starling {

// What a pseudo-gradient stands for.
struct TokenCount {
  double tokens = 0;
  double steps = 0;
};

// One worker's counts.
class FragmentTokens {
 public:
  explicit FragmentTokens(int64_t fragments = 1) : counts_(fragments) {}

  // Adds what was trained since the last turn. Returns the count of `turn`, which begins anew.
  TokenCount Take(const Turn& turn, const TokenCount& since_last_turn) {
    for (TokenCount& count : counts_) {
      count.tokens += since_last_turn.tokens;
      count.steps += since_last_turn.steps;
    }
    // The fragments of a turn have equal counts, unless the timetable has just changed.
    const TokenCount taken = counts_[turn.first];
    for (int64_t fragment = turn.first; fragment < turn.end; ++fragment) counts_[fragment] = {};
    return taken;
  }

  // It shows their bits as integers, which a loop treats as counters and not as parameters.
  absl::Status VisitState(StateVisitor* visitor) {
    const auto words = static_cast<int64_t>(2 * counts_.size());
    return visitor->Visit("fragment_tokens", {counts_.data(), words, DType::kI64});
  }

 private:
  std::vector<TokenCount> counts_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_FRAGMENT_TOKENS_H_
