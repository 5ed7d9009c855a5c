// A model computes a loss and its gradient. Parameters and gradients lie in two flat arrays, the
// arenas.
//
// A model owns no parameters. The trainer owns the arenas for the parameters x and the gradients g,
// of layout().size elements each, and binds them to the model. The model's tensors are views into
// them. So nothing is copied for communication, and other parameters (averaged or saved ones) are
// evaluated by binding them.
#ifndef MODELS_MODEL_H_
#define MODELS_MODEL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/clock.h"
#include "core/dealt_units.h"
#include "core/layout.h"
#include "core/least_squares.h"
#include "core/state.h"
#include "data/dataset.h"

namespace starling {

// The model calls this function once for each bucket, in order, when the bucket's gradient is
// complete.
using BucketReady = std::function<absl::Status(int bucket)>;

// What a forward pass returns. The values belong to the model and are valid until its next pass.
struct Forwarded {
  // The mean loss over the batch's targets: one element, F32 or F64. It is NaN if there are no
  // targets. On a device it is there when the thread's queue has come so far. The host need not
  // wait for it (core/device/deferred_number.h). From a stage that is not the last one: what the
  // next stage takes, Layout::outputs numbers per example in the model's type.
  Buffer values;
  int64_t targets = 0;  // how many the loss is the mean of; 0 if this is no loss

  // The denominator of the loss if that is not `targets`, as with class weights, and otherwise 0. A
  // stage before the last one gives the number of targets here if batches differ in it.
  double weight = 0;
};

struct Predictions;  // predictions.h

// Sums over targets, so that the sums of batches and workers can be added up. Each target has one
// loss. A target is an example, or a token of a sequence. Padding (kNoTarget) is not a target.
struct MetricSums {
  double loss = 0;     // sum of the targets' losses
  double correct = 0;  // targets predicted correctly; stays 0 without classes or a vocabulary
  int64_t targets = 0;

  // For models that find a target among others, such as the end of an edge: the sums of 1 / rank
  // and of the ranks that are at most 10. The target that scores best has rank 1. Both stay 0 for
  // others.
  double reciprocal_ranks = 0;
  double hits_at_10 = 0;

  // The denominator of `loss` if that is not `targets`, as with class weights, and otherwise 0.
  double weight = 0;
  double denominator() const { return weight > 0 ? weight : static_cast<double>(targets); }

  // How many predictions `correct` is about, if the model knows the accuracy whatever the data set
  // says of its classes. Otherwise 0.
  int64_t judged = 0;

  // If this is not null, a model that has predictions appends those of each batch. Not owned.
  Predictions* predictions = nullptr;

  void Add(const MetricSums& other) {
    loss += other.loss;
    correct += other.correct;
    targets += other.targets;
    reciprocal_ranks += other.reciprocal_ranks;
    hits_at_10 += other.hits_at_10;
    weight += other.weight;
    judged += other.judged;
  }
};

// What a model has found out about a user's module. It is equal on all workers with the same stage.
struct ModelTraits {
  // Whether batches of equal size may differ in the denominator of their loss, even if
  // DataSpec::uneven_targets is false.
  bool uneven_targets = false;

  // Whether the loss is a sum over the batch. Evaluate then counts examples as targets, and the
  // loss of a split is its size times the mean.
  bool loss_is_sum = false;

  // Whether the forward pass writes to parameters, so that equal gradients need not keep workers
  // equal.
  bool changes_parameters = false;

  int64_t frozen_parameters = 0;  // elements that VisitFrozen shows

  // The safetensors type of each tensor that state_dict() has in another type than the model shows:
  // "BF16" for float32 master weights, "C64" for pairs of reals, "BOOL" for bytes.
  std::map<std::string, std::string> exported_types;

  std::vector<std::string> notes;  // for the user, before the first step

  // Whether another thread than the worker's may make its passes. They then use no Context::clock.
  bool computes_on_any_thread = false;

  // Why StackedPass would fail, or empty if only trying it can tell.
  std::string why_not_stacked = "only the passes of model \"python\" can be batched";

