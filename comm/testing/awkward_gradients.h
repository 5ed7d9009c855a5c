// Seeded gradients of the kinds that quantization harms, for property tests.
#ifndef COMM_TESTING_AWKWARD_GRADIENTS_H_
#define COMM_TESTING_AWKWARD_GRADIENTS_H_

#include <cstdint>
#include <vector>

#include "comm/blockwise_compressor.h"
#include "core/buffer.h"

namespace starling {

// Tensors that follow each other in one buffer. All workers' gradients have the same scales, and
// the same entries that are always zero.
class AwkwardGradients {
 public:
  // The seed decides the type, the width, the shapes, the scales and the patterns of zeros.
  explicit AwkwardGradients(int seed);

  DType type() const { return type_; }
  int bits() const { return bits_; }
  const std::vector<FlatMatrix>& tensors() const { return tensors_; }

  // The product of each entry's row scale and column scale.
  const std::vector<double>& scales() const { return scales_; }
  const std::vector<bool>& is_zero() const { return is_zero_; }

  // Returns values that `type` holds exactly. With `has_nans`, some are infinite or NaN.
  std::vector<double> OfWorker(int worker, bool has_nans) const;

 private:
  void AddTensor(int64_t rows, int64_t columns);

  const int seed_;
  const DType type_;
  const int bits_;
  std::vector<FlatMatrix> tensors_;
  std::vector<double> scales_;
  std::vector<bool> is_zero_;
};

// Returns the square gradient of a layer between ReLUs, whose examples have very unequal losses.
// Its entries' sizes are far from products of a row's and a column's.
std::vector<double> SaturatedGradient(int seed, int side);

Arena ArenaOf(std::vector<double> values, DType type);
std::vector<double> DoublesOf(Buffer values);

}  // namespace starling

#endif  // COMM_TESTING_AWKWARD_GRADIENTS_H_
