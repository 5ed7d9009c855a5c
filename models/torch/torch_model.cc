#include "models/torch/torch_model.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/device/device.h"
#include "core/ops/library_product.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "glog/logging.h"
#include "models/torch/autocast.h"
#include "models/torch/batch_metrics.h"
#include "models/torch/exceptions.h"
#include "models/torch/gradient_watch.h"
#include "models/torch/net_state.h"
#include "models/torch/stacked_pass.h"
#include "models/torch/stage_net.h"
#include "models/torch/starting_values.h"
#include "models/torch/tensors.h"
#include "models/torch/threads.h"
#include "models/torch/torch_device.h"
#include "models/torch/torch_least_squares.h"
#include "models/torch/torch_product.h"
#include "models/torch/user_net.h"
#include "models/versions.h"
#include "torch/version.h"

namespace starling {
namespace {

[[maybe_unused]] const bool version_added = AddModelLibraryVersion("libtorch", TORCH_VERSION);

class TorchModel final : public Model {
 public:
  // `device` is null on the host.
  TorchModel(absl::string_view name, TorchNet net, const Context& context, TorchDevice* device)
      : name_(name),
        title_(absl::StrCat("model \"", name, "\"")),
        dtype_(context.dtype),
        threads_(context.threads),
        device_(device),
        own_pass_(context.stages == 1 && !context.autocast ? net.own_pass : nullptr),
        stage_(title_, std::move(net), context, this->device()) {}

  // Finds the order of the tensors. It is called once, before anything else.
  absl::Status FindLayout(const Context& context);