  // Whether its operators are so small that calling them takes longer than their arithmetic.
  bool has_small_operators = false;
};

class Model;

// One worker's part in Model::StackedPass.
struct StackedWorker {
  Model* model = nullptr;  // null if the worker takes no part in this pass
  const Batch* batch = nullptr;
  uint64_t stream = 0;
  Forwarded forwarded;  // gets `targets` and `weight`
};

// The vectors of several workers, one after the other.
struct StackedVectors {
  Buffer x, g;    // layout().size elements for each
  Buffer losses;  // one for each, of the same type
};

class Model {
 public:
  static constexpr char kKind[] = "model";
  struct Context {
    const DataSpec* data = nullptr;  // not owned; valid only while the model is made
    DType dtype = DType::kF32;       // of parameters and gradients: F32 or F64
    int64_t bucket_bytes = 25 << 20;
    Place place = Place::kHost;  // of the arenas; kDevice: on the calling thread's card
    // If set, to kBF16 or kF16, operations that gain most by it compute in this type (mixed
    // precision). Parameters, gradients and losses still have the type `dtype`.
    std::optional<DType> autocast;
    bool deterministic = true;  // a device gives the same bits each time, even if slower
    bool tf32 = false;          // a device may round factors of F32 products to 11 bits
    int worker = 0;             // for models whose loss differs per worker (quadratic)
    int workers = 1;
    uint64_t seed = 0;
    Clock* clock = &WallClock();  // the worker's, for models that wait (paced); not owned

    // If the model's layers are cut into several stages, this is the part that one worker has. Then
    // `worker` and `workers` count the replicas of the model.
    int stage = 0, stages = 1;

    // How much room each stage has for layers, relative to each other. Empty if all have as much.
    std::vector<double> rooms;

    // If the hidden units are dealt to several workers, this model has one of so many equal shares
    // of them (TensorInfo::units).
    int shares = 1;

    // A worker's step has so many passes of `pass_examples` examples each; 0 if that is unknown.
    int micro_batches = 1;
    int64_t pass_examples = 0;

    // Reads `count` training examples, the same on all workers, for a user's module to be tried on.
    // Valid only while the model is made. Empty if there are none to read.
    std::function<absl::Status(int64_t count, Batch* batch)> read_examples = nullptr;

    // The file that will overwrite the starting values, if any. Only models that name the same one
    // share their frozen weights.
    std::string init_from = {};

    // Whether Initialize is called at most once, so that starting values need not be kept.
    bool initializes_once = false;

    int threads = 1;  // on which one pass may compute
  };

  virtual ~Model() = default;

  // Returns the layout of the parameters, with tensors in the order in which the backward pass
  // completes them. It is equal on all workers.
  virtual const Layout& layout() const = 0;

  // Writes starting values into `x` (layout().size elements) and zeros into its padding. They are
  // the same for the same stream, whatever is bound.
  virtual absl::Status Initialize(uint64_t stream, Buffer x) = 0;

  // From now on `x` holds the parameters, and gradients are written to `g`. This is cheap and
  // allowed at any time. With an empty `g` the model can only evaluate.
  virtual absl::Status Bind(Buffer x, Buffer g) = 0;

  // Makes the forward pass of `batch` at x. `stream` is the random stream for dropout and the like.
  // `input` is what the stage before this one has returned for the batch. It is empty for the first
  // stage, and so for every whole model.
  //
  // The model keeps what the backward pass needs under the number `pass`. A whole model is asked
  // for one pass at a time, whose number is 0. A stage may have several under way. Until a pass has
  // gone backward, `batch`, `input` and the parameters that were bound must stay as they are.
  virtual absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                            int pass) = 0;

