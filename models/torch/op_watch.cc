#include "models/torch/op_watch.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "ATen/record_function.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"

namespace starling {
namespace {

// LibTorch takes plain functions, and hands them on to the threads of autograd, where these are
// empty.
thread_local OpWatch::OnName on_name;
thread_local OpWatch::OnInputs on_inputs;
thread_local OpWatch::OnOutputs on_outputs;
thread_local int depth = 0;  // of operators within operators

// Returns "" for what is no operator, such as a function of autograd.
absl::string_view NameOf(const at::RecordFunction& op) {
  absl::string_view name = op.name();
  return absl::ConsumePrefix(&name, "aten::") ? name : "";
}

using Observed = std::unique_ptr<at::ObserverContext>;

Observed ShowName(const at::RecordFunction& op) {
  if (on_name) on_name(NameOf(op));
  return nullptr;
}

Observed ShowInputs(const at::RecordFunction& op) {
  const at::RecordFunctionGuard unwatched(false);
  if (on_inputs) on_inputs(NameOf(op), OpWatch::Values(op.inputs().data(), op.inputs().size()));
  return nullptr;
}

// LibTorch shows the inputs only when an operator begins.
struct KeptInputs : at::ObserverContext {
  std::vector<c10::IValue> values;
};

Observed KeepInputs(const at::RecordFunction& op) {
  if (!on_outputs || NameOf(op).empty() || depth++ > 0) return nullptr;
  auto kept = std::make_unique<KeptInputs>();
  kept->values.assign(op.inputs().begin(), op.inputs().end());
  return kept;
}

void ShowOutputs(const at::RecordFunction& op, at::ObserverContext* observed) {
  if (!on_outputs || NameOf(op).empty() || --depth > 0 || observed == nullptr) return;
  const at::RecordFunctionGuard unwatched(false);
  on_outputs(NameOf(op), static_cast<KeptInputs*>(observed)->values, op.outputs());
}

// Returns the function that ends the watch.
template <typename Call>
std::function<void()> Begin(at::RecordFunctionCallback callback, Call call, Call* slot) {
  *slot = std::move(call);
  const at::CallbackHandle handle =
      at::addThreadLocalCallback(callback.scopes({at::RecordScope::FUNCTION}));
  return [handle, slot] {
    at::removeCallback(handle);
    *slot = nullptr;
  };
}

}  // namespace

OpWatch::OpWatch(OnName call)
    : end_(Begin(at::RecordFunctionCallback(ShowName), std::move(call), &on_name)) {}

OpWatch::OpWatch(OnInputs call)
    : end_(Begin(at::RecordFunctionCallback(ShowInputs).needsInputs(true), std::move(call),
                 &on_inputs)) {}

OpWatch::OpWatch(OnOutputs call)
    : end_(Begin(
          at::RecordFunctionCallback(KeepInputs, ShowOutputs).needsInputs(true).needsOutputs(true),
          std::move(call), &on_outputs)) {
  depth = 0;
}

bool MayDraw(absl::string_view name) {
  // Dropout on a CPU calls bernoulli_. The kernels of GPUs draw by themselves.
  static constexpr absl::string_view kPrefixes[] = {"bernoulli",
                                                    "binomial",
                                                    "cauchy",
                                                    "exponential",
                                                    "geometric",
                                                    "log_normal",
                                                    "multinomial",
                                                    "native_dropout",
                                                    "normal",
                                                    "poisson",
                                                    "rand",
                                                    "rrelu",
                                                    "uniform",
                                                    "_cudnn_rnn",
                                                    "_cudnn_attention",
                                                    "_efficient_attention",
                                                    "_flash_attention",
                                                    "_fused_dropout",
                                                    "_sample_dirichlet",
                                                    "_standard_gamma"};
  return std::any_of(std::begin(kPrefixes), std::end(kPrefixes),
                     [&](absl::string_view prefix) { return absl::StartsWith(name, prefix); });
}

}  // namespace starling