  const TorchNet& net() const { return stage_.net(); }
  const Layout& layout() const override { return layout_; }
  absl::Status Initialize(uint64_t stream, Buffer x) override;
  absl::Status Bind(Buffer x, Buffer g) override;
  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                    int pass) override;
  absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) override;
  absl::Status StackedPass(absl::Span<StackedWorker> workers,
                           const StackedVectors& vectors) override;
  absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer input, MetricSums* sums) override;
  absl::StatusOr<std::vector<std::vector<int64_t>>> Translate(const Batch& batch) override;
  absl::StatusOr<std::unique_ptr<LeastSquares>> Layer(int64_t layer,
                                                      const NextBatch& next) override;
  absl::Status VisitState(StateVisitor* visitor) override;
  absl::Status VisitFrozen(StateVisitor* visitor) override;
  ModelTraits traits() const override { return traits_; }
  std::map<std::string, std::string> other_names() const override;

 private:
  void FindState(const Context& context);
  void FindTraits(const Context& context);

  // Returns the fields of `batch` with `input`, unless that is empty, as StageNet::Train takes
  // them.
  absl::StatusOr<std::vector<torch::Tensor>> Fields(const Batch& batch, Buffer input) const;

  // The same, or FAILED_PRECONDITION if no parameters are bound.
  absl::StatusOr<std::vector<torch::Tensor>> FieldsToEvaluate(const Batch& batch,
                                                              Buffer input = {}) const;

  // Whether the net is a user's, whose code may do anything to parameters and gradients.
  bool is_users() const { return net().start == TorchNet::Start::kAsBuilt; }

  // Whether gradients are zeroed before the forward pass, as in a PyTorch loop, so that those of a
  // backward pass within the user's loss count. A stage cannot, because its passes overlap.
  bool zeroes_early() const { return is_users() && stage_.is_first() && stage_.is_last(); }

  torch::Tensor ViewOf(size_t tensor, Buffer arena) const {
    const TensorInfo& info = layout_.tensors[tensor];
    const torch::Tensor view = View(arena.Slice(info.offset, info.count), info.shape);
    return tensors_[tensor].is_complex() ? torch::view_as_complex(view) : view;
  }

  // A 16-bit parameter keeps its own memory, and the arena has its master weights.
  bool IsNarrow(size_t tensor) const { return tensors_[tensor].element_size() == 2; }
  void LoadNarrow() const;
  void CollectNarrowGradient(size_t tensor);

  torch::IntArrayRef ShapeOf(size_t tensor) const {
    const std::vector<int64_t>& shape = layout_.tensors[tensor].shape;
    return {shape.data(), shape.size() - (tensors_[tensor].is_complex() ? 1 : 0)};
  }
  bool LiesIn(const torch::Tensor& values, size_t tensor, Buffer arena) const;

  // Moves parameters and gradients to which the forward pass has given other memory back into the
  // arenas, with the values that they have now. Throws if one has changed its shape.
  void Reclaim();

  // Called when the gradient of layout_.tensors[tensor] is complete.
  void OnGradient(int tensor);

  Place place() const { return device_ == nullptr ? Place::kHost : Place::kDevice; }
  torch::Device device() const {
    return device_ == nullptr ? torch::Device(torch::kCPU) : device_->device();
  }
  std::unique_ptr<TorchDevice::Scope> Enter() const {
    return device_ == nullptr ? nullptr : device_->Enter();
  }

  absl::Status Check(absl::string_view what, const Buffer& arena) const {
    return CheckArena(name_, what, layout_, dtype_, arena, place());
  }
  Buffer BufferAt(const torch::Tensor& tensor) const {
    return {tensor.data_ptr(), tensor.numel(), *DTypeFor(tensor.scalar_type()), place()};
  }
  void FillWithStartingValues(uint64_t stream, Buffer x);  // on the host

  const std::string name_;   // mlp
  const std::string title_;  // model "mlp"
  const DType dtype_;
  const int threads_;
  TorchDevice* const device_;
  const TorchNet::OwnPass own_pass_;  // empty if autograd is to be used
  StageNet stage_;
  size_t fields_ = 0;
  bool uneven_targets_ = false, initializes_once_ = false;
  NetState state_, attributes_;
  FrozenWeights frozen_;
  ModelTraits traits_;
  Layout layout_;
  std::vector<torch::Tensor> tensors_;  // the parameters, in the order of layout_.tensors
  std::vector<int> buckets_;            // of the same
  // Whether each of them got its gradient all at once when the layout was found. The buckets of the
  // others are complete only when the backward pass has ended.
  std::vector<bool> completes_once_;
  std::unique_ptr<GradientWatch> watch_;
  std::vector<StartingDistribution> starting_;
  std::vector<torch::Tensor> built_;  // starting values on the host, if the net starts as built
  Buffer x_, g_;

  // The passes that have gone forward and not yet backward, by their numbers.
  struct Pass {
    torch::Tensor input, output;
    TorchNet::OwnBackward backward;  // empty if autograd is to be used
    bool is_void = false;            // without targets, where a user's gradient may be 0 / 0
  };
  std::vector<Pass> passes_;
  torch::Tensor loss_, input_gradient_, evaluated_;  // what was returned last

  // The state of the current backward pass.
  std::vector<int> missing_;  // gradients per bucket
  int next_bucket_ = 0;
  const BucketReady* ready_ = nullptr;
  absl::Status ready_status_;
};

void TorchModel::OnGradient(int tensor) {
  if (ready_ == nullptr || !completes_once_[tensor]) return;
  if (missing_[buckets_[tensor]] == 0 && ready_status_.ok()) {
    ready_status_ = absl::InvalidArgumentError(absl::StrCat(
        title_, ": \"", layout_.tensors[tensor].name, "\" got its gradient in several parts, but ",
        "in one when the model was made; let activation checkpoints use it always or never"));
  }
  CollectNarrowGradient(tensor);
  --missing_[buckets_[tensor]];
  while (next_bucket_ < static_cast<int>(missing_.size()) && missing_[next_bucket_] == 0) {
    // Autograd cannot be interrupted. Later gradients are computed and ignored.
    if (ready_status_.ok()) ready_status_ = (*ready_)(next_bucket_);
    ++next_bucket_;
  }
}

void TorchModel::LoadNarrow() const {
  for (size_t i = 0; i < tensors_.size(); ++i) {
    if (IsNarrow(i)) tensors_[i].variable_data().copy_(ViewOf(i, x_));
  }
}

void TorchModel::CollectNarrowGradient(size_t tensor) {
  if (!IsNarrow(tensor) || !tensors_[tensor].grad().defined()) return;
  ViewOf(tensor, g_).copy_(std::exchange(tensors_[tensor].mutable_grad(), {}).detach().to_dense());
}

