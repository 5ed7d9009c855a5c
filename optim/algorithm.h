// Algorithms decide in which order a worker takes its gradient, updates its parameters and mixes
// them with others, and what state that takes. An algorithm is plain code for one worker. It knows
// neither the backend nor the model, and it works over every topology that its facts allow.
//
// The engine (engine.h) drives each step by these calls:
//
//   OnStepBegin(info)          starts the exchanges that the step needs and that are not under way
//   The model computes its forward and backward pass. For each bucket, in order:
//     OnBucketReady(info, b)   the gradient g of bucket b is final: summed, scaled and clipped
//   OnStepEnd(info)            afterwards x is what the next step starts from
//
// A run that starts, one that resumes and one that goes on after an evaluation all begin with
// OnStepBegin, so an algorithm needs no code of its own for these cases.
#ifndef OPTIM_ALGORITHM_H_
#define OPTIM_ALGORITHM_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "core/state.h"
#include "optim/worker.h"

namespace google::protobuf {
class FieldDescriptor;
}

namespace starling {

// The moments of a step, each named after the call that an algorithm gets then.
enum class Moment { kNever, kStepBegin, kBucketReady, kStepEnd };

// What others must know of an algorithm. Configs are checked against these facts, step times are
// predicted from them, and the conformance tests hold the algorithm to them. Fill them in from top
// to bottom, where "it" is your algorithm. A fact that does not apply to it keeps its default.
struct AlgorithmFacts {
  struct Exchange {
    // If it exchanges values, set the call in which the exchange of a bucket starts, and the call
    // that waits for the result. If that one belongs to a later step, set how many steps later.
    Moment starts = Moment::kNever;
    Moment needed = Moment::kNever;
    int steps_later = 0;  // The user's mixing.staleness comes on top.

    // If it exchanges several vectors of the model's size, or only a part of one, set how many.
    double vectors = 1;

    // If the members of a group send messages to each other instead of forming one sum, set this.
    bool groups_as_edges = false;

    // If it sends something else than vectors, set this function. It returns how many bytes of the
    // messages in `step` stand for a tensor whose elements are of `type`.
    std::function<int64_t(const TensorInfo& tensor, DType type, int64_t step)> bytes = nullptr;

    // If it may send more than all this says, as the values demand, set this.
    bool at_least = false;
  };
  Exchange exchange;

  // What it asks of the topology, whose mixing matrix is W.
  bool needs_topology = true;    // If it mixes with all workers alike or with none, set false.
  bool needs_symmetric = false;  // If W must equal its transpose in every round, set this.
  bool needs_static = false;     // If W must be the same in every step, set this.
  bool directed_ok = false;      // If it is enough that the columns of W sum to one, set this.

  // What it can do.
  bool takes_compressor = true;       // If it cannot work with mixing.compressor, set false.
  bool takes_staleness = false;       // If it honours mixing.staleness, set this.
  bool takes_new_parameters = false;  // If it implements OnNewParameters, set this.
  bool takes_membership = false;      // If it implements OnMembership, set this.

  // If workers may make different numbers of steps from one mixing to the next, set this. The user
  // can then set train.sync_seconds.
  bool own_pace = false;

  // If its workers mix without ever waiting for each other, set this. They then mix in the midst of
  // laps, too, and have train.sync_seconds by default (StepInfo).
  bool never_waits = false;

  // If each of its steps solves for a layer of the model (Worker::layer) and it needs no gradients,
  // set this.
  bool solves_layers = false;

  // If it solves for layers and adds to each average what the last one has missed, set this
  // (optim/consensus_admm.h).
  bool tracks_averages = false;

  // If it deals the hidden units to the workers anew now and then, so that each trains a share of
  // them, set this. The worker's model is then thin, and Worker::whole says how the whole model
  // lies in memory. Dealing starts in OnStepBegin, whatever `exchange` says about the rest.
  bool deals_units = false;

  // If it makes sense only where workers are on their own for many steps, set how many are usual,
  // in words. Who leaves mixing.every_steps at 1 is told.
  absl::string_view usual_every_steps;

  // How it behaves.
  bool equals_mean_gradient = false;  // If all workers keep equal parameters, set this.
  bool state_is_shared = false;  // If one that returns takes over a neighbour's state, set this.
  bool own_local_rule = false;   // If it brings its own momentum for plain sgd, set this.
  bool deterministic = true;     // If its bits depend on timing, set false.

  // If its config has an enum field whose values are variants of the method, such as gossip's
  // order, set that field. Predictions then compare all variants.
  const google::protobuf::FieldDescriptor* variants = nullptr;

  // If it cannot work on parameters in GPU memory, set this.
  bool host_only = false;

  // Whether it honours mixing.rounds. Set it if that differs from takes_compressor.
  std::optional<bool> takes_rounds;
  bool TakesRounds() const { return takes_rounds.value_or(takes_compressor); }

  // If it exchanges anything but whole buckets, or looks at all tensors of a worker at once, say so
  // in a clause. It is then refused for pipeline replicas that are cut differently
  // (Worker::same_layout).
  absl::string_view needs_same_layout;

  // Whether parameter groups hold with it, as they do if the optimizer makes all updates. Set it if
  // it has its own local rule that honours Worker::param_groups, or bypasses the optimizer.
  std::optional<bool> takes_param_groups = {};
  bool TakesParamGroups() const {
    return takes_param_groups.value_or(!own_local_rule && !solves_layers);
  }

