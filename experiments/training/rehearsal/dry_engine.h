// The engine of a plan without its model, for the dry run of its communication.
#ifndef EXPERIMENTS_TRAINING_REHEARSAL_DRY_ENGINE_H_
#define EXPERIMENTS_TRAINING_REHEARSAL_DRY_ENGINE_H_

#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "comm/sub_communicator.h"
#include "core/diagonal_least_squares.h"
#include "core/layout.h"
#include "experiments/plan/mixing_plan.h"
#include "optim/engine.h"

namespace starling {

// It trains three small buckets, which are enough for messages to overtake each other, on gradients
// of zero. With pipeline stages it stands for one stage of a replica, and can exchange only what a
// stage can.
class DryEngine {
 public:
  // `comm` has one worker for each replica. It and `plan` must outlive the result. `layout`
  // replaces the three buckets.
  static absl::StatusOr<std::unique_ptr<DryEngine>> Start(const MixingPlan& plan,
                                                          Communicator* comm,
                                                          const Layout* layout = nullptr);

  absl::Status Step(const StepInfo& info);

  Engine* engine() const { return engine_.get(); }
  const Layout& layout() const { return layout_; }

 private:
  explicit DryEngine(Layout layout);

  const Layout layout_;
  const std::vector<double> zeros_;
  DiagonalLeastSquares problem_;  // of every layer: the first tensor, without examples
  std::unique_ptr<SubCommunicator> stage_comm_;
  std::unique_ptr<Engine> engine_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_REHEARSAL_DRY_ENGINE_H_
