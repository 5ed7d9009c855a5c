// The row squares of a worker say how large its recent gradients are: for each row of a tensor, the
// mean of their squares. A row is a slice along the first axis, so each entry of a vector is one.
#ifndef OPTIM_ROW_SQUARES_H_
#define OPTIM_ROW_SQUARES_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "optim/optimizer.h"

namespace starling {

int64_t RowsOf(const TensorInfo& tensor);

// Returns the tensors that begin within `range`.
absl::Span<const TensorInfo> TensorsIn(const Layout& layout, const Range& range);

// Appends the row squares of `range`, which cuts no row. They come from the optimizer's second
// moments, else from its momentum, and else from `gradient`.
absl::Status AppendRowSquares(Optimizer* optimizer, const Layout& layout, Buffer gradient,
                              const Range& range, std::vector<float>* squares);

}  // namespace starling

#endif  // OPTIM_ROW_SQUARES_H_
