// How the threads of a GPU read and write the entries of a tile.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_GPU_TILE_CUH_
#define COMM_COMPRESSORS_TILED_HADAMARD_GPU_TILE_CUH_

#include <cuda_runtime.h>

#include <cstdint>

#include "comm/compressors/tiled_hadamard/tile_grid.h"
#include "core/buffer.h"
#include "core/device/elements.h"

namespace starling::tiles {

// A thread takes so many consecutive entries at a time.
inline constexpr int kOwn = 4;

template <DType kType>
using RawOf = typename device::Format<kType>::Raw;

template <DType kType, typename T>
__device__ T FromRaw(RawOf<kType> raw) {
  if constexpr (kType == DType::kF64) {
    return static_cast<T>(device::BitCast<double>(raw));
  } else if constexpr (kType == DType::kF32) {
    return device::BitCast<float>(raw);
  } else if constexpr (kType == DType::kBF16) {
    return device::BitCast<float>(uint32_t{raw} << 16);
  } else {
    return device::Widened<kType, float>(raw);
  }
}

// `T` is double for F64, and float otherwise.
template <DType kType, typename T>
__device__ RawOf<kType> ToRaw(T value) {
  if constexpr (sizeof(RawOf<kType>) == sizeof(T)) {
    return device::BitCast<RawOf<kType>>(value);
  } else {
    return device::Narrowed<kType>(value);
  }
}

// A message may begin at any byte, but one of the all-reduce begins at a word.
inline __device__ bool IsAtWord(const uint8_t* bytes) {
  return reinterpret_cast<uintptr_t>(bytes) % kWordBytes == 0;
}

// The words lie `stride` bytes apart. One branch serves all, so that their loads overlap.
template <int kCount>
__device__ __forceinline__ void LoadWords(const uint8_t* from, int stride,
                                          uint32_t (&words)[kCount]) {
  if (IsAtWord(from)) {
    for (int i = 0; i < kCount; ++i) {
      words[i] = *reinterpret_cast<const uint32_t*>(from + i * stride);
    }
  } else {
    for (int i = 0; i < kCount; ++i) words[i] = device::LoadUnaligned<uint32_t>(from + i * stride);
  }
}

template <int kCount>
__device__ __forceinline__ void StoreWords(const uint32_t (&words)[kCount], int stride,
                                           uint8_t* to) {
  if (IsAtWord(to)) {
    for (int i = 0; i < kCount; ++i) *reinterpret_cast<uint32_t*>(to + i * stride) = words[i];
  } else {
    for (int i = 0; i < kCount; ++i) device::StoreUnaligned(words[i], to + i * stride);
  }
}

inline __device__ uint32_t LoadWord(const uint8_t* from) {
  uint32_t word[1];
  LoadWords(from, 0, word);
  return word[0];
}

inline __device__ void StoreWord(uint32_t word, uint8_t* to) { StoreWords<1>({word}, 0, to); }

struct Position {
  int row;
  int column;
};

// The first of kOwn entries, as a sum. The compiler knows `constant`, and in a tile of kMostColumns
// the columns of both terms add up to less than that. So a thread's loads share their arithmetic.
struct FirstEntry {
  int variable;
  int constant;

  __device__ int number() const { return variable + constant; }
};

// The entries of a tile, numbered row by row. `kWhole` says that it has kMostColumns rows and
// columns, and that kOwn entries can be loaded at once. Most tiles are such, and need no bounds or
// divisions.
template <DType kType, bool kWhole>
class TileEntries {
 public:
  __device__ TileEntries(const Tile& tile, RawOf<kType>* corner)
      : corner_(corner),
        stride_(tile.stride),
        width_(tile.width),
        count_(tile.entries()),
        reciprocal_(((1U << kShift) + tile.width - 1) / tile.width) {}

  // Calls use(own, position) for those of the kOwn entries from `first` on that the tile has.
  template <typename Use>
  __device__ void ForEach(FirstEntry first, const Use& use) const {
#pragma unroll
    for (int own = 0; own < kOwn; ++own) {
      if (kWhole || first.number() + own < count_) use(own, PositionOf(first, own));
    }
  }

  // Entries past the end are 0.
  template <typename T>
  __device__ void Load(FirstEntry first, T (&values)[kOwn]) const {
    device::Pack<RawOf<kType>, kOwn> raw = {};
    if constexpr (kWhole) {
      raw = device::Load<kOwn>(AddressOf(PositionOf(first, 0)));
    } else {
      ForEach(first, [&](int own, Position position) { raw.v[own] = *AddressOf(position); });
    }
#pragma unroll
    for (int own = 0; own < kOwn; ++own) values[own] = FromRaw<kType, T>(raw.v[own]);
  }

  template <typename T>
  __device__ void Store(FirstEntry first, const T (&values)[kOwn]) const {
    device::Pack<RawOf<kType>, kOwn> raw;
#pragma unroll
    for (int own = 0; own < kOwn; ++own) raw.v[own] = ToRaw<kType>(values[own]);
    if constexpr (kWhole) {
      device::Store(raw, AddressOf(PositionOf(first, 0)));
    } else {
      ForEach(first, [&](int own, Position position) { *AddressOf(position) = raw.v[own]; });
    }
  }

 private:
  // The product with the reciprocal is the exact quotient for every entry of a tile.
  static constexpr int kShift = 22;
  static_assert(kMostEntries * kMostColumns <= 1 << kShift);

  __device__ Position PositionOf(FirstEntry first, int own) const {
    if constexpr (kWhole) {
      const auto variable = static_cast<uint32_t>(first.variable);
      return {static_cast<int>(variable / kMostColumns) + first.constant / kMostColumns,
              static_cast<int>(variable % kMostColumns) + first.constant % kMostColumns + own};
    }
    const int entry = first.number() + own;
    const auto row = static_cast<int>(static_cast<uint32_t>(entry) * reciprocal_ >> kShift);
    return {row, entry - row * width_};
  }

  __device__ RawOf<kType>* AddressOf(Position position) const {
    return corner_ + position.row * stride_ + position.column;
  }

  RawOf<kType>* const corner_;
  const int64_t stride_;
  const int width_;
  const int count_;
  const uint32_t reciprocal_;
};

// Calls `use` with the tile, whose sides may be constants, and with its TileEntries.
template <DType kType, typename Use>
__device__ void WithEntries(const Tile& tile, RawOf<kType>* tensor, const Use& use) {
  constexpr int kSide = kMostColumns;
  static_assert(kSide * kSide == kMostEntries);
  RawOf<kType>* const corner = tensor + tile.corner;
  const bool is_aligned = reinterpret_cast<uintptr_t>(corner) % (kOwn * sizeof(*corner)) == 0;
  if (is_aligned && tile.stride % kOwn == 0 && tile.height == kSide && tile.width == kSide) {
    use(Tile{tile.corner, tile.stride, kSide, kSide}, TileEntries<kType, true>(tile, corner));
  } else {
    use(tile, TileEntries<kType, false>(tile, corner));
  }
}

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_GPU_TILE_CUH_
