// Optimizers turn a gradient g into an update of one worker's parameters x, by a local rule d. An
// optimizer never sees the network. If the algorithm mixes, it hands the optimizer a list of
// sources whose weighted sum takes the place of x:
//
//   x <- mix(x) - lr * d(mix(x), g),   mix(x) = sum_j weight_j * values_j,  or x without sources
//
// Mixing thus comes before the local rule: weight decay sees the mixed parameters, while g was
// computed at those before the mixing. This is the schema of Wang et al., "From promise to
// practice", ICLR 2025.
#ifndef OPTIM_OPTIMIZER_H_
#define OPTIM_OPTIMIZER_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "core/state.h"
#include "optim/param_groups.h"

namespace starling {

// The update of a range of the parameters that consists of whole tensors, usually one bucket. All
// buffers hold just that range.
struct UpdateArgs {
  int64_t offset = 0;            // where the range begins in the layout
  Buffer x;                      // updated in place
  Buffer gradient;               // summed, scaled and clipped
  absl::Span<const Source> mix;  // added up in this order; x may be one of them
  Buffer copy_to;                // if not empty, it gets the new x too; may be one of `mix`
  double lr = 0;                 // the learning rate of this step

  // Set for the own gradient of a worker that is not sampled. The engine then only mixes, and no
  // optimizer sees the update.
  bool idle = false;

  // A factor on weight decay that is decoupled, which means that it shrinks x itself.
  double decay_scale = 1;
};

class Optimizer {
 public:
  static constexpr char kKind[] = "optimizer";
  struct Context {};

  virtual ~Optimizer() = default;

  // Returns the learning rate of the config, which the schedule scales.
  virtual double lr() const = 0;

  // Returns whether the rule is plain descent, x <- x - lr (g + lambda x) with weight decay lambda.
  // Algorithms with a local rule of their own take no other.
  virtual bool is_plain() const { return false; }

  // Returns whether it cannot update parameters in GPU memory.
  virtual bool host_only() const { return false; }

  // Returns whether it runs on a GPU that launches no kernels of ours, as in a user's own loop.
  virtual bool needs_no_kernels() const { return false; }

  // Returns a sentence about how the tensors of `layout` are treated, or nothing if the rule is the
  // same for all of them. Users read it before their run begins.
  virtual std::string Note(const Layout&) const { return ""; }

  // Gives tensors their own learning rate and weight decay, from the next Start on. A group's rate
  // in a step is UpdateArgs::lr times its LrFactor. An optimizer that does not override this is
  // refused for runs with groups.
  virtual absl::Status SetGroups(absl::Span<const ParamGroup> groups) {
    if (groups.empty()) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "the optimizer takes no parameter groups; derive it from FusedOptimizer, or override "
        "Optimizer::SetGroups");
  }

  // Allocates the state for parameters of this layout, type and place, and sets it to zero. A
  // second call resets it. `layout` must outlive the optimizer.
  virtual absl::Status Start(const Layout& layout, DType type, Place place) = 0;

  // Called once per step, before its first Update.
  virtual void BeginStep() = 0;

  // Updates one range in one pass over memory. Each range comes once per step, in any order.
  virtual absl::Status Update(const UpdateArgs& args) = 0;

  virtual absl::Status VisitState(StateVisitor* visitor) = 0;
};

}  // namespace starling

#endif  // OPTIM_OPTIMIZER_H_
