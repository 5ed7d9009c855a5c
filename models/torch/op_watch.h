// Shows which operators of LibTorch this thread runs, whether Python, TorchScript or C++ calls
// them. That is how Starling learns what a user's code does without taking it apart.
#ifndef MODELS_TORCH_OP_WATCH_H_
#define MODELS_TORCH_OP_WATCH_H_

#include <functional>

#include "ATen/core/ivalue.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace starling {

// Watches as long as it lives. A thread may have one watch of each kind. Names lack "aten::".
// Functions must not throw, and the operators that they call themselves are not shown.
class OpWatch {
 public:
  using Values = absl::Span<const c10::IValue>;

  // Called ahead of every operator. This kind costs least.
  using OnName = std::function<void(absl::string_view name)>;
  explicit OpWatch(OnName call);

  using OnInputs = std::function<void(absl::string_view name, Values inputs)>;
  explicit OpWatch(OnInputs call);

  // Called after every operator that is not part of another one.
  using OnOutputs = std::function<void(absl::string_view name, Values inputs, Values outputs)>;
  explicit OpWatch(OnOutputs call);

  OpWatch(const OpWatch&) = delete;
  OpWatch& operator=(const OpWatch&) = delete;
  ~OpWatch() { end_(); }

 private:
  std::function<void()> end_;
};

// Returns whether an operator of this name may draw from a generator of LibTorch.
bool MayDraw(absl::string_view name);

}  // namespace starling

#endif  // MODELS_TORCH_OP_WATCH_H_
