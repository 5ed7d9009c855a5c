#include "comm/compressors/tiled_hadamard/tile_kernel.h"

#include <algorithm>
#include <cstdint>

#include "comm/compressors/scratch.h"
#include "core/ops/ops.h"

// Highway compiles this file once per vector unit.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "comm/compressors/tiled_hadamard/tile_kernel.cc"
#include "comm/compressors/tiled_hadamard/blocks-inl.h"
#include "comm/compressors/tiled_hadamard/scales-inl.h"

HWY_BEFORE_NAMESPACE();
namespace starling {
namespace HWY_NAMESPACE {

// A block, with room for the part of a row that precedes or follows it.
struct BlockAndRow {
  alignas(64) float values[kBlock + 2 * tiles::kMostColumns];
};

// Keeps the memory busy with the next tile while the processor computes.
class RowFetcher {
 public:
  RowFetcher(const tiles::Tile& tile, const Buffer& matrix)
      : corner_(static_cast<const char*>(matrix.Slice(tile.corner, 0).data)),
        stride_(tile.stride * SizeOf(matrix.type)),
        bytes_(tile.width * SizeOf(matrix.type)),
        height_(tile.height) {}

  HWY_INLINE void Fetch(int row) const {
    constexpr int kCacheLine = 64;
    if (row >= height_) return;
    for (int64_t byte = 0; byte < bytes_; byte += kCacheLine) {
      __builtin_prefetch(corner_ + row * stride_ + byte, 0, 2);
    }
  }