void TorchModel::FindState(const Context& context) {
  const UserNet* const user = net().user.get();
  const PassFindings& findings = stage_.findings();
  const bool keeps_types = user != nullptr && user->options.as_state_dict;
  for (const auto& [name, tensor] : stage_.state()) {
    const auto reshaped = findings.reshaped.find(name);
    const torch::Tensor later = reshaped == findings.reshaped.end() ? tensor : reshaped->second;
    if (user != nullptr && user->unset.count(name) > 0 && later.is_same(tensor)) continue;
    const bool exported = net().unexported.count(name) == 0;
    const std::string shown = absl::StrCat(exported ? "" : kUnexported, name);
    if (user != nullptr && user->options.share_frozen && user->frozen.count(name) > 0 &&
        findings.changed_frozen.count(name) == 0) {
      frozen_.Add(shown, tensor, context);
    } else {
      state_.Add(shown, tensor, later);
    }
    const std::string type = ExportedType(later.scalar_type());
    if (keeps_types && exported && !type.empty()) traits_.exported_types[name] = type;
  }
  for (const auto& [name, tensor] : net().attributes) {
    attributes_.Add(absl::StrCat(kUnexported, name), tensor);
  }
}

void TorchModel::FindTraits(const Context& context) {
  traits_.computes_on_any_thread = device_ == nullptr;
  const UserNet* const user = net().user.get();
  if (user == nullptr) return;
  traits_.why_not_stacked = WhyNotStacked(stage_, tensors_);
  const PassFindings& pass = stage_.findings();
  traits_.has_small_operators = pass.operators.AreSmall(context.pass_examples);
  net().user->has_small_operators = traits_.has_small_operators;
  net().user->may_draw = pass.may_draw;
  for (size_t i = 0; i < tensors_.size(); ++i) {
    const std::string type = ExportedType(tensors_[i].scalar_type());
    if (!type.empty()) traits_.exported_types[layout_.tensors[i].name] = type;
  }
  // A traced module's labels need not be the last field, where earlier stages would count them.
  traits_.uneven_targets = user->losses.is_own() || (stage_.is_traced() && uneven_targets_);
  traits_.loss_is_sum = user->losses.is_sum();
  traits_.frozen_parameters = frozen_.elements();
  traits_.notes = user->notes;
  if (traits_.loss_is_sum) {
    traits_.notes.push_back(
        "the loss is a sum over the batch, so training losses and gradients are those of the "
        "global batch, and an evaluation gives the sum over its split");
  }
  const std::vector<std::string>& changed = stage_.findings().changed_parameters;
  traits_.changes_parameters = !changed.empty();
  if (changed.empty()) return;
  traits_.notes.push_back(absl::StrCat(
      "forward itself changes the parameter \"", changed[0], "\"",
      changed.size() > 1 ? absl::StrCat(" and ", changed.size() - 1, " more") : "",
      "; if that depends on the batch, as in ActNorm, the workers' models differ from then on, and "
      "averaging gradients does not bring them together again"));
}

absl::Status TorchModel::FindLayout(const Context& context) {
  ComputeOnThreads(threads_);
  const auto scope = Enter();
  fields_ = context.data->fields.size();
  uneven_targets_ = context.data->uneven_targets;
  initializes_once_ = context.initializes_once;
  ASSIGN_OR_RETURN(const auto parameters, stage_.FindParameters(context));
  std::vector<TensorInfo> tensors;
  for (const StageNet::Parameter& parameter : parameters) {
    tensors.push_back(parameter.info);
    tensors_.push_back(parameter.tensor);
    completes_once_.push_back(parameter.completions == 1);
  }
  layout_ = MakeLayout(std::move(tensors), context.bucket_bytes, SizeOf(dtype_));
  layout_.inputs = stage_.inputs();
  layout_.outputs = stage_.outputs();
  layout_.stage = stage_.stage();
  layout_.whole_size = stage_.whole_size();
  int bucket = 0;
  for (const TensorInfo& tensor : layout_.tensors) {
    const Range& range = layout_.buckets[bucket];
    if (tensor.offset >= range.offset + range.count) ++bucket;
    buckets_.push_back(bucket);
  }
  watch_ = std::make_unique<GradientWatch>(tensors_, [this](int tensor) { OnGradient(tensor); });
  RETURN_IF_ERROR(CatchExceptions(title_, [&] { FindState(context); }));
  FindTraits(context);
  if (net().start == TorchNet::Start::kAsBuilt) {
    // These are copies, because binding gives all but narrow parameters other memory.
    for (size_t i = 0; i < tensors_.size(); ++i) {
      built_.push_back((IsNarrow(i) ? tensors_[i].clone() : tensors_[i]).detach().cpu());
    }
    return absl::OkStatus();
  }
  auto starting = StartingDistributions(layout_, net().starting);
  RETURN_IF_ERROR(WithContext(starting.status(), title_));
  starting_ = *std::move(starting);
  return absl::OkStatus();
}

