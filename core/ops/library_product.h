// A GPU library's matrix product, such as cuBLAS's. Unlike ours (matrix_product.h) it may use
// tensor cores, and its bits depend on the GPU.
#ifndef CORE_OPS_LIBRARY_PRODUCT_H_
#define CORE_OPS_LIBRARY_PRODUCT_H_

#include "core/buffer.h"
#include "core/ops/matrix_product.h"

namespace starling::ops {

// Puts out <- a b into the current queue, or returns false.
using LibraryProduct = bool (*)(const Matrix& a, const Matrix& b, Buffer out);

// Sets it for the whole process. It is null at first, and in deterministic runs.
void SetLibraryProduct(LibraryProduct product);

// Returns false, and does nothing, unless a library is set and `out` is on the GPU.
bool TryLibraryProduct(const Matrix& a, const Matrix& b, Buffer out);

}  // namespace starling::ops

#endif  // CORE_OPS_LIBRARY_PRODUCT_H_