 private:
  const char* const corner_;
  const int64_t stride_;
  const int64_t bytes_;
  const int height_;
};

void EncodeTile(const tiles::Format& format, const tiles::TileAndNext& place, Buffer matrix,
                uint8_t* message) {
  const tiles::Tile tile = place.tile;
  const Scratch memory(tiles::kMostEntries, DType::kF32);
  StagedTile staged(tile, memory.buffer().as<float>().data());
  staged.FindScales(matrix, message);

  const RowFetcher next(place.next, matrix);
  uint8_t* to = message + tile.first_block();
  BlockAndRow pending;
  int filled = 0;
  for (int row = 0; row < tile.height; ++row) {
    next.Fetch(row);
    staged.Normalize(row, pending.values + filled);
    filled += tile.width;
    if (filled < kBlock) continue;
    EncodeTileBlock(format, pending.values, to);
    to += tiles::BlockBytes(format.bits);
    filled -= kBlock;
    for (int i = 0; i < filled; i += Floats::kCount) {
      Floats::Load(pending.values + kBlock + i).Store(pending.values + i);
    }
  }
  if (filled == 0) return;
  std::fill(pending.values + filled, pending.values + kBlock, 0.0F);
  EncodeTileBlock(format, pending.values, to);
}

// Rows of type T, to which messages are added.
template <typename T>
struct TileSum {
  T* corner;
  int64_t stride;
  bool is_empty;  // Its values are still undefined.
};

template <bool kIsEmpty>
HWY_INLINE void AddRow(const float* entries, const float* column_scales, float row_scale, int width,
                       float* HWY_RESTRICT sum) {
  ForEachVectorOfRow<float>(width, [&](auto zero, int column) STARLING_INLINE_LAMBDA {
    using V = decltype(zero);
    const V term = V::Load(entries + column) * V::Load(column_scales + column) * V(row_scale);
    ((kIsEmpty ? zero : V::Load(sum + column)) + term).Store(sum + column);
  });
}

template <bool kIsEmpty>
HWY_INLINE void AddRow(const float* entries, const float* column_scales, double row_scale,
                       int width, double* sum) {
  for (int column = 0; column < width; ++column) {
    const double term = double{entries[column] * column_scales[column]} * row_scale;
    sum[column] = (kIsEmpty ? 0 : sum[column]) + term;
  }
}

// Reads `count` scale bytes, which is a multiple of a word's. The inner loop is vectorized.
HWY_INLINE void ReadScales(const uint8_t* codes, int count, float unit,
                           float* HWY_RESTRICT scales) {
  const hn::CappedTag<int32_t, tiles::kWordBytes> di;
  const hn::Rebind<uint8_t, decltype(di)> bytes;
  for (int first = 0; first < count; first += tiles::kWordBytes) {
    int32_t wide[tiles::kWordBytes];
    for (int i = 0; i < tiles::kWordBytes; i += hn::MaxLanes(di)) {
      hn::StoreU(hn::PromoteTo(di, hn::LoadU(bytes, codes + first + i)), di, wide + i);
    }
    for (int i = 0; i < tiles::kWordBytes; ++i) {
      scales[first + i] = tiles::ScaleFormat().Widen(wide[i]) * unit;
    }
  }
}

template <bool kIsEmpty, typename T>
HWY_NOINLINE void AddMessage(const tiles::Format& format, const tiles::Tile tile,
                             const uint8_t* message, T weight, const RowFetcher& next,
                             const TileSum<T> sum) {
  float row_scales[tiles::kMostRows];
  alignas(64) float column_scales[tiles::kMostColumns];
  const float unit = tiles::PowerOfTwo(device::LoadUnaligned<int32_t>(message));
  ReadScales(message + tile.row_scales(), tile.height, unit, row_scales);
  ReadScales(message + tile.column_scales(), tile.width, 1, column_scales);

  const uint8_t* from = message + tile.first_block();
  BlockAndRow decoded;
  float* const block = decoded.values + tiles::kMostColumns;
  const float* entries = block + kBlock;
  for (int row = 0; row < tile.height; ++row, entries += tile.width) {
    if (entries + tile.width > block + kBlock) {
      for (const float* left = block + kBlock; left > entries;) {
        left -= Floats::kCount;
        Floats::Load(left).Store(block + (left - block - kBlock));
      }
      entries -= kBlock;
      DecodeTileBlock(format, from, block);
      from += tiles::BlockBytes(format.bits);
    }
    next.Fetch(row);
    AddRow<kIsEmpty>(entries, column_scales, row_scales[row] * weight, tile.width,
                     sum.corner + row * sum.stride);
  }
}

template <typename T>
void AddMessages(const tiles::Format& format, const tiles::TileAndNext& place,
                 absl::Span<const Source> messages, int64_t at, const Buffer& matrix,
                 TileSum<T> sum) {
  for (const Source& message : messages) {
    const RowFetcher next(&message == &messages.back() ? place.next : tiles::Tile{}, matrix);
    const auto add = sum.is_empty ? AddMessage<true, T> : AddMessage<false, T>;
    add(format, place.tile, static_cast<const uint8_t*>(message.values.data) + at,
        static_cast<T>(message.weight), next, sum);
    sum.is_empty = false;
  }
}

void DecodeTile(const tiles::Format& format, const tiles::TileAndNext& place,
                absl::Span<const Source> messages, int64_t at, bool adds, Buffer matrix) {
  const tiles::Tile& tile = place.tile;
  if (matrix.type == DType::kF32) {
    float* const corner = matrix.as<float>().data() + tile.corner;
    return AddMessages<float>(format, place, messages, at, matrix, {corner, tile.stride, !adds});
  }
  if (matrix.type == DType::kF64) {
    double* const corner = matrix.as<double>().data() + tile.corner;
    return AddMessages<double>(format, place, messages, at, matrix, {corner, tile.stride, !adds});
  }
  const Scratch memory(tiles::kMostEntries, DType::kF32);
  const Buffer sum = memory.buffer();
  const int64_t piece = tile.stride == tile.width ? tile.entries() : tile.width;
  const auto for_each_piece = [&](const auto& use) {
    for (int64_t i = 0; i * piece < tile.entries(); ++i) {
      use(matrix.Slice(tile.corner + i * tile.stride, piece), sum.Slice(i * piece, piece));
    }
  };
  if (adds) for_each_piece([](Buffer narrow, Buffer wide) { ops::Convert(narrow, wide); });
  AddMessages<float>(format, place, messages, at, matrix,
                     {sum.as<float>().data(), tile.width, !adds});
  for_each_piece([](Buffer narrow, Buffer wide) { ops::Convert(wide, narrow); });
}

// NOLINTNEXTLINE(google-readability-namespace-comments)
}  // namespace HWY_NAMESPACE
}  // namespace starling
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace starling {
namespace {

HWY_EXPORT(EncodeTile);
HWY_EXPORT(DecodeTile);

}  // namespace

void tiles::EncodeOnHost(const Format& format, const TileAndNext& place, Buffer matrix,
                         uint8_t* message) {
  HWY_DYNAMIC_DISPATCH(EncodeTile)(format, place, matrix, message);
}

bool tiles::DecodeOnHost(const Format& format, const TileAndNext& place,
                         absl::Span<const Source> messages, int64_t at, bool adds, Buffer matrix) {
  for (const Source& message : messages) {
    const uint8_t* const from = static_cast<const uint8_t*>(message.values.data) + at;
    if (!IsTileExponent(device::LoadUnaligned<int32_t>(from))) return false;
  }
  HWY_DYNAMIC_DISPATCH(DecodeTile)(format, place, messages, at, adds, matrix);
  return true;
}

}  // namespace starling
#endif  // HWY_ONCE