void TorchModel::FillWithStartingValues(uint64_t stream, Buffer x) {
  if (net().start == TorchNet::Start::kDrawn) {
    DrawStartingValues(layout_, starting_, stage_.names(), stream, x);
    return;
  }
  ops::Zero(x);
  for (size_t i = 0; i < built_.size(); ++i) ViewOf(i, x).copy_(built_[i]);
  if (initializes_once_) built_.clear();
}

absl::Status TorchModel::Initialize(uint64_t stream, Buffer x) {
  RETURN_IF_ERROR(Check("x", x));
  if (is_users() && built_.size() != tensors_.size()) {
    return absl::FailedPreconditionError(absl::StrCat(
        title_, " was made to be initialized once, and has dropped its starting values"));
  }
  if (device_ == nullptr) {
    FillWithStartingValues(stream, x);
    return absl::OkStatus();
  }
  const Arena values(x.count, x.type);
  FillWithStartingValues(stream, values.buffer());
  ops::Copy(values.buffer(), x);
  return LinkedDevice()->Wait(CurrentQueue());  // the copy must end before `values` does
}

absl::Status TorchModel::Bind(Buffer x, Buffer g) {
  RETURN_IF_ERROR(Check("x", x));
  if (g.count != 0) RETURN_IF_ERROR(Check("g", g));
  const auto scope = Enter();
  for (size_t i = 0; i < tensors_.size(); ++i) {
    if (IsNarrow(i)) continue;
    tensors_[i].set_data(ViewOf(i, x));
    tensors_[i].mutable_grad() = g.count == 0 ? torch::Tensor() : ViewOf(i, g);
  }
  x_ = x;
  g_ = g;
  return absl::OkStatus();
}

bool TorchModel::LiesIn(const torch::Tensor& values, size_t tensor, Buffer arena) const {
  const TensorInfo& info = layout_.tensors[tensor];
  return values.defined() && values.layout() == torch::kStrided && values.is_contiguous() &&
         values.sizes() == ShapeOf(tensor) &&
         (info.count == 0 || values.data_ptr() == arena.Slice(info.offset, 0).data);
}

void TorchModel::Reclaim() {
  const torch::NoGradGuard no_grad;
  for (size_t i = 0; i < tensors_.size(); ++i) {
    torch::Tensor& parameter = tensors_[i];
    if (IsNarrow(i)) {
      if (!traits_.changes_parameters) continue;
      const torch::Tensor master = ViewOf(i, x_);
      master.copy_(torch::where(parameter.eq(master.to(parameter.dtype())), master,
                                parameter.to(master.dtype())));
      continue;
    }
    // The values are cloned because they may be another view of the same memory.
    if (!LiesIn(parameter, i, x_)) {
      if (parameter.sizes() != ShapeOf(i)) {
        throw std::invalid_argument(absl::StrCat("forward changes the shape of the parameter \"",
                                                 layout_.tensors[i].name, "\""));
      }
      parameter.set_data(ViewOf(i, x_).copy_(parameter.clone()));
    }
    if (const torch::Tensor& gradient = parameter.grad(); !LiesIn(gradient, i, g_)) {
      const torch::Tensor own = ViewOf(i, g_);
      parameter.mutable_grad() =
          gradient.defined() ? own.copy_(gradient.to_dense().clone()) : own.zero_();
    }
  }
}