  // If it forms the mean gradient of all workers and calls Worker::clip_mean_gradient before it
  // updates, set this.
  bool takes_mean_clipping = false;

  // If it cannot run on buffers without values (Place::kVirtual), set this. Simulations with mode
  // TIME_ONLY then refuse it.
  bool needs_numbers = false;

  // Whether it also works on a shard of the model, as FSDP leaves one to each process. It does if
  // it computes neither norms nor matrix products. Set it if needs_same_layout has another reason.
  std::optional<bool> takes_shards = {};
  bool TakesShards() const { return takes_shards.value_or(needs_same_layout.empty()); }

  // If it begins as all-reduce, set for how many steps. All of them mix, and mixing.every_steps
  // counts from their end.
  int64_t all_reduce_steps = 0;

  // If its settings may not suit a model or a number of workers, set this function. It returns a
  // sentence that users read before the run, or nothing.
  std::function<std::string(const Layout& layout, int workers)> warning = nullptr;

  // If it implements OnMembership, exchanges only through ExactAverage and Mixer, and stays sound
  // when any of its mixings leaves the worker alone, set this. It can then run across sites.
  bool survives_cuts = false;

  // If its averages follow StepInfo::tokens, set this.
  bool takes_tokens = false;

  // If it uses the norm of the whole model through Worker::sum_over_shards, set this.
  bool takes_norms = false;

  // If it waits for an average some steps after the one that mixes, set how many.
  int64_t steps_in_flight = 0;

  // If it exchanges only through Mixer, ExactAverage and Gatherer, and does not count on hearing
  // from every worker, set this. It then takes client sampling, lost messages and forged ones.
  bool takes_conditions = false;

  // If mixing is not meant to keep the workers' mean, as with a median or a server's optimizer, set
  // false. Its contraction factor is then not measured.
  bool keeps_average = true;

  // If its messages under SGD should not lag behind the progress, set this. one_bit then stretches.
  bool stretches_messages_of_sgd = false;
};

// Lets a worker that is about to join follow a run whose shared state changes in outer steps alone.
// It loads a peer's state while the others train on, and then the outer steps that it has missed.
class CatchUp {
 public:
  virtual ~CatchUp() = default;

  // Shows the state that all workers share. Quiesce comes first.
  virtual absl::Status VisitShared(StateVisitor* visitor) = 0;

  // The first shows what another worker needs to repeat the outer step that is being taken
  // (Worker::on_outer_step). The second has the visitor fill in the same, and takes that step.
  virtual absl::Status ShowOuterStep(StateVisitor* visitor) = 0;
  virtual absl::Status RepeatOuterStep(StateVisitor* visitor) = 0;

  // Sets x to what the shared state says.
  virtual absl::Status SetOut() = 0;
};

class Algorithm {
 public:
  static constexpr char kKind[] = "algorithm";
  struct Context {};

  virtual ~Algorithm() = default;
  virtual AlgorithmFacts facts() const = 0;

  // Called once, before the first step. The model reads its parameters from x and writes its
  // gradients to g. Both hold layout.size elements. The algorithm also starts the optimizer.
  virtual absl::Status Start(const Worker& worker, Buffer x, Buffer g) = 0;

  virtual absl::Status OnStepBegin(const StepInfo& info) = 0;
  virtual absl::Status OnBucketReady(const StepInfo& info, int bucket) = 0;
  virtual absl::Status OnStepEnd(const StepInfo& info) = 0;

  // Called between steps. Waits until no exchange is under way any more. The results are kept for
  // the step that needs them, so that training goes on as if nobody had called this.
  virtual absl::Status Quiesce() = 0;

  // Writes this worker's share of the average model. The average is the sum of all workers'
  // numerators divided by the sum of their weights. For most algorithms the share is x with weight
  // 1, which algorithm_base.h implements.
  //
  // If the algorithm deals units, `numerator` has worker.whole->size elements, and the average is
  // the whole model. In it n times as many hidden units work together as in the model of one of n
  // workers. So weights that take their input from hidden units are divided by n in it, as those of
  // dropout are.
  virtual absl::Status Estimate(Buffer numerator, double* weight) = 0;

  // Called between steps, after Quiesce, when the trainer has replaced x by values that are equal
  // on all workers. The algorithm forgets the results that it has kept, because they belong to the
  // old values, and the next OnStepBegin starts as the first one did. The default returns
  // UNIMPLEMENTED, for algorithms whose other state belongs to the x that they had.
  virtual absl::Status OnNewParameters();

  // Called between steps, after Quiesce, when workers have left or returned. All workers that are
  // alive now get this call (membership.h). They drop or take in the results that they have kept,
  // all in the same way. From here on they exchange with `membership.alive` only, over
  // `membership.topology`. If the algorithm keeps something constant over all workers together,
  // such as a mean, it must see to it that this holds over those who are alive. The default returns
  // UNIMPLEMENTED.
  virtual absl::Status OnMembership(const Membership& membership);

  // Shows the visitor all state that is neither in x nor in the optimizer.
  virtual absl::Status VisitState(StateVisitor* visitor) = 0;

  // Returns null if a joiner has to take over a peer's whole state at once.
  virtual CatchUp* catch_up() { return nullptr; }
};

// Returns whether `name` is that of error feedback, which no worker takes over from another.
bool IsErrorFeedback(absl::string_view name);

}  // namespace starling

#endif  // OPTIM_ALGORITHM_H_
