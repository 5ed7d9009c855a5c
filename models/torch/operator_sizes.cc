#include "models/torch/operator_sizes.h"

#include "absl/strings/match.h"
#include "torch/types.h"

namespace starling {

void OperatorSizes::Count(absl::string_view name, OpWatch::Values inputs) {
  ++operators_;
  convolves_ = convolves_ || name == "convolution";
  if (name != "mm" && name != "bmm" && name != "addmm" && name != "baddbmm") return;
  const size_t left = absl::StrContains(name, "add") ? 1 : 0;
  const torch::Tensor &a = inputs[left].toTensor(), &b = inputs[left + 1].toTensor();
  if (!a.is_nested() && !b.is_nested() && b.dim() > 0) multiplications_ += a.numel() * b.size(-1);
}

bool OperatorSizes::AreSmall(int64_t examples) const {
  // A call takes about as long as so many multiplications.
  constexpr int64_t kMultiplicationsPerCall = 100'000;
  return !convolves_ && multiplications_ * examples / 2 < operators_ * kMultiplicationsPerCall;
}

}  // namespace starling