absl::StatusOr<std::vector<torch::Tensor>> TorchModel::Fields(const Batch& batch,
                                                              Buffer input) const {
  if (net().user != nullptr) net().user->batch = &batch;
  if (net().user != nullptr && batch.object != nullptr) return std::vector<torch::Tensor>();
  if (batch.fields.size() != fields_ || batch.size < 1) {
    return absl::InvalidArgumentError(absl::StrCat(title_, " was made for batches of ", fields_,
                                                   " fields and at least one example; given are ",
                                                   batch.fields.size(), " fields and ", batch.size,
                                                   " examples"));
  }
  if (input.count != batch.size * layout_.inputs) {
    return absl::InvalidArgumentError(absl::StrCat(title_, " takes ", layout_.inputs,
                                                   " numbers per example from the stage "
                                                   "before it; given are ",
                                                   input.count, " for ", batch.size, " examples"));
  }
  std::vector<torch::Tensor> fields;
  if (input.count > 0) fields.push_back(stage_.Input(input, batch.size));
  for (size_t f = input.count > 0 && !stage_.is_traced() ? 1 : 0; f < batch.fields.size(); ++f) {
    const BatchField& field = batch.fields[f];
    const Buffer buffer = field.buffer();
    CHECK(buffer.place == Place::kHost || device_ != nullptr)
        << title_ << " computes on the host, and the batch lies elsewhere";
    fields.push_back(stage_.Field(f, View(buffer, field.shape)));
  }
  return fields;
}

absl::StatusOr<Forwarded> TorchModel::Forward(const Batch& batch, Buffer input, uint64_t stream,
                                              int pass) {
  if (g_.count == 0) {
    return absl::FailedPreconditionError(
        absl::StrCat(title_, ": no gradients are bound; Bind(x, g) comes before Forward"));
  }
  ComputeOnThreads(threads_);
  const auto scope = Enter();
  ASSIGN_OR_RETURN(const auto fields, Fields(batch, input));
  if (pass >= static_cast<int>(passes_.size())) passes_.resize(pass + 1);
  Pass& kept = passes_[pass];
  kept = {};
  if (zeroes_early()) ops::Zero(g_);
  Forwarded result;
  RETURN_IF_ERROR(CatchExceptions(absl::StrCat(title_, ": training pass"), [&] {
    if (input.count > 0) kept.input = fields[0].requires_grad_();
    if (own_pass_) {
      std::tie(kept.output, kept.backward) = own_pass_(fields);
    } else {
      LoadNarrow();
      frozen_.CheckUnchanged();
      const TorchOutput output = stage_.Train(fields, stream);
      kept.output = output.losses;
      result.weight = output.weight;
      if (is_users()) Reclaim();
    }
    if (stage_.is_last()) {
      result.targets = result.weight > 0 ? batch.size : kept.output.numel();
      kept.is_void = result.targets == 0 && (zeroes_early() || stage_.is_traced());
      kept.output = kept.output.mean();
      loss_ = kept.output.detach();
    } else if (uneven_targets_ && !stage_.is_traced()) {
      result.weight = fields.back().ne(kNoTarget).sum().item<double>();
    }
    result.values = BufferAt(kept.output);
  }));
  return result;
}

absl::StatusOr<Buffer> TorchModel::Backward(int pass, Buffer gradient, const BucketReady& ready) {
  // Autograd adds to existing gradients. If there were none, it would create tensors of its own.
  if (!own_pass_ && !zeroes_early()) ops::Zero(g_);
  ComputeOnThreads(threads_);
  const auto scope = Enter();
  missing_.assign(layout_.buckets.size(), 0);
  for (const int bucket : buckets_) ++missing_[bucket];
  next_bucket_ = 0;
  ready_status_ = absl::OkStatus();
  ready_ = &ready;
  const absl::Status status = CatchExceptions(absl::StrCat(title_, ": training pass"), [&] {
    const Pass kept = std::exchange(passes_.at(pass), {});
    if (!stage_.is_last()) LoadNarrow();  // a later pass may have had other parameters
    if (kept.is_void) {
      ops::Zero(g_);
    } else if (stage_.is_last()) {
      const double scale = gradient.count == 0 ? 1 : gradient.as<double>()[0];
      const torch::Tensor of_mean = torch::full_like(kept.output, scale);
      if (kept.backward) {
        kept.backward(of_mean, [this](const torch::Tensor& parameter) {
          int tensor = 0;
          while (!tensors_[tensor].is_same(parameter)) ++tensor;
          OnGradient(tensor);
        });
      } else {
        kept.output.backward(of_mean);
      }
    } else {
      kept.output.backward(stage_.OutputGradient(gradient, kept.output.size(0)));
    }
    for (size_t i = 0; i < tensors_.size(); ++i) CollectNarrowGradient(i);
    if (net().update_state) net().update_state();
    state_.CheckShapes();
    frozen_.CheckUnchanged();
    input_gradient_ = kept.input.defined() ? stage_.InputGradient(kept.input) : torch::Tensor();
  });
  ready_ = nullptr;
  RETURN_IF_ERROR(ready_status_);
  RETURN_IF_ERROR(status);

  // Buckets with parameters that this batch did not use are still due. Their gradients are zero.
  while (next_bucket_ < static_cast<int>(layout_.buckets.size())) {
    RETURN_IF_ERROR(ready(next_bucket_++));
  }
  for (size_t i = 0; i < tensors_.size(); ++i) {
    if (IsNarrow(i) || LiesIn(tensors_[i].grad(), i, g_)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        title_, ": the backward pass has replaced the gradient of \"", layout_.tensors[i].name,
        "\"; let hooks return the new gradient, or change .grad in place"));
  }
  return input_gradient_.defined() ? BufferAt(input_gradient_) : Buffer();
}

