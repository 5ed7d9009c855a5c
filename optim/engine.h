// The engine of one worker: an algorithm and an optimizer, wired to a communicator and to the
// worker's parameters x and gradients g. Its caller owns the training loop:
//
//   ASSIGN_OR_RETURN(auto engine, Engine::Start(std::move(parts)));
//   for (...) {
//     RETURN_IF_ERROR(engine->BeginStep(info));
//     for (int b = 0; b < engine->buckets(); ++b) {
//       ... write bucket b of the gradient at engine->x() into engine->g() ...
//       RETURN_IF_ERROR(engine->BucketReady(b));
//     }
//     RETURN_IF_ERROR(engine->EndStep());
//   }
//   RETURN_IF_ERROR(engine->Quiesce());
//
// It knows no model, data set, monitor or directory. Training, `verify` and the conformance tests
// all run algorithms through it, so what holds in one of them holds in the others.
#ifndef OPTIM_ENGINE_H_
#define OPTIM_ENGINE_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "core/state.h"
#include "optim/algorithm.h"
#include "optim/condition_options.h"
#include "optim/mean_clipping.h"
#include "optim/optimizer.h"
#include "optim/param_groups.h"
#include "optim/round_conditions.h"
#include "optim/take_step.h"
#include "optim/worker.h"

namespace starling {

// One thread uses an engine at a time. A call out of order returns FAILED_PRECONDITION and changes
// nothing. After any other error the engine can only be destroyed.
class Engine {
 public:
  struct Parts {
    // `comm` and `layout` are required, and `topology` if the algorithm needs one. What they point
    // to must outlive the engine. It fills in `id`, `count`, `optimizer`, `param_groups`,
    // `clip_mean_gradient` and `conditions`, and `gradient_at` and `log` if they are empty.
    Worker worker;

    std::unique_ptr<Algorithm> algorithm;
    std::unique_ptr<Optimizer> optimizer;

    // The caller's parameters, which hold the starting values, and its gradients. For either one
    // that is left out, the communicator allocates zeros of `dtype`.
    Buffer x, g;
    DType dtype = DType::kF32;

    // Tensors with their own learning rate or weight decay. StepInfo::lr / lr() scales every rate.
    // Each pattern must match a tensor, unless the layout is that of a pipeline stage.
    std::vector<ParamGroup> param_groups = {};

    // Clips the mean gradient between the all-reduce and the update, if the algorithm forms one.
    MeanClipping clipping = {};

    // Those that affect messages need AlgorithmFacts::takes_conditions.
    ConditionOptions conditions = {};

    // Patterns of the parameters that are never sent, and their optimizer (personalized.h).
    std::vector<std::string> local_parameters = {};
    std::unique_ptr<Optimizer> local_optimizer = nullptr;
  };

  // Starts the algorithm and its optimizer. INVALID_ARGUMENT names a part that is missing or does
  // not fit. Other errors are the algorithm's.
  static absl::StatusOr<std::unique_ptr<Engine>> Start(Parts parts);

  // One step. In between, each bucket is handed over once, in order, when its gradient is final.
  // An algorithm that solves for layers needs none. After EndStep, x is what the next step reads.
  absl::Status BeginStep(const StepInfo& info);
  absl::Status BucketReady(int bucket);
  absl::Status EndStep();

  // Returns whether this worker is sampled in the step that has begun. If not, g must be zero.
  bool is_sampled() const { return step_.sampled; }

  // Replaces the learning rates of the step that has begun, for its remaining calls. A training
  // loop may set them after its forward pass.
  void SetLr(double lr, double lr_max) {
    step_.lr = lr;
    step_.lr_max = lr_max;
  }

  // Replaces StepInfo::tokens in the same way, before the first bucket.
  void SetTokens(std::optional<double> tokens) { step_.tokens = tokens; }

  // BeginStep and EndStep around `compute_gradient`, which hands over the buckets.
  absl::Status Step(const StepInfo& info,
                    absl::FunctionRef<absl::Status(HandOverBucket)> compute_gradient);

  // All that follows is called between steps.

  // Waits until no exchange is in flight. Training continues as if this had not been called.
  absl::Status Quiesce();

  // Lets workers leave and return (membership.h). All that are alive before or after call this.
  // `other_state` shows what a returning worker takes over besides x, such as a model's buffers.
  using VisitOtherState = std::function<absl::Status(StateVisitor*)>;
  absl::Status ChangeMembers(const Membership& before, const Membership& after,
                             const VisitOtherState& other_state = nullptr);

  // Drops the state of the algorithm and the optimizer, and starts them from x.
  absl::Status Restart() { return algorithm_->Start(worker_, x_, g_); }

  // Tells a fresh engine who took part when the state that it is about to load was saved.
  absl::Status RestoreMembers(const Membership& members);

  // Shows "parameters" and the state below "optimizer/", "local_optimizer/" and "algorithm/", to
  // save or to load it. Quiesce comes first, unless no step has been taken.
  absl::Status VisitState(StateVisitor* visitor);

  Buffer x() const { return x_; }
  Buffer g() const { return g_; }
  int buckets() const { return static_cast<int>(worker_.layout->buckets.size()); }
  double lr() const { return optimizer_->lr(); }  // before any schedule

  // For Estimate and OnNewParameters, which measure and replace the average model.
  Algorithm* algorithm() const { return algorithm_.get(); }
  Optimizer* optimizer() const { return optimizer_.get(); }

  RoundConditions* conditions() const { return conditions_.get(); }  // null without any

 private:
  explicit Engine(Parts parts);

  absl::Status CheckBetweenSteps(const char* call) const;

  Worker worker_;
  Buffer x_, g_;
  const std::vector<ParamGroup> param_groups_;
  std::unique_ptr<RoundConditions> conditions_;
  std::unique_ptr<Optimizer> optimizer_, local_optimizer_;
  std::unique_ptr<Algorithm> algorithm_;  // destroyed first: it uses the optimizer
  bool needs_gradients_ = true;

  bool in_step_ = false;
  StepInfo step_;
  int next_bucket_ = 0;
};

}  // namespace starling

#endif  // OPTIM_ENGINE_H_
