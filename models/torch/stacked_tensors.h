// Takes apart the tensors that code under torch.func.vmap sees. Each stands for one tensor of every
// worker, and LibTorch calls it a batched tensor. These functions also work after vmap has ended.
#ifndef MODELS_TORCH_STACKED_TENSORS_H_
#define MODELS_TORCH_STACKED_TENSORS_H_

#include <cstdint>
#include <vector>

#include "ATen/functorch/BatchedTensorImpl.h"
#include "torch/types.h"

namespace starling {

inline bool IsStacked(const torch::Tensor& tensor) {
  return tensor.defined() && at::functorch::isBatchedTensor(tensor);
}

// Returns the tensors of all `workers` along a first axis. An ordinary tensor is that of each.
inline torch::Tensor OfAllWorkers(const torch::Tensor& tensor, int64_t workers) {
  if (!IsStacked(tensor)) {
    std::vector<int64_t> sizes = tensor.sizes().vec();
    sizes.insert(sizes.begin(), workers);
    return tensor.expand(sizes);
  }
  const auto* const stacked = at::functorch::unsafeGetBatchedImpl(tensor);
  return stacked->bdim() == 0 ? stacked->value() : stacked->value().movedim(stacked->bdim(), 0);
}

// Returns the tensor of one worker. An ordinary or undefined tensor is returned as it is.
inline torch::Tensor OfWorker(const torch::Tensor& tensor, int64_t worker) {
  if (!IsStacked(tensor)) return tensor;
  const auto* const stacked = at::functorch::unsafeGetBatchedImpl(tensor);
  return stacked->value().select(stacked->bdim(), worker);
}

}  // namespace starling

#endif  // MODELS_TORCH_STACKED_TENSORS_H_
