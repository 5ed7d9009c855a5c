#include "models/torch/stage_net.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <set>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "core/dealt_units.h"
#include "core/status.h"
#include "models/torch/exceptions.h"
#include "models/torch/gradient_watch.h"
#include "models/torch/output_layers.h"
#include "models/torch/tensors.h"

namespace starling {
namespace {

// "fc1" for "fc1.weight".
std::string ModuleOf(const std::string& name) {
  const size_t dot = name.rfind('.');
  return dot == std::string::npos ? "" : name.substr(0, dot);
}

}  // namespace

StageNet::StageNet(std::string title, TorchNet net, const Model::Context& context,
                   torch::Device device)
    : title_(std::move(title)),
      net_(std::move(net)),
      type_(ScalarTypeOf(context.dtype)),
      autocast_(context.autocast),
      device_(device),
      stage_(context.stage),
      stages_(context.stages),
      shares_(context.shares) {
  for (const FieldSpec& field : context.data->fields) given_types_.push_back(field.given_type);
}

int64_t StageNet::Passed::per_example() const {
  if (sizes.empty()) return 0;
  return std::accumulate(sizes.begin() + 1, sizes.end(), int64_t{1}, std::multiplies<>());
}

torch::Tensor StageNet::Passed::Of(Buffer values, int64_t examples) const {
  std::vector<int64_t> shape = sizes;
  shape[0] = examples;
  if (!channels_last) return View(values, shape);
  return View(values, {shape[0], shape[2], shape[3], shape[1]}).permute({0, 3, 1, 2});
}

torch::Tensor StageNet::Passed::InOrder(const torch::Tensor& x) const {
  if (sizes.empty()) return x;  // in the pass that finds out in which order it is sent
  return x.contiguous(channels_last ? at::MemoryFormat::ChannelsLast
                                    : at::MemoryFormat::Contiguous);
}

StageNet::Passed StageNet::PassedOf(const torch::Tensor& x) {
  return {x.sizes().vec(),
          x.dim() == 4 && x.suggest_memory_format() == at::MemoryFormat::ChannelsLast};
}

torch::Tensor StageNet::InputGradient(const torch::Tensor& input) const {
  return input_.InOrder(input.grad().defined() ? input.grad() : torch::zeros_like(input));
}

torch::Tensor StageNet::RunLayers(torch::Tensor x, uint64_t stream, Range layers) const {
  for (int64_t i = layers.offset; i < layers.offset + layers.count; ++i) {
    x = net_.chain[i](x, stream);
  }
  return x;
}

TorchOutput StageNet::Compute(const std::vector<torch::Tensor>& fields, uint64_t stream) const {
  if (stages_ == 1) return net_.forward(fields, stream);
  if (is_traced()) return net_.user->TracedLayers(layers_[stage_], fields, stream);
  const torch::Tensor x = RunLayers(fields[0], stream, layers_[stage_]);
  if (is_last()) return net_.losses(x, fields);
  TorchOutput output;
  output.losses = output_.InOrder(x.to(type_));
  return output;
}

TorchOutput StageNet::Train(const std::vector<torch::Tensor>& fields, uint64_t stream) const {
  return Run(/*training=*/true, [&] {
    TorchOutput output = Compute(fields, stream);
    if (is_last()) output.losses = InFullPrecision(output.losses);
    return output;
  });
}

torch::Tensor StageNet::Field(size_t index, const torch::Tensor& values) const {
  if (net_.user != nullptr) {
    return net_.user->Handed(values.to(device_, /*non_blocking=*/true), given_types_[index]);
  }
  return values.to(device_, values.is_floating_point() ? type_ : torch::kInt64,
                   /*non_blocking=*/true);
}

TorchOutput StageNet::Evaluate(const std::vector<torch::Tensor>& fields) const {
  return Run(/*training=*/false, [&] { return Compute(fields, /*stream=*/0); });
}

absl::Status StageNet::Divide(int64_t layers, const Model::Context& context) {
  if (layers == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(title_,
                     " cannot be cut into stages, because it does not say where its layers "
                     "end; pipeline.stages must be 1"));
  }
  if (stages_ > layers) {
    return absl::InvalidArgumentError(absl::StrCat(title_, ": pipeline.stages is ", stages_,
                                                   "; it must be at most ", layers,
                                                   ", the number of layers that can be separated"));
  }
  layers_.clear();
  for (int stage = 0; stage < stages_; ++stage) {
    layers_.push_back(LayersOfStage(layers, stage, context));
  }
  return absl::OkStatus();
}

