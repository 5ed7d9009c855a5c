// Rounds a norm before it enters an algorithm's state.
#ifndef OPTIM_ALGORITHMS_DILOCO_LEADING_BITS_H_
#define OPTIM_ALGORITHMS_DILOCO_LEADING_BITS_H_

#include <cmath>

namespace starling {

// A norm's last bits depend on the device and the buckets, which the state's must not.
inline double LeadingBitsOf(double norm) {
  constexpr int kBits = 8;
  int exponent = 0;
  const double mantissa = std::frexp(norm, &exponent);
  return std::ldexp(std::round(std::ldexp(mantissa, kBits)), exponent - kBits);
}

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_LEADING_BITS_H_
