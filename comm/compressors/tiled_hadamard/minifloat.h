// Floating-point numbers of a few bits, without a sign. It compiles for the host and the device.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_MINIFLOAT_H_
#define COMM_COMPRESSORS_TILED_HADAMARD_MINIFLOAT_H_

#include <cstdint>

#include "core/device/host_device.h"
#include "core/ops/number.h"

namespace starling::tiles {

inline constexpr int kFloatMantissa = 23;
inline constexpr int kFloatBias = 127;

// `exponent` lies between -126 and 127.
STARLING_HOST_DEVICE float PowerOfTwo(int exponent) {
  return device::BitCast<float>((exponent + kFloatBias) << kFloatMantissa);
}

// The code 0 stands for 0, and the others for numbers above 2^least_exponent.
struct Minifloat {
  int least_exponent;
  int exponent_bits;
  int mantissa_bits;

  // The highest code, which Narrow never returns.
  STARLING_HOST_DEVICE int reserved() const { return (1 << (exponent_bits + mantissa_bits)) - 1; }

  // Rounds a finite number that is not negative to the nearest code.
  STARLING_HOST_DEVICE int Narrow(float value) const {
    const int half = 1 << (dropped_bits() - 1);
    const int code = ((device::BitCast<int>(value) + half) >> dropped_bits()) - origin();
    const int bounded = code < reserved() ? code : reserved() - 1;
    return bounded > 0 ? bounded : 0;
  }

  STARLING_HOST_DEVICE float Widen(int code) const {
    return device::BitCast<float>(code == 0 ? 0 : (code + origin()) << dropped_bits());
  }

  STARLING_HOST_DEVICE int dropped_bits() const { return kFloatMantissa - mantissa_bits; }
  STARLING_HOST_DEVICE int origin() const { return (least_exponent + kFloatBias) << mantissa_bits; }
};

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_MINIFLOAT_H_
