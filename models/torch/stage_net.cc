#include "models/torch/stage_net.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <set>

#include "absl/strings/str_cat.h"
#include "core/dealt_units.h"
#include "core/status.h"
#include "models/torch/exceptions.h"
#include "models/torch/gradient_watch.h"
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
  const auto layers = static_cast<int64_t>(net_.chain.size());
  if (stages_ == 1 || layers < stages_) return;  // Check refuses the latter
  for (int stage = 0; stage < stages_; ++stage) {
    layers_.push_back(LayersOfStage(layers, stage, context));
  }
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
  return input_.InOrder(input.grad());
}

torch::Tensor StageNet::RunLayers(torch::Tensor x, uint64_t stream, Range layers) const {
  for (int64_t i = layers.offset; i < layers.offset + layers.count; ++i) {
    x = net_.chain[i](x, stream);
  }
  return x;
}

TorchOutput StageNet::Compute(const std::vector<torch::Tensor>& fields, uint64_t stream) const {
  if (stages_ == 1) return net_.forward(fields, stream);
  const torch::Tensor x = RunLayers(fields[0], stream, layers_[stage_]);
  if (is_last()) return net_.losses(x, fields);
  TorchOutput output;
  output.losses = output_.InOrder(x.to(type_));
  return output;
}

torch::Tensor StageNet::Train(const std::vector<torch::Tensor>& fields, uint64_t stream) const {
  return Run(/*training=*/true, [&] {
    const torch::Tensor losses = Compute(fields, stream).losses;
    return is_last() ? InFullPrecision(losses) : losses;
  });
}

TorchOutput StageNet::Evaluate(const std::vector<torch::Tensor>& fields) const {
  return Run(/*training=*/false, [&] { return Compute(fields, /*stream=*/0); });
}

absl::Status StageNet::Check() const {
  if (stages_ > 1 && net_.chain.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(title_,
                     " cannot be cut into stages, because it does not say where its layers "
                     "end; pipeline.stages must be 1"));
  }
  const auto layers = static_cast<int64_t>(net_.chain.size());
  if (stages_ > 1 && stages_ > layers) {
    return absl::InvalidArgumentError(absl::StrCat(title_, ": pipeline.stages is ", stages_,
                                                   "; it must be at most ", layers,
                                                   ", the number of layers that can be separated"));
  }
  return absl::OkStatus();
}

void StageNet::ConvertTensors() {
  // Module::to is not used because it would also convert integer buffers such as counters.
  const auto convert = [this](const torch::Tensor& tensor) {
    const bool real = tensor.is_floating_point();
    tensor.set_data(tensor.to(device_, real ? type_ : tensor.scalar_type()));
  };
  for (const torch::Tensor& tensor : net_.module->parameters()) convert(tensor);
  for (const torch::Tensor& tensor : net_.module->buffers()) convert(tensor);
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

std::vector<std::vector<int>> StageNet::DryPass(const DataSpec& data, std::vector<int>* order) {
  // What passes between stages has the length of the real sequences.
  std::vector<torch::Tensor> fields = BatchOfZeros(data, net_.takes_any_length && stages_ == 1);
  for (torch::Tensor& field : fields) field = field.to(device_, FieldType(field.scalar_type()));

  std::vector<torch::Tensor> state = net_.module->buffers(), saved;
  for (const auto& [name, tensor] : net_.attributes) state.push_back(tensor);
  for (const torch::Tensor& tensor : state) saved.push_back(tensor.clone());

  const std::vector<torch::Tensor> parameters = net_.module->parameters();
  std::vector<std::vector<int>> users(parameters.size());
  int stage = stage_;
  const GradientWatch watch(parameters, [&](int parameter) {
    users[parameter].push_back(stage);
    if (stage == stage_) order->push_back(parameter);
  });
  torch::Tensor x = fields[0];
  for (stage = 0; stage < stages_; ++stage) {
    if (stage == stage_) {
      if (!is_first()) {
        input_ = PassedOf(x);
        fields[0] = x.requires_grad_();
      }
      const torch::Tensor output = Train(fields, /*stream=*/0);
      if (!is_last()) output_ = PassedOf(output);
      (is_last() ? output.mean() : output.sum()).backward();
      x = output.detach();
      if (is_last()) break;
    } else {
      const torch::Tensor y = Run(
          /*training=*/true, [&] { return RunLayers(x, /*stream=*/0, layers_[stage]).to(type_); });
      if (y.requires_grad()) y.sum().backward();
      x = y.detach();
    }
  }
  if (net_.update_state) net_.update_state();
  torch::NoGradGuard no_grad;
  for (size_t i = 0; i < state.size(); ++i) state[i].copy_(saved[i]);
  for (const torch::Tensor& parameter : parameters) parameter.mutable_grad() = torch::Tensor();
  return users;
}

void StageNet::FindState(const std::vector<Parameter>& own) {
  std::set<std::string> trained, all;
  for (const Parameter& parameter : own) trained.insert(ModuleOf(parameter.info.name));
  for (const std::string& name : names_) all.insert(ModuleOf(name));
  for (const auto& item : net_.module->named_buffers()) {
    const std::string module = ModuleOf(item.key());
    if (trained.count(module) == 0 && all.count(module) > 0) continue;  // another stage has it
    state_.emplace_back(item.key(), item.value());
  }
}

absl::StatusOr<std::vector<StageNet::Parameter>> StageNet::FindParameters(const DataSpec& data) {
  RETURN_IF_ERROR(Check());
  std::vector<int> order;
  std::vector<std::vector<int>> users;
  RETURN_IF_ERROR(CatchExceptions(title_, [&] {
    ConvertTensors();
    // A user's module may come in evaluation mode, whatever the flag of its wrapper says.
    net_.module->train(true);
  }));
  if (shares_ > 1) RETURN_IF_ERROR(WithContext(TakeShare(), title_));
  RETURN_IF_ERROR(CatchExceptions(absl::StrCat(title_, ": pass over a batch of zeros"),
                                  [&] { users = DryPass(data, &order); }));

  const auto parameters = net_.module->named_parameters();
  std::vector<int> completions;
  for (size_t i = 0; i < users.size(); ++i) {
    const std::string& name = parameters[i].key();
    completions.push_back(static_cast<int>(std::count(users[i].begin(), users[i].end(), stage_)));
    names_.push_back(name);
    const int64_t count = parameters[i].value().numel();
    whole_size_ += (count + kTensorPadding - 1) / kTensorPadding * kTensorPadding;
    if (stages_ == 1 && users[i].size() != 1) users[i].clear();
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
    if (net_.transposed_elsewhere) info.transposed_elsewhere = net_.transposed_elsewhere(info.name);
    if (users[i].size() > 1) info.stages = users[i];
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
