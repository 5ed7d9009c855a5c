// Local SGD that averages the parameters themselves (local_sgd with average_parameters):
//
//   every step:     x_i <- x_i - lr d_i(x_i)
//   when it mixes:  x_i <- 1/n sum_j x_j
//
// It equals the average of changes in diloco.cc up to rounding, and has no state.
#ifndef OPTIM_ALGORITHMS_DILOCO_PARAMETER_AVERAGE_H_
#define OPTIM_ALGORITHMS_DILOCO_PARAMETER_AVERAGE_H_

#include <memory>

#include "optim/algorithm.h"

namespace starling {

std::unique_ptr<Algorithm> CreateParameterAverage();

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_PARAMETER_AVERAGE_H_