absl::Status TorchModel::StackedPass(absl::Span<StackedWorker> workers,
                                     const StackedVectors& vectors) {
  if (!traits_.why_not_stacked.empty()) return Model::StackedPass(workers, vectors);
  ComputeOnThreads(threads_);
  const auto scope = Enter();
  std::vector<StackedInput> inputs(workers.size());
  for (size_t w = 0; w < workers.size(); ++w) {
    const auto* const model = static_cast<const TorchModel*>(workers[w].model);
    if (model == nullptr) continue;
    ASSIGN_OR_RETURN(inputs[w].fields, model->Fields(*workers[w].batch, /*input=*/{}));
    inputs[w].buffers = model->state_.tensors();
  }
  return CatchExceptions(absl::StrCat(title_, ": batched pass"), [&] {
    frozen_.CheckUnchanged();
    ComputeStackedPass(stage_, layout_, tensors_, inputs, workers, vectors);
    frozen_.CheckUnchanged();
  });
}

absl::StatusOr<std::vector<torch::Tensor>> TorchModel::FieldsToEvaluate(const Batch& batch,
                                                                        Buffer input) const {
  if (x_.count == 0) {
    return absl::FailedPreconditionError(
        absl::StrCat(title_, ": no parameters are bound; Bind comes before Evaluate"));
  }
  ComputeOnThreads(threads_);
  return Fields(batch, input);
}

absl::StatusOr<std::vector<std::vector<int64_t>>> TorchModel::Translate(const Batch& batch) {
  if (!net().translate) return Model::Translate(batch);
  const auto scope = Enter();
  ASSIGN_OR_RETURN(const auto fields, FieldsToEvaluate(batch));
  std::vector<std::vector<int64_t>> translations;
  RETURN_IF_ERROR(CatchExceptions(absl::StrCat(title_, ": translation"), [&] {
    torch::NoGradGuard no_grad;
    translations = stage_.Run(/*training=*/false, [&] { return net().translate(fields); });
  }));
  return translations;
}

absl::StatusOr<Buffer> TorchModel::Evaluate(const Batch& batch, Buffer input, MetricSums* sums) {
  const auto scope = Enter();
  ASSIGN_OR_RETURN(const auto fields, FieldsToEvaluate(batch, input));
  if (net().user != nullptr) net().user->wants_outputs = sums->predictions != nullptr;
  RETURN_IF_ERROR(CatchExceptions(absl::StrCat(title_, ": evaluation"), [&] {
    torch::NoGradGuard no_grad;
    LoadNarrow();
    const TorchOutput output = stage_.Evaluate(fields);
    evaluated_ = stage_.is_last() ? torch::Tensor() : output.losses;
    if (stage_.is_last()) AddBatchMetrics(output, batch.size, traits_.uneven_targets, sums);
  }));
  return evaluated_.defined() ? BufferAt(evaluated_) : Buffer();
}

