// The codec of hadamard.cc on the host's vector units. Each call stays on the calling thread.
#ifndef COMM_COMPRESSORS_HADAMARD_HADAMARD_KERNEL_H_
#define COMM_COMPRESSORS_HADAMARD_HADAMARD_KERNEL_H_

#include <cstdint>

#include "absl/types/span.h"
#include "comm/compressors/rotated_block.h"
#include "core/buffer.h"

namespace starling::hadamard {

// What all blocks of a message share.
struct Format {
  int bits;
  SignBits signs;
};

void EncodeOnHost(const Format& format, Buffer values, uint8_t* message);

// Decodes the blocks that begin at byte `at` of each message. Their weighted sum is added to `out`,
// or else replaces it. Returns false for a scale that no sender writes.
bool DecodeOnHost(const Format& format, absl::Span<const Source> messages, int64_t at, bool adds,
                  Buffer out);

}  // namespace starling::hadamard

#endif  // COMM_COMPRESSORS_HADAMARD_HADAMARD_KERNEL_H_
