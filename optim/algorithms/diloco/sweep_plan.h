// The order in which the host goes through a piece of the model, so that each element is fetched
// from memory once: chunk by chunk, and on several threads.
#ifndef OPTIM_ALGORITHMS_DILOCO_SWEEP_PLAN_H_
#define OPTIM_ALGORITHMS_DILOCO_SWEEP_PLAN_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// The dot products of a pseudo-gradient d and the outer momentum b.
struct ProgressDots {
  double dd = 0;
  double db = 0;
  double bb = 0;

  void Add(const ProgressDots& other) {
    dd += other.dd;
    db += other.db;
    bb += other.bb;
  }
};

// Consecutive elements of one tensor, as a sweep hands them out.
struct SweptChunk {
  int tensor;  // in the layout
  Range elements;
  Buffer scratch;      // as long as the chunk, and in the cache
  ProgressDots* dots;  // to which the caller may add
};

// The chunks of a layout whose buckets are the pieces.
class SweepPlan {
 public:
  SweepPlan(const Layout& layout, DType type);

  // Calls `use` with each chunk of `piece`, from several threads at once. Returns the sum of their
  // dots, whose bits do not depend on the threads.
  ProgressDots Sweep(int piece, absl::FunctionRef<void(const SweptChunk&)> use);

 private:
  // Longer chunks would leave the first-level cache, and shorter ones cost too many calls.
  static constexpr int64_t kChunk = 2048;
  static constexpr int64_t kChunksPerStretch = 32;

  // Consecutive chunks of one tensor, which one thread takes.
  struct Stretch {
    int tensor;
    Range elements;
    ProgressDots dots;  // of the last sweep
  };

  void SweepStretch(Stretch* stretch, absl::FunctionRef<void(const SweptChunk&)> use) const;

  DType type_;
  std::vector<Range> pieces_;
  std::vector<std::vector<Stretch>> stretches_;  // by piece
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_SWEEP_PLAN_H_
