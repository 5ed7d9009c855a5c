#include "core/ops/library_product.h"

#include <atomic>

namespace starling::ops {
namespace {

std::atomic<LibraryProduct> library_product{nullptr};

}  // namespace

void SetLibraryProduct(LibraryProduct product) { library_product = product; }

bool TryLibraryProduct(const Matrix& a, const Matrix& b, Buffer out) {
  const LibraryProduct product = library_product;
  return product != nullptr && out.place == Place::kDevice && product(a, b, out);
}

}  // namespace starling::ops