bool StageNet::ConvertTensors(bool keep_types) {
  std::vector<torch::Tensor> tensors = net_.module->parameters();
  const bool keeps_doubles =
      keep_types && std::none_of(tensors.begin(), tensors.end(), [](const torch::Tensor& tensor) {
        return c10::toRealValueType(tensor.scalar_type()) == torch::kFloat64;
      });
  for (const torch::Tensor& tensor : net_.module->buffers()) tensors.push_back(tensor);
  bool has_others = false;
  // Module::to is not used because it would also convert integer buffers such as counters.
  for (const torch::Tensor& tensor : tensors) {
    torch::ScalarType type = tensor.scalar_type();
    const bool keeps = c10::toRealValueType(type) == torch::kFloat64 ? keeps_doubles : keep_types;
    if (!keeps && tensor.is_floating_point()) type = type_;
    if (!keeps && tensor.is_complex()) type = c10::toComplexType(type_);
    has_others = has_others || (tensor.is_floating_point() && type != type_);
    tensor.set_data(tensor.to(device_, type));
  }
  return has_others;
}

absl::Status StageNet::TakeShare() {
  std::vector<TensorInfo> tensors;
  for (const auto& item : net_.module->named_parameters()) {
    TensorInfo& tensor = tensors.emplace_back();
    tensor.shape = item.value().sizes().vec();
    const auto units = net_.units.find(item.key());
    if (units != net_.units.end()) tensor.units = units->second;
  }
  ASSIGN_OR_RETURN(tensors, ThinTensors(std::move(tensors), shares_));
  auto thin = tensors.begin();
  for (const torch::Tensor& parameter : net_.module->parameters()) {
    torch::Tensor part = parameter.detach();
    for (int64_t axis = 0; axis < part.dim(); ++axis) {
      part = part.narrow(axis, 0, thin->shape[axis]);
    }
    parameter.set_data(part.contiguous());
    ++thin;
  }
  return absl::OkStatus();
}

StageNet::Uses StageNet::TrainOnce(std::vector<torch::Tensor> fields, PassTrace* trace) {
  const std::vector<torch::Tensor> parameters = net_.module->parameters();
  Uses uses;
  uses.stages.resize(parameters.size());
  int stage = stage_;
  const GradientWatch watch(parameters, [&](int parameter) {
    uses.stages[parameter].push_back(stage);
    if (stage == stage_) uses.order.push_back(parameter);
    // Only the order matters, so the next gradient can have this one's memory.
    if (net_.user == nullptr && !net_.update_state) parameters[parameter].mutable_grad().reset();
  });
  input_ = output_ = {};
  torch::Tensor x = stages_ > 1 ? fields[0] : torch::Tensor();
  for (stage = 0; stage < stages_; ++stage) {
    trace->EnterStage(stage);
    if (is_traced() && stage == 1) fields.emplace(fields.begin());
    if (stage == stage_) {
      if (!is_first()) {
        input_ = PassedOf(x);
        fields[0] = x.requires_grad_();
      }
      const torch::Tensor output = Train(fields, /*stream=*/0).losses;
      if (!is_last()) output_ = PassedOf(output);
      if (is_last() && net_.start == TorchNet::Start::kAsBuilt) {
        is_output_ = FindOutputLayers(output, parameters);
      }
      (is_last() ? output.mean() : output.sum()).backward();
      x = output.detach();
      if (is_last()) break;
    } else {
      const torch::Tensor y = Run(/*training=*/true, [&] {
        if (!is_traced()) return RunLayers(x, /*stream=*/0, layers_[stage]).to(type_);
        // With the loss, which may use parameters too.
        fields[0] = x;
        return net_.user->TracedLayers(layers_[stage], fields, /*stream=*/0).losses;
      });
      if (y.requires_grad()) y.sum().backward();
      x = y.detach();
    }
  }
  if (net_.update_state) net_.update_state();
  return uses;
}

absl::StatusOr<PassFindings> StageNet::WithoutTrace(const DataSpec& data, const Batch* batch,
                                                    const Pass& pass) {
  std::optional<PassTrace> trace;
  const char* const what = batch == nullptr ? ": pass over a batch of zeros" : ": first pass";
  const absl::Status status = CatchExceptions(title_ + what, [&] {
    std::vector<torch::Tensor> fields;
    Batch zeros;
    if (batch == nullptr) {
      // What passes between stages has the length of the real sequences.
      fields = BatchOfZeros(data, net_.takes_any_length && stages_ == 1);
      zeros.size = fields[0].size(0);
    } else {
      for (const BatchField& field : batch->fields) {
        fields.push_back(View(field.buffer(), field.shape));
      }
    }
    for (size_t f = 0; f < fields.size(); ++f) fields[f] = Field(f, fields[f]);
    if (net_.user != nullptr) net_.user->batch = batch == nullptr ? &zeros : batch;
    pass(std::move(fields), &trace.emplace(net_));
  });
  PassFindings findings;
  RETURN_IF_ERROR(CatchExceptions(title_, [&] {
    if (trace) findings = trace->Undo();
    // A user's module may come in evaluation mode, whatever the flag of its wrapper says.
    net_.module->train(true);
  }));
  RETURN_IF_ERROR(status);
  return findings;
}

