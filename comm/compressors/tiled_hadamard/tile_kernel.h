// The codec of tiled_hadamard.cc on the host's vector units. Each call stays on the calling thread.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_TILE_KERNEL_H_
#define COMM_COMPRESSORS_TILED_HADAMARD_TILE_KERNEL_H_

#include <cstdint>

#include "absl/types/span.h"
#include "comm/compressors/rotated_block.h"
#include "comm/compressors/tiled_hadamard/tile_grid.h"
#include "core/buffer.h"

namespace starling::tiles {

// What all tiles of a message share.
struct Format {
  Format(int bits, uint64_t stream) : bits(bits) {
    const hadamard::SignBits drawn(stream);
    for (int i = 0; i < hadamard::kBlock; ++i) signs[i] = drawn.SignOf<float>(i);
  }

  alignas(64) float signs[hadamard::kBlock];
  int bits;
};

// A tile of a matrix, and the one whose memory is fetched meanwhile.
struct TileAndNext {
  Tile tile;
  Tile next;
};

void EncodeOnHost(const Format& format, const TileAndNext& place, Buffer matrix, uint8_t* message);

// Decodes the tile that begins at byte `at` of each message. Their weighted sum is added to the
// tile of `matrix`, or else replaces it. Returns false for an exponent that no sender writes.
bool DecodeOnHost(const Format& format, const TileAndNext& place, absl::Span<const Source> messages,
                  int64_t at, bool adds, Buffer matrix);

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_TILE_KERNEL_H_
