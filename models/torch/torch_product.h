// LibTorch's matrix product on the program's GPU, which is cuBLAS's (core/ops/library_product.h).
#ifndef MODELS_TORCH_TORCH_PRODUCT_H_
#define MODELS_TORCH_TORCH_PRODUCT_H_

#include "core/buffer.h"
#include "core/ops/matrix_product.h"

namespace starling {

bool TorchProduct(const ops::Matrix& a, const ops::Matrix& b, Buffer out);

}  // namespace starling

#endif  // MODELS_TORCH_TORCH_PRODUCT_H_