absl::Status StageNet::FirstPass(const Model::Context& context, const Batch* batch, Uses* uses) {
  const DataSpec& data = *context.data;
  if (is_traced()) {
    int64_t layers = 0;
    const Pass trace = [&](const std::vector<torch::Tensor>& fields, PassTrace*) {
      layers = Run(/*training=*/true, [&] { return net_.user->Trace(fields); });
    };
    RETURN_IF_ERROR(WithoutTrace(data, batch, trace).status());
    RETURN_IF_ERROR(Divide(layers, context));
  }
  const Pass train = [&](std::vector<torch::Tensor> fields, PassTrace* trace) {
    *uses = TrainOnce(std::move(fields), trace);
  };
  ASSIGN_OR_RETURN(findings_, WithoutTrace(data, batch, train));
  return absl::OkStatus();
}

absl::Status StageNet::FirstPassInAnyWay(const Model::Context& context, Uses* uses) {
  std::optional<torch::ScalarType> narrow;
  for (const auto& tensors : {net_.module->buffers(), net_.module->parameters()}) {
    for (const torch::Tensor& tensor : tensors) {
      if (tensor.is_floating_point() && tensor.element_size() == 2) narrow = tensor.scalar_type();
    }
  }
  // Two examples are cheap. A module that is made for one batch size gets that.
  std::vector<int64_t> sizes = {context.pass_examples == 1 ? 1 : 2};
  if (context.pass_examples > 2 && context.read_examples) sizes.push_back(context.pass_examples);
  absl::Status error;
  for (const int64_t size : sizes) {
    Batch batch;
    if (context.read_examples) RETURN_IF_ERROR(context.read_examples(size, &batch));
    for (const UserNet::Way& way : net_.user->Ways(narrow)) {
      net_.user->way = way;
      const absl::Status status =
          FirstPass(context, context.read_examples ? &batch : nullptr, uses);
      // A buffer that gets its shape in the pass may get that of the batch.
      if (status.ok() && (findings_.reshaped.empty() || size == sizes.back())) return status;
      if (status.ok()) break;
      // The last conversion leaves the mistake that is not one of types.
      if (!way.other_call) error = status;
    }
  }
  return error;
}

absl::Status StageNet::FirstPassOfUser(const Model::Context& context, bool has_other_types,
                                       Uses* uses) {
  const absl::Status as_it_is = FirstPassInAnyWay(context, uses);
  if (!as_it_is.ok()) {
    if (!has_other_types) return as_it_is;
    RETURN_IF_ERROR(CatchExceptions(title_, [&] { ConvertTensors(/*keep_types=*/false); }));
    RETURN_IF_ERROR(FirstPassInAnyWay(context, uses));
    net_.user->notes.push_back(absl::StrCat(
        "all weights are converted to train.dtype, since in their own types ", as_it_is.message()));
  }
  if (net_.user->losses.is_unsettled() && context.read_examples) SettleLoss(context);
  net_.user->losses.EndTrials();
  return absl::OkStatus();
}

void StageNet::SettleLoss(const Model::Context& context) {
  const absl::Status settled = CatchExceptions("it cannot evaluate two and four examples", [&] {
    net_.user->losses.Settle([&](bool twice) {
      Batch batch;
      absl::Status status = context.read_examples(twice ? 4 : 2, &batch);
      const Pass evaluate = [&](const std::vector<torch::Tensor>& fields, PassTrace*) {
        const torch::NoGradGuard no_grad;
        Run(/*training=*/false, [&] { return net_.forward(fields, /*stream=*/0); });
      };
      if (status.ok()) status = WithoutTrace(*context.data, &batch, evaluate).status();
      if (!status.ok()) throw std::runtime_error(std::string(status.message()));
    });
  });
  if (settled.ok()) return;
  net_.user->notes.push_back(
      absl::StrCat("the loss is taken for a mean over examples, since ", settled.message()));
}

