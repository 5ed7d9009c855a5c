// The vectors of overlapped_diloco, and its arithmetic on them. overlapped.cc has the rule.
//
// Where the average encodes ahead, the host makes each of these operations in one sweep over memory
// (sweep_plan.h), beside the compressor's. Otherwise, and on a GPU, the same steps run on whole
// pieces. Both ways give the same bits, apart from those of the dot products.
#ifndef OPTIM_ALGORITHMS_DILOCO_OUTER_VECTORS_H_
#define OPTIM_ALGORITHMS_DILOCO_OUTER_VECTORS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/state.h"
#include "optim/algorithms/diloco/outer_step.h"
#include "optim/algorithms/diloco/overlapped.pb.h"
#include "optim/algorithms/diloco/row_weights.h"
#include "optim/algorithms/diloco/streamed_pieces.h"
#include "optim/algorithms/diloco/sweep_plan.h"
#include "optim/algorithms/diloco/weight_rounding.h"
#include "optim/exact_average.h"
#include "optim/timetable.h"
#include "optim/worker.h"

namespace starling {

// Below this cosine of D_i and b, the local steps have taken back much of the last outer steps.
// They have then made up for the errors of compression too, and error feedback would correct those
// twice.
inline constexpr double kLeastCosineWithMomentum = -1.0 / 3;

// Owns a, b and s_i, on the host or where x lies.
class OuterVectors {
 public:
  // Which dot products a caller needs. On a GPU, any make the host wait once.
  enum class Dots { kNone, kNorm, kWithMomentum };

  // How a worker's progress is taken: s_i <- D_i = c (s_i - x_i).
  struct Progress {
    double scale = 1;  // c
    Dots dots = Dots::kNone;
  };

  // How it begins its next interval: x_i, s_i <- a - k D_i, and D_i goes to the average.
  struct Restart {
    int64_t round = 0;
    double own_share = 1;  // k
    bool forgets_errors = false;
    RowWeights* row_weights = nullptr;
  };

  explicit OuterVectors(const built_in::OverlappedDilocoConfig& config)
      : outer_(config), allows_narrow_state_(config.bfloat16_state()) {}

  // Begins at a = s_i = x. `pieces` must outlive this object.
  absl::Status Start(const Worker& worker, const StreamedPieces* pieces, Buffer x,
                     absl::Span<const DType> stored_types);
  Place place() const { return outer_.place(); }
  bool rounds_any() const { return rounding_.rounds_any(); }

  // Gives the average of the D_i, before any of the following. It is not owned.
  absl::Status UseAverage(ExactAverage* average);

  // Moves these vectors and the average's residual. If there is no room, nothing changes.
  absl::Status MoveTo(Place place);

  absl::StatusOr<ProgressDots> TakeProgress(const Turn& turn, const Progress& progress);
  void DiscardProgress(const Turn& turn);

  // Follows TakeProgress. It begins the average, or only encodes if that does so ahead.
  absl::Status RestartInterval(const Turn& turn, const Restart& restart);

  // Does both at once, without the dots of the momentum. A GPU's host then waits only at the end.
  absl::StatusOr<ProgressDots> TakeProgressAndRestart(const Turn& turn, const Progress& progress,
                                                      const Restart& restart);

  // Begins the average of what a restart has only encoded.
  absl::Status SendMessages(int64_t round, const Turn& turn);

  // Ends the average of a piece. If any worker has counted, a steps by `scale` times the mean.
  // With `applies`, the same sweep also does ApplyMean, which `applies_in_one_sweep` must allow.
  absl::Status ReceiveMean(int piece, double scale, double momentum, bool applies);
  bool applies_in_one_sweep() const { return by_chunks() && x_.place == Place::kHost; }

  // Shows that mean to a joiner, who `repeats` the step.
  absl::Status VisitMean(int piece, double scale, double momentum, bool repeats,
                         StateVisitor* visitor);

  // x_i <- a + x_i - s_i, and s_i <- a.
  absl::Status ApplyMean(const Turn& turn);

  // x_i, s_i <- a.
  absl::Status ResetToAnchor();

  void ClearMomentum() { outer_.Stop(); }
  double NormOfAnchor() const;
  const OuterStep& outer_step() const { return outer_; }

  absl::Status VisitShared(StateVisitor* visitor) { return outer_.VisitState(visitor); }
  Buffer start() const { return start_.buffer(); }

 private:
  bool by_chunks() const { return sweeps_ && place() == Place::kHost; }
  Buffer StartOf(const Range& range) const { return start().Slice(range.offset, range.count); }
  Buffer MomentumOf(const Range& range) {
    return outer_.momentum().Slice(range.offset, range.count);
  }
  Buffer WideMomentumOf(const Range& range, Buffer scratch);
  Buffer Scratch(int piece) const;
  absl::StatusOr<Buffer> LoadX(int piece);
  absl::Status StoreX(int piece, Buffer values);

  absl::StatusOr<ProgressDots> Sweep(const Turn& turn, const Progress* progress,
                                     const Restart* restart);
  absl::Status SweepByChunks(int piece, const Progress* progress, const Restart* restart);
  void SweepChunk(const SweptChunk& chunk, Buffer x, const Progress* progress,
                  const Restart* restart);
  void ClearPadding(int piece, Buffer values) const;
  absl::Status Encode(int piece, const Restart& restart);
  absl::Status ApplyMeanToPiece(int piece);
  absl::Status SweepWholePiece(int piece, const Progress* progress, const Restart* restart);

  // These take the elements `range` of x, or write those of D_i to `d`.
  void SubtractX(const Range& range, Buffer x, double scale);
  void RestartFrom(const Range& range, double own_share, Buffer d);
  void ApplyMeanToChunk(const Range& range, Buffer x);
  void ApplyMeanTo(const Range& range, Buffer x);

  void AddDots(const Range& range, Dots wanted, ProgressDots* dots);
  void AddDotsOfPiece(int piece, Dots wanted);
  absl::StatusOr<ProgressDots> TakeDots(Dots wanted);

  OuterStep outer_;
  const bool allows_narrow_state_;
  bool has_narrow_state_ = false;
  const StreamedPieces* pieces_ = nullptr;
  ExactAverage* average_ = nullptr;
  std::vector<DType> stored_types_;
  WeightRounding rounding_;
  std::optional<SweepPlan> sweeps_;
  Buffer x_;
  Arena start_;    // s_i, and D_i for a moment in each mixing
  Arena scratch_;  // With a compressor, all pieces share it.
  bool shares_scratch_ = false;
  // The memory that the vectors have left for the GPU. A visitor may still refer to it.
  std::vector<Arena> left_on_host_;
  ProgressDots dots_;  // of the sweep in progress
  Arena device_dots_;  // the same, on a device that can add them up by itself
  bool are_device_dots_stale_ = true;
  bool is_x_scattered_ = false;
  bool may_be_encoding_ = false;  // The host has not waited for the device since the last restart.
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_OUTER_VECTORS_H_
