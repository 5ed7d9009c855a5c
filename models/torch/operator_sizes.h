// Guesses from one pass whether calling a net's operators takes longer than their arithmetic.
#ifndef MODELS_TORCH_OPERATOR_SIZES_H_
#define MODELS_TORCH_OPERATOR_SIZES_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "models/torch/op_watch.h"

namespace starling {

class OperatorSizes {
 public:
  // Takes each operator of a pass of two examples.
  void Count(absl::string_view name, OpWatch::Values inputs);

  // Returns ModelTraits::has_small_operators for passes of so many examples.
  bool AreSmall(int64_t examples) const;

 private:
  int64_t operators_ = 0;
  int64_t multiplications_ = 0;  // of the matrix products
  bool convolves_ = false;
};

}  // namespace starling

#endif  // MODELS_TORCH_OPERATOR_SIZES_H_
