#include "models/torch/pass_trace.h"

#include <utility>

#include "absl/strings/match.h"
#include "models/torch/user_net.h"

namespace starling {
namespace {

// Smaller frozen weights are copied, since some operators write to their inputs without saying so.
constexpr int64_t kLargeElements = 1 << 14;

const void* StorageOf(const torch::Tensor& tensor) {
  return tensor.defined() && tensor.has_storage() ? tensor.storage().unsafeGetStorageImpl()
                                                  : nullptr;
}

bool HaveSameBits(const torch::Tensor& a, const torch::Tensor& b) {
  const auto bytes = [](const torch::Tensor& x) {
    return x.contiguous().flatten().view(torch::kUInt8);
  };
  return a.numel() == 0 || bytes(a).equal(bytes(b));
}

// As in x.type_as(weight) and weight.new_zeros(3).
bool NeedsOnlyTheType(absl::string_view name, size_t input) {
  return absl::StartsWith(name, "new_") || (input > 0 && (name == "type_as" || name == "to"));
}

}  // namespace

PassTrace::PassTrace(const TorchNet& net) : net_(net) {
  UserNet* const user = net.user.get();
  // The workers of a process may share frozen weights, which a pass may turn out to change.
  static auto* const mutex = new std::mutex;
  if (user != nullptr && !user->frozen.empty()) alone_ = std::unique_lock(*mutex);
  const auto save = [&](const std::string& name, const torch::Tensor& tensor) {
    const bool waits =
        user != nullptr && user->frozen.count(name) > 0 && tensor.numel() > kLargeElements;
    return Saved{name, tensor, tensor.variable_data(),
                 waits ? torch::Tensor() : tensor.detach().clone()};
  };
  for (const auto& item : net.module->named_buffers()) {
    buffers_.push_back(save(item.key(), item.value()));
  }
  for (const auto& [name, tensor] : net.attributes) buffers_.push_back(save(name, tensor));
  if (user == nullptr) return;
  for (const auto& item : net.module->named_parameters()) {
    parameters_.push_back(save(item.key(), item.value()));
  }
  for (std::vector<Saved>* const all : {&parameters_, &buffers_}) {
    for (Saved& saved : *all) by_storage_.emplace(StorageOf(saved.tensor), &saved);
  }
  undo_rest_ = user->Remember();
  watch_.emplace(OpWatch::OnInputs(
      [this](absl::string_view name, OpWatch::Values inputs) { Watch(name, inputs); }));
}

void PassTrace::Watch(absl::string_view name, OpWatch::Values inputs) {
  const bool in_place = absl::EndsWith(name, "_") && name != "requires_grad_" && name != "detach_";
  findings_.operators.Count(name, inputs);
  findings_.may_draw = findings_.may_draw || MayDraw(name);
  for (size_t i = 0; i < inputs.size(); ++i) {
    std::vector<torch::Tensor> tensors;
    if (inputs[i].isTensor()) tensors = {inputs[i].toTensor()};
    if (inputs[i].isTensorList()) tensors = inputs[i].toTensorVector();
    for (const torch::Tensor& tensor : tensors) {
      const auto [begin, end] = by_storage_.equal_range(StorageOf(tensor));
      for (auto found = begin; found != end; ++found) {
        Saved& saved = *found->second;
        if (saved.tensor.requires_grad() && NeedsOnlyTheType(name, i)) continue;
        findings_.stages[saved.name].insert(stage_);
        if (!in_place || i > 0 || net_.user->frozen.count(saved.name) == 0) continue;
        // Even if the values stay, as when a teacher moves towards its equal student.
        findings_.changed_frozen.insert(saved.name);
        if (!saved.values.defined()) saved.values = saved.memory.clone();
      }
    }
  }
}

bool PassTrace::Restore(const Saved& saved) {
  const torch::Tensor& tensor = saved.tensor;
  const bool moved = StorageOf(tensor) != StorageOf(saved.memory);
  if (tensor.sizes() != saved.memory.sizes() || tensor.dtype() != saved.memory.dtype()) {
    findings_.reshaped[saved.name] = tensor.detach().clone();
    tensor.set_data(saved.values.defined() ? saved.values : saved.memory);
    return true;
  }
  if (moved) tensor.set_data(saved.memory);
  if (!saved.values.defined() || HaveSameBits(saved.memory, saved.values)) return moved;
  saved.memory.copy_(saved.values);
  return true;
}

PassFindings PassTrace::Undo() {
  watch_.reset();
  const torch::NoGradGuard no_grad;
  for (const torch::Tensor& parameter : net_.module->parameters()) {
    parameter.mutable_grad() = torch::Tensor();
  }
  for (const Saved& saved : parameters_) {
    if (Restore(saved)) findings_.changed_parameters.push_back(saved.name);
  }
  for (const Saved& saved : buffers_) {
    if (Restore(saved) && net_.user != nullptr && net_.user->frozen.count(saved.name) > 0) {
      findings_.changed_frozen.insert(saved.name);
    }
    if (findings_.changed_frozen.count(saved.name) > 0) saved.tensor.set_data(saved.tensor.clone());
  }
  if (undo_rest_) undo_rest_();
  return std::move(findings_);
}

}  // namespace starling
