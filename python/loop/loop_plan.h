// The plan of a method in a user's training loop: checked and rehearsed as for `starling train`,
// and laid out for the tensors of the user's model.
#ifndef PYTHON_LOOP_LOOP_PLAN_H_
#define PYTHON_LOOP_LOOP_PLAN_H_

#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "comm/compressor_kernels.h"
#include "core/layout.h"
#include "experiments/plan/mixing_plan.h"
#include "python/loop/method.h"

namespace starling {

// The input of MakeLoopPlan: the method, the model's tensors and the loop's options.
struct LoopRequest {
  // One of torch's param_groups. What it leaves open is the config's.
  struct Group {
    std::optional<double> lr;
    std::optional<double> weight_decay;
  };

  MethodRequest method;
  std::vector<TensorInfo> tensors;  // in backward order, with name and shape
  std::vector<int> group_of;        // by tensor
  std::vector<Group> groups;

  bool sharded = false;     // the tensors are this process's shards of the model's
  bool one_update = false;  // the whole model is updated at once, and not bucket by bucket
  bool may_send_x = false;  // as in MixingOptions
  bool may_defer = false;   // the loop could average in backward and update in step(), as with DDP
  bool rehearse = true;     // false if another process rehearses the same plan

  // Whether outer steps keep their state on the host. By default they do if members change.
  std::optional<bool> offload;
  bool deterministic = false;

  bool saves_gpu_memory = false;       // All workers are on GPUs, and may work piece by piece.
  bool narrow_vectors = false;         // x and g have the type of mixing.precision.
  bool inner_is_sgd = false;           // The torch optimizer, if any, is SGD.
  bool tunes_interval = false;         // The loop chooses the interval, as under method="auto".
  bool has_mostly_embeddings = false;  // as in StreamControl

  std::vector<DType> stored_types;  // by tensor, in the model; may be empty without 16-bit ones
};

// A validated method with its tensor layout, from which a LoopWorker is started.
struct LoopPlan : MixingPlan {
  Layout layout;
  std::vector<int> group_of;  // by tensor
  std::vector<double> lrs;    // by group, at the start
  int reference = 0;          // the group whose learning rate the algorithm is told
  bool has_inner = false;
  std::string replaced_optimizer;       // as in LoopMethod
  bool inner_is_sgd = false;            // of the torch optimizer, or else of the config's
  bool topology_follows_nodes = false;  // as in LoopMethod
  bool on_gpu = false;
  bool may_send_x = false;
  bool offload = false;
  bool encodes_on_gpu = false;
  std::optional<MemberSettings> members;
  std::optional<double> sync_seconds;          // as in LoopMethod
  std::unique_ptr<CompressorKernels> kernels;  // of the compressor on a GPU, or null

  // All workers have the same state, so any of them can resume from that of any other.
  bool replicated = false;

  // A step of the engine only averages the gradient, and the update is a call of its own.
  bool defers_update = false;

  // The buckets' updates by a torch optimizer may wait for the last one, in a step in which nothing
  // is sent before that.
  bool may_join_updates = false;

  // The subgroups that all-reduce and deserve a process group of their own.
  std::vector<std::vector<int>> subgroups;

  DType vector_type = DType::kF32;  // of x and g
  int64_t device_piece = 0;         // as in MixingOptions

  // It is of the DiLoCo family: the update comes first, the rest needs no gradient and happens only
  // around a mixing, and all of its vectors are laid out as x is.
  bool has_outer_step = false;
  bool stays_in_flight = false;      // An exchange is meant to outlast its step.
  bool has_overlap_control = false;  // The algorithm is a OverlapControl.
  bool tunes_interval = false;       // as in LoopRequest, if the algorithm allows it

  // These matter only to a StreamControl.
  int64_t fragments = 1;
  bool may_scale_progress = false;
  bool has_mostly_embeddings = false;
  std::vector<DType> stored_types;
};

// Returns those with whom `worker` ever exchanges messages by the topology, beside sums.
std::vector<int> NeighboursInLoop(const LoopPlan& plan, int worker);

// All errors are INVALID_ARGUMENT.
absl::StatusOr<std::shared_ptr<LoopPlan>> MakeLoopPlan(const LoopRequest& request);

}  // namespace starling

#endif  // PYTHON_LOOP_LOOP_PLAN_H_
