// Undoes a pass that Starling makes for its own purposes, and reports what the pass has done.
#ifndef MODELS_TORCH_PASS_TRACE_H_
#define MODELS_TORCH_PASS_TRACE_H_

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "models/torch/op_watch.h"
#include "models/torch/operator_sizes.h"
#include "models/torch/torch_net.h"

namespace starling {

// Tensors are named as in the net's module. All is empty unless the net is a user's.
struct PassFindings {
  std::vector<std::string> changed_parameters;  // trained ones that forward has written to
  std::set<std::string> changed_frozen;         // such as those of an EMA teacher

  // Buffers that the pass has given another shape or type, each as it was afterwards.
  std::map<std::string, torch::Tensor> reshaped;

  std::map<std::string, std::set<int>> stages;  // that have read a buffer or a parameter

  OperatorSizes operators;
  bool may_draw = false;  // random numbers, forward or backward
};

class PassTrace {
 public:
  explicit PassTrace(const TorchNet& net);

  void EnterStage(int stage) { stage_ = stage; }

  // Gives the net its values back, and drops its gradients. Called once, also after an exception.
  PassFindings Undo();

 private:
  struct Saved {
    std::string name;
    torch::Tensor tensor;
    torch::Tensor memory;  // what it referred to
    torch::Tensor values;  // undefined for large frozen weights until they are about to change
  };
  void Watch(absl::string_view name, OpWatch::Values inputs);
  bool Restore(const Saved& saved);  // returns whether it had changed

  const TorchNet& net_;
  std::unique_lock<std::mutex> alone_;
  std::vector<Saved> parameters_, buffers_;
  std::multimap<const void*, Saved*> by_storage_;  // all of these
  std::function<void()> undo_rest_;
  int stage_ = 0;
  PassFindings findings_;
  std::optional<OpWatch> watch_;
};

}  // namespace starling

#endif  // MODELS_TORCH_PASS_TRACE_H_