absl::StatusOr<std::unique_ptr<LeastSquares>> TorchModel::Layer(int64_t layer,
                                                                const NextBatch& next) {
  if (net().layers.empty()) return Model::Layer(layer, next);
  const auto scope = Enter();
  int tensor = 0;
  while (layout_.tensors.at(tensor).name != net().layers.at(layer)) ++tensor;
  ASSIGN_OR_RETURN(auto problem,
                   TorchLeastSquares::Create(title_, tensor, layout_.tensors[tensor].shape));
  for (;;) {
    ASSIGN_OR_RETURN(const Batch* batch, next());
    if (batch == nullptr) break;
    ASSIGN_OR_RETURN(const auto fields, FieldsToEvaluate(*batch));
    RETURN_IF_ERROR(CatchExceptions(absl::StrCat(title_, ": layer ", layer), [&] {
      torch::NoGradGuard no_grad;
      const LayerExamples examples = stage_.Run(
          /*training=*/false, [&] { return net().layer_examples(fields, layer); });
      problem->Add(InFullPrecision(examples.inputs), InFullPrecision(examples.targets));
    }));
  }
  if (std::isfinite(problem->trace())) return problem;
  return absl::InvalidArgumentError(absl::StrCat(
      title_, ": the inputs of layer ", layer, " are not all finite, or too large to be squared"));
}

absl::Status TorchModel::VisitState(StateVisitor* visitor) {
  const auto scope = Enter();
  RETURN_IF_ERROR(state_.Visit(visitor, place()));
  RETURN_IF_ERROR(attributes_.Visit(visitor, Place::kHost));
  return net().user == nullptr ? absl::OkStatus() : net().user->VisitExtraState(visitor);
}

absl::Status TorchModel::VisitFrozen(StateVisitor* visitor) {
  const auto scope = Enter();
  return frozen_.Visit(visitor, place());
}

std::map<std::string, std::string> TorchModel::other_names() const {
  std::map<std::string, std::string> names;
  for (const auto& [other, name] : net().other_names) {
    const auto has_name = [&name = name](const TensorInfo& tensor) { return tensor.name == name; };
    const auto& tensors = layout_.tensors;
    const auto& state = stage_.state();
    if (std::any_of(tensors.begin(), tensors.end(), has_name) ||
        std::any_of(state.begin(), state.end(),
                    [&name = name](const auto& tensor) { return tensor.first == name; })) {
      names[other] = name;
    }
  }
  return names;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Model>> MakeTorchModel(absl::string_view name,
                                                      const Model::Context& context,
                                                      const std::function<TorchNet()>& build) {
  CHECK(context.data != nullptr);
  if (context.dtype != DType::kF32 && context.dtype != DType::kF64) {
    return absl::InvalidArgumentError(absl::StrCat("model \"", name, "\" computes in F32 or F64, ",
                                                   "not in ", DTypeName(context.dtype)));
  }
  RETURN_IF_ERROR(CheckAutocast(name, context));
  TorchDevice* device = nullptr;
  if (context.place == Place::kDevice) {
    ASSIGN_OR_RETURN(device, TorchDeviceFor(name));
    device->SetDeterministic(context.deterministic);
    ops::SetLibraryProduct(context.deterministic ? nullptr : TorchProduct);
    SetTf32(context.tf32);
  }
  TorchNet net;
  RETURN_IF_ERROR(CatchExceptions(absl::StrCat("model \"", name, "\""), [&] { net = build(); }));
  if (!net.forward) {
    net.forward = [chain = net.chain, losses = net.losses](const std::vector<torch::Tensor>& fields,
                                                           uint64_t stream) {
      torch::Tensor x = fields[0];
      for (const TorchNet::ChainLayer& layer : chain) x = layer(x, stream);
      return losses(x, fields);
    };
  }
  if (net.user == nullptr) {
    RETURN_IF_ERROR(CheckBuffers(absl::StrCat("model \"", name, "\""), *net.module));
  }
  auto model = std::make_unique<TorchModel>(name, std::move(net), context, device);
  RETURN_IF_ERROR(model->FindLayout(context));
  return model;
}

const TorchNet* NetOf(const Model& model) {
  const auto* torch_model = dynamic_cast<const TorchModel*>(&model);
  return torch_model == nullptr ? nullptr : &torch_model->net();
}

}  // namespace starling