  // Makes the backward pass that belongs to Forward with this number. Writes the gradient of the
  // loss, which is the mean over the batch's targets, to g. It is written, not added, and is zero
  // if there are no targets. The padding between tensors is set to zero or left as it is.
  //
  // `gradient` is that of the loss with respect to what Forward has returned. Where that was the
  // loss itself, `gradient` is one F64 number on the host, by which the loss is multiplied, or
  // empty for 1. Returns the gradient with respect to `input`, which is valid until the next pass,
  // or an empty buffer if there was no input.
  //
  // Calls `ready` for every bucket, in order, as soon as its gradient is complete and this pass no
  // longer reads its parameters. So `ready` may already overwrite both. If `ready` returns an
  // error, no further bucket is reported and the error is returned. The rest of g is then
  // undefined.
  virtual absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) = 0;

  // Makes both passes of a whole model, and returns the loss.
  absl::StatusOr<Forwarded> ForwardBackward(const Batch& batch, uint64_t stream,
                                            const BucketReady& ready);

  // Makes both passes of several workers as one. Their models are alike, this one is among them,
  // and each is bound to its part of `vectors`. A worker's results depend on its place and on the
  // number of places, but not on what the others have or whether they take part. Nothing is written
  // for those that do not. The default returns UNIMPLEMENTED.
  virtual absl::Status StackedPass(absl::Span<StackedWorker> workers,
                                   const StackedVectors& vectors);

  // Adds the metrics of `batch` at x to `sums`. Changes no state. `input` is as in Forward. A stage
  // that is not the last one adds nothing and returns what the next stage takes.
  virtual absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer input, MetricSums* sums) = 0;

  // Does so for a whole model.
  absl::Status Evaluate(const Batch& batch, MetricSums* sums);

  // Returns for every source sentence of `batch` (data/translations.h) the target tokens that the
  // model at x finds best, without kBegin and kEnd. Changes no state. Models that do not translate
  // return UNIMPLEMENTED.
  virtual absl::StatusOr<std::vector<std::vector<int64_t>>> Translate(const Batch& batch);

  // Returns the least squares problem whose solution is layer number `layer`, over all batches that
  // `next` returns until it returns null. The layers below have the parameters that are bound.
  // Models that cannot be trained layer by layer return UNIMPLEMENTED.
  using NextBatch = std::function<absl::StatusOr<const Batch*>()>;
  virtual absl::StatusOr<std::unique_ptr<LeastSquares>> Layer(int64_t layer, const NextBatch& next);

  // Tells a model with a share of the hidden units (Context::shares) which ones these are from now
  // on. A network computes the same with any of them, so only models whose loss tells them apart
  // need this. The others have the default, which does nothing.
  //
  // With `scaled` the loss is f(C x) / n in place of f(x), where n is the number of shares. C is
  // diagonal, C_kk = sqrt(n / a_k), and a_k is the curvature of f along x_k. The default returns
  // UNIMPLEMENTED then, for models that do not know their curvatures.
  virtual absl::Status SetUnits(const DealtUnits& units, bool scaled);

  // Visits the state that is not a parameter, such as batch norm's statistics. Names that begin
  // with kUnexported are of state that exported models do not have.
  virtual absl::Status VisitState(StateVisitor* visitor) = 0;
  static constexpr char kUnexported[] = "attributes/";

  // Visits, with VisitTensor, the weights that no training changes, each in its own type. They are
  // equal on all workers and not part of VisitState. The workers of a process share their memory,
  // so a visitor may replace them only before the first step, and with the same values on all
  // workers.
  virtual absl::Status VisitFrozen(StateVisitor* /*visitor*/) { return absl::OkStatus(); }

  virtual ModelTraits traits() const { return {}; }

  // Returns the further names of tensors that have several, such as tied layers, each with the name
  // in layout() or VisitState: {{"decoder.weight", "encoder.weight"}}. An exported model has them
  // under all names.
  virtual std::map<std::string, std::string> other_names() const { return {}; }

  // Returns whether the model cannot compute on a GPU.
  virtual bool host_only() const { return false; }
};

// For the registry. Refuses a model that has ignored Context::stages, since every stage would train
// all layers.
absl::Status CheckProduct(const Model* model, const std::string& name,
                          const Model::Context& context);

// For implementations of Bind and Initialize. Returns OK if `arena` can hold the elements of
// `layout` as `type` and lies in `place`. Otherwise the error says what `model` needs for `what`
// ("x") and what it was given.
absl::Status CheckArena(absl::string_view model, absl::string_view what, const Layout& layout,
                        DType type, const Buffer& arena, Place place = Place::kHost);

// For models that compute only on the host and only in `context.dtype`. Returns INVALID_ARGUMENT if
// `context` wants something else of `model`.
absl::Status CheckComputesPlainly(absl::string_view model, const Model::Context& context);

// Returns which of a model's layers the stage `stage` has, if the model is cut as the context says.
// Each stage has at least one, so there are at least as many layers as stages.
Range LayersOfStage(int64_t layers, int stage, const Model::Context& context);

// For models that have neither stages nor shares of hidden units. Returns INVALID_ARGUMENT if
// `context` wants one of them.
absl::Status CheckIsWhole(absl::string_view model, const Model::Context& context);

}  // namespace starling

#endif  // MODELS_MODEL_H_
