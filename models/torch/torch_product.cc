#include "models/torch/torch_product.h"

#include "glog/logging.h"
#include "models/torch/exceptions.h"
#include "models/torch/tensors.h"
#include "models/torch/torch_device.h"

namespace starling {
namespace {

torch::Tensor MatrixView(const ops::Matrix& matrix) {
  return matrix.by_columns ? View(matrix.values, {matrix.columns, matrix.rows}).t()
                           : View(matrix.values, {matrix.rows, matrix.columns});
}

}  // namespace

bool TorchProduct(const ops::Matrix& a, const ops::Matrix& b, Buffer out) {
  const absl::Status status = CatchExceptions("cuBLAS", [&] {
    const auto scope = LinkedTorchDevice()->Enter();
    torch::Tensor product = View(out, {a.rows, b.columns});
    at::mm_out(product, MatrixView(a), MatrixView(b));  // With `out`, autocast leaves it alone.
  });
  if (!status.ok()) {
    LOG_FIRST_N(WARNING, 1) << status.message() << "; Muon continues with its slower own product";
  }
  return status.ok();
}

}  // namespace starling