void StageNet::FindState(const std::vector<Parameter>& own) {
  std::set<std::string> trained, all;
  for (const Parameter& parameter : own) trained.insert(ModuleOf(parameter.info.name));
  for (const std::string& name : names_) all.insert(ModuleOf(name));
  for (const auto& item : net_.module->named_buffers()) {
    const std::string module = ModuleOf(item.key());
    bool uses = trained.count(module) > 0 || all.count(module) == 0;
    const auto seen = findings_.stages.find(item.key());
    if (stages_ > 1 && seen != findings_.stages.end() && net_.user->options.as_state_dict) {
      uses = seen->second.count(stage_) > 0;
    }
    if (uses) state_.emplace_back(item.key(), item.value());
  }
}

absl::StatusOr<std::vector<StageNet::Parameter>> StageNet::FindParameters(
    const Model::Context& context) {
  if (stages_ > 1 && !is_traced()) {
    RETURN_IF_ERROR(Divide(static_cast<int64_t>(net_.chain.size()), context));
  }
  bool has_other_types = false;
  RETURN_IF_ERROR(CatchExceptions(title_, [&] {
    has_other_types = ConvertTensors(net_.user != nullptr && net_.user->options.as_state_dict &&
                                     type_ == torch::kFloat32);
    net_.module->train(true);
  }));
  if (shares_ > 1) RETURN_IF_ERROR(WithContext(TakeShare(), title_));
  Uses uses;
  RETURN_IF_ERROR(net_.user == nullptr ? FirstPass(context, /*batch=*/nullptr, &uses)
                                       : FirstPassOfUser(context, has_other_types, &uses));
  std::vector<std::vector<int>>& users = uses.stages;
  std::vector<int>& order = uses.order;

  const auto parameters = net_.module->named_parameters();
  std::vector<int> completions;
  for (size_t i = 0; i < users.size(); ++i) {
    const std::string& name = parameters[i].key();
    completions.push_back(static_cast<int>(std::count(users[i].begin(), users[i].end(), stage_)));
    names_.push_back(name);
    const torch::Tensor& tensor = parameters[i].value();
    const int64_t count = tensor.numel() * (tensor.is_complex() ? 2 : 1);
    whole_size_ += (count + kTensorPadding - 1) / kTensorPadding * kTensorPadding;
    if (stages_ == 1 && users[i].size() != 1) users[i].clear();
    if (stages_ > 1 && !users[i].empty()) {
      // A stage that reads the parameter without giving it a gradient needs a copy all the same.
      for (const int reader : findings_.stages[name]) {
        const auto at = std::lower_bound(users[i].begin(), users[i].end(), reader);
        if (at != users[i].end() && *at == reader) continue;
        users[i].insert(at, reader);
        if (reader == stage_) order.push_back(static_cast<int>(i));
      }
    }
    if (!users[i].empty()) continue;
    if (net_.skippable.count(name) == 0 || stages_ > 1) {
      return absl::InvalidArgumentError(
          absl::StrCat(title_, ": tensor \"", name,
                       "\" gets no gradient; the loss must depend on every parameter"));
    }
    order.erase(std::remove(order.begin(), order.end(), static_cast<int>(i)), order.end());
    order.push_back(static_cast<int>(i));
  }
  std::sort(names_.begin(), names_.end());
  // The gradient of a shared parameter is complete when all stages have added their part.
  std::stable_partition(order.begin(), order.end(), [&](int i) { return users[i].size() <= 1; });

  std::vector<Parameter> own;
  for (const int i : order) {
    TensorInfo info;
    info.name = parameters[i].key();
    info.shape = parameters[i].value().sizes().vec();
    info.decay = DecaysByDefault(info.shape);
    if (parameters[i].value().is_complex()) info.shape.push_back(2);  // as PyTorch's optimizers do
    if (net_.transposed_elsewhere) info.transposed_elsewhere = net_.transposed_elsewhere(info.name);
    if (users[i].size() > 1) info.stages = users[i];
    // Stages that share a tensor must update it alike, and only the last one sees the loss.
    if (is_output_) info.is_output = (*is_output_)[i] && info.stages.empty();
    info.number = static_cast<int>(std::lower_bound(names_.begin(), names_.end(), info.name) -
                                   names_.begin());
    const auto units = net_.units.find(info.name);
    if (units != net_.units.end()) info.units = units->second;
    own.push_back({std::move(info), parameters[i].value(), completions[i]});
  }
  for (size_t i = 0; i < users.size(); ++i) {
    // Other stages need memory for their parameters, and this one does not.
    if (std::count(order.begin(), order.end(), static_cast<int>(i)) > 0) continue;
    parameters[i].value().set_data(torch::empty(0, parameters[i].value().options()));
  }
  FindState(own);
  return own;
}

}  // namespace starling
