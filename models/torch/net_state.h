// The tensors of a net that are not trained, as Model::VisitState and Model::VisitFrozen show them.
#ifndef MODELS_TORCH_NET_STATE_H_
#define MODELS_TORCH_NET_STATE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/state.h"
#include "models/model.h"
#include "torch/types.h"

namespace starling {

// Returns the safetensors name of `type` if visitors see such a tensor in another type, or "".
std::string ExportedType(torch::ScalarType type);

// Tensors that each worker has for itself. They all lie in the place that Visit is given.
class NetState {
 public:
  // `settled` has the shape and type that the first training pass gives the tensor, if these differ
  // from what it starts with, as for the observers of quantization-aware training.
  void Add(std::string name, const torch::Tensor& tensor, const torch::Tensor& settled = {});

  // 16-bit tensors are shown as float32, in which workers average them.
  absl::Status Visit(StateVisitor* visitor, Place place);

  // Throws std::invalid_argument if a tensor has a shape that a resumed run could not load.
  void CheckShapes() const;

  std::vector<torch::Tensor> tensors() const;

 private:
  struct Entry {
    std::string name;
    torch::Tensor tensor;
    std::vector<int64_t> first_shape, shape;
    torch::ScalarType type;
    torch::Tensor shown;  // on the host, in place of `tensor`; a visitor may keep a reference
  };
  std::vector<Entry> entries_;
};

// Weights that no training changes. Equal ones lie in the memory of a process once.
class FrozenWeights {
 public:
  void Add(const std::string& name, const torch::Tensor& tensor, const Model::Context& context);

  absl::Status Visit(StateVisitor* visitor, Place place);
  int64_t elements() const;

  // Called around every training pass. Throws std::invalid_argument if a weight has changed, as far
  // as its address, its version and a few of its elements tell.
  void CheckUnchanged();

 private:
  struct Entry {
    std::string name;
    torch::Tensor tensor;
    std::shared_ptr<const torch::Tensor> shared;
    uint64_t mark = 0;
  };
  std::vector<Entry> entries_;
  bool is_marked_ = false;
};

}  // namespace starling

#endif  // MODELS_TORCH_NET_STATE_H_
