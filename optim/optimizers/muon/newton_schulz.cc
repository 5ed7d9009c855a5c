#include "optim/optimizers/muon/newton_schulz.h"

#include <algorithm>
#include <cmath>

#include "core/device/arena.h"
#include "core/device/extensions.h"
#include "core/ops/library_product.h"
#include "core/ops/matrix_product.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

void Normalize(double eps, Buffer x) {
  auto* const device = x.place == Place::kDevice ? DeviceAs<Normalizes>() : nullptr;
  if (device != nullptr) return device->Normalize(eps, x);
  ops::Scale(1 / (std::sqrt(ops::Dot(x, x)) + eps), x);
}

void FastestProduct(const ops::Matrix& a, const ops::Matrix& b, Buffer out,
                    decltype(&ops::MatrixProduct) own) {
  if (!ops::TryLibraryProduct(a, b, out)) own(a, b, out);
}

}  // namespace

absl::Status NewtonSchulz::Reserve(int64_t elements, int64_t side, DType type, Place place) {
  ASSIGN_OR_RETURN(product_, MakeArena(elements, type, place));
  for (Arena* const arena : {&gram_, &square_}) {
    ASSIGN_OR_RETURN(*arena, MakeArena(side * side, type, place));
  }
  return absl::OkStatus();
}

void NewtonSchulz::Run(Buffer x, int64_t rows, int64_t columns) const {
  // Of X X^T and X^T X the smaller one is taken. The result is the same.
  const bool is_wide = rows <= columns;
  const int64_t side = std::min(rows, columns);
  const Buffer product = product_.buffer().Slice(0, x.count);
  const Buffer gram = gram_.buffer().Slice(0, side * side);
  const Buffer square = square_.buffer().Slice(0, side * side);
  const ops::Matrix matrix{x, rows, columns}, factor{gram, side, side};
  const ops::Matrix wide = is_wide ? matrix : Transposed(matrix);

  Normalize(eps_, x);
  for (const Polynomial& p : polynomials_) {
    FastestProduct(wide, Transposed(wide), gram, ops::SymmetricProduct);
    FastestProduct(factor, factor, square, ops::SymmetricProduct);
    const Source of_factor[] = {{p.b, gram}, {p.c, square}};
    ops::WeightedSum(of_factor, gram);
    if (is_wide) {
      FastestProduct(factor, matrix, product, ops::MatrixProduct);
    } else {
      FastestProduct(matrix, factor, product, ops::MatrixProduct);
    }
    const Source of_x[] = {{p.a, x}, {1, product}};
    ops::WeightedSum(of_x, x);
  }
}

}  // namespace starling
