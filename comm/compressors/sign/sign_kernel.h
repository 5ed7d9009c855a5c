// The loops of sign.cc and one_bit.cc, on the processor's vector unit.
#ifndef COMM_COMPRESSORS_SIGN_SIGN_KERNEL_H_
#define COMM_COMPRESSORS_SIGN_SIGN_KERNEL_H_

#include <cstdint>

#include "core/buffer.h"

namespace starling {

// Sets bit i of `signs` to 1 if value i is below 0, and otherwise to 0. The last byte is filled up
// with zeros. Returns the sum of all magnitudes.
double TakeSigns(Buffer values, uint8_t* signs);

// out_i <- out_i - amount if bit i of `signs` is 1, and otherwise out_i + amount. `amount` is a
// number of out's type.
void AddSigns(const uint8_t* signs, double amount, Buffer out);

// The same with any two amounts.
void AddByBit(const uint8_t* bits, double if_clear, double if_set, Buffer out);

// centred_i <- values_i - mean, with the mean rounded to their type. Returns the mean.
double SubtractMean(Buffer values, Buffer centred);

}  // namespace starling

#endif  // COMM_COMPRESSORS_SIGN_SIGN_KERNEL_H_
