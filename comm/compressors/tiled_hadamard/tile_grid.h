// How a tensor is cut into tiles, and where the parts of a tile lie in its message. It compiles for
// the host and for the device.
//
// A tile's message has a word with its exponent, a scale byte for each row, one for each column,
// and then its entries in blocks, row after row. Each part fills whole words.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_TILE_GRID_H_
#define COMM_COMPRESSORS_TILED_HADAMARD_TILE_GRID_H_

#include <cstdint>

#include "comm/compressors/rotated_block.h"
#include "core/device/host_device.h"

namespace starling::tiles {

inline constexpr int kMostColumns = 128;
inline constexpr int kMostRows = 512;
inline constexpr int kMostEntries = 16384;
inline constexpr int kWordBytes = 4;

// Further messages are added in another pass, because a kernel takes only so many.
inline constexpr int kMostMessages = 64;

STARLING_HOST_DEVICE constexpr int RoundUp(int count, int multiple) {
  return (count + multiple - 1) / multiple * multiple;
}

STARLING_HOST_DEVICE constexpr int BlockBytes(int bits) {
  return kWordBytes + hadamard::kColumns * bits;
}

struct Tile {
  int64_t corner;  // its first element, from the start of the tensor
  int64_t stride;  // from one row to the next
  int height;
  int width;

  STARLING_HOST_DEVICE int entries() const { return height * width; }
  STARLING_HOST_DEVICE int blocks() const {
    return RoundUp(entries(), hadamard::kBlock) / hadamard::kBlock;
  }

  // The first bytes of the parts of its message.
  static STARLING_HOST_DEVICE int row_scales() { return kWordBytes; }
  STARLING_HOST_DEVICE int column_scales() const {
    return row_scales() + RoundUp(height, kWordBytes);
  }
  STARLING_HOST_DEVICE int first_block() const {
    return column_scales() + RoundUp(width, kWordBytes);
  }
};

// Tiles are numbered row by row. A vector is a single row, whose tiles travel in bfloat16.
class TileGrid {
 public:
  TileGrid() = default;

  // A matrix counts as a vector where scales and whole blocks would save too little.
  STARLING_HOST_DEVICE TileGrid(int64_t rows, int64_t columns)
      : rows_(rows), columns_(columns), width_(kMostColumns), height_(kMostEntries / kMostColumns) {
    constexpr int kLeastSide = 4;
    constexpr int kVectorTile = 4096;
    if (rows < kLeastSide || columns < kLeastSide || rows * columns < hadamard::kBlock) {
      rows_ = 1;
      columns_ = rows * columns;
      width_ = kVectorTile;
    }
    while (height_ < kMostRows && 2 * height_ * columns_ <= kMostEntries) height_ *= 2;
    across_ = static_cast<int>((columns_ + width_ - 1) / width_);
    bands_ = static_cast<int>((rows_ + height_ - 1) / height_);
  }

  STARLING_HOST_DEVICE bool is_vector() const { return rows_ == 1; }
  STARLING_HOST_DEVICE int tiles() const { return bands_ * across_; }

  STARLING_HOST_DEVICE Tile At(int tile) const { return At(tile / across_, tile % across_); }

  STARLING_HOST_DEVICE int BytesOf(const Tile& tile, int bits) const {
    if (is_vector()) return RoundUp(2 * tile.width, kWordBytes);
    return tile.first_block() + tile.blocks() * BlockBytes(bits);
  }

  // `tile` may be the number of tiles.
  STARLING_HOST_DEVICE int64_t BytesBefore(int tile, int bits) const {
    if (tile == 0) return 0;
    const int band = (tile - 1) / across_;
    return band * BytesInBand(0, across_, bits) + BytesInBand(band, tile - band * across_, bits);
  }

 private:
  STARLING_HOST_DEVICE Tile At(int band, int place) const {
    const int64_t row = int64_t{band} * height_;
    const int64_t column = int64_t{place} * width_;
    return {row * columns_ + column, columns_,
            rows_ - row < height_ ? static_cast<int>(rows_ - row) : height_,
            columns_ - column < width_ ? static_cast<int>(columns_ - column) : width_};
  }

  // Returns the bytes of a band's first `count` tiles, of which only the last can be narrow.
  STARLING_HOST_DEVICE int64_t BytesInBand(int band, int count, int bits) const {
    return int64_t{count - 1} * BytesOf(At(band, 0), bits) + BytesOf(At(band, count - 1), bits);
  }

  int64_t rows_;
  int64_t columns_;
  int width_;  // of a whole tile
  int height_;
  int across_;
  int bands_;
};

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_TILE_GRID_H_
