// Python bindings of a fused optimizer's rule and of weighted sums, for tensors that torch owns
// (starling/_base/gpu/_list_kernels.py).
#include <pybind11/stl.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/config/text.h"
#include "core/layout.h"
#include "core/ops/host_threads.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "experiments/plan/experiment.pb.h"
#include "optim/optimizers/fused_optimizer.h"
#include "python/engine/bindings.h"
#include "python/loop/python_calls.h"

namespace starling {
namespace {

namespace py = pybind11;

// The number of elements, and the addresses of x, the gradient and the states.
using HostTensor = std::pair<int64_t, std::vector<uintptr_t>>;

class ScriptRule {
 public:
  // `text` is a config with only the field `optimizer`.
  explicit ScriptRule(const std::string& text) {
    Experiment config;
    RaiseIfError(ParseText(text, "the optimizer", &config));
    const PluginRef& ref = config.optimizer();
    optimizer_ = ValueOrRaise(Registry<Optimizer>::Global().Create(ref, {}));
    fused_ = dynamic_cast<FusedOptimizer*>(optimizer_.get());
    if (fused_ == nullptr || !fused_->needs_no_kernels()) {
      throw py::type_error(ref.name() + " has no elementwise rule");
    }
  }

  // Returns the rule's numbers for a step, which counts from 1.
  std::vector<double> Numbers(int64_t step, double lr, double weight_decay) {
    fused_->BeginStepNumber(step);
    return fused_->RuleNumbers(lr, weight_decay);
  }

  void RunOnHost(const std::vector<double>& numbers, const std::vector<HostTensor>& tensors,
                 bool is_float64, int threads) const {
    const DType type = is_float64 ? DType::kF64 : DType::kF32;
    int64_t elements = 0;
    for (const HostTensor& tensor : tensors) elements += tensor.first;
    ops::SweepInParallel(threads, elements, [&](int64_t part) {
      std::vector<Buffer> buffers;
      for (const auto& [count, addresses] : tensors) {
        buffers.clear();
        for (const uintptr_t address : addresses) {
          buffers.push_back({MemoryAt(address), count, type, Place::kHost});
        }
        const int64_t blocks = count / kTensorPadding;
        const int64_t begin = blocks * part / threads * kTensorPadding;
        const int64_t end = blocks * (part + 1) / threads * kTensorPadding;
        Run(numbers, buffers, {begin, end - begin});
        if (part == threads - 1 && end < count) RunOnTail(numbers, buffers, {end, count - end});
      }
    });
  }

 private:
  void Run(absl::Span<const double> numbers, absl::Span<const Buffer> buffers, Range range) const {
    const ops::FusedPass pass{buffers[0], buffers[1], {}, {}, buffers.subspan(2), range};
    fused_->RunRuleOnHost(pass, numbers.data());
  }

  // A pass takes whole blocks, and torch's tensors have no padding.
  void RunOnTail(absl::Span<const double> numbers, absl::Span<const Buffer> buffers,
                 Range tail) const {
    std::vector<std::array<double, kTensorPadding>> memory(buffers.size());
    std::vector<Buffer> padded;
    padded.reserve(buffers.size());
    const size_t bytes = tail.count * SizeOf(buffers[0].type);
    for (size_t i = 0; i < buffers.size(); ++i) {
      std::memcpy(memory[i].data(), buffers[i].Slice(tail.offset, tail.count).data, bytes);
      padded.push_back({memory[i].data(), kTensorPadding, buffers[i].type, Place::kHost});
    }
    Run(numbers, padded, {0, kTensorPadding});
    for (size_t i = 0; i < buffers.size(); ++i) {
      if (i == 1) continue;  // The gradient has not changed.
      std::memcpy(buffers[i].Slice(tail.offset, tail.count).data, memory[i].data(), bytes);
    }
  }

  std::unique_ptr<Optimizer> optimizer_;
  FusedOptimizer* fused_ = nullptr;  // the same object
};

// Each operand is an address on the host and a DType. The first receives the sum of the others.
void WeightedSumAt(int64_t count, const std::vector<std::pair<uintptr_t, int>>& operands,
                   const std::vector<double>& weights) {
  const auto buffer_at = [&](size_t index) {
    const auto& [address, type] = operands.at(index);
    return Buffer{MemoryAt(address), count, static_cast<DType>(type), Place::kHost};
  };
  std::vector<Source> sources;
  sources.reserve(weights.size());
  for (const double weight : weights) sources.push_back({weight, buffer_at(1 + sources.size())});
  ops::WeightedSum(sources, buffer_at(0));
}

}  // namespace

STARLING_BINDINGS(module) {
  module.def("weighted_sum", &WeightedSumAt);
  py::class_<ScriptRule>(module, "OptimizerRule")
      .def(py::init<const std::string&>())
      .def("numbers", &ScriptRule::Numbers)
      .def("run_on_host", &ScriptRule::RunOnHost);
}

}  // namespace starling
