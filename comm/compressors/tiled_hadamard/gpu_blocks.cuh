// Encodes and decodes one block of a tile (block_header.h) on a GPU.
//
// Eight threads hold a block in their registers, four columns each. So five of the eight
// butterflies need no exchange. All threads of a warp make each call, also those without a block.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_GPU_BLOCKS_CUH_
#define COMM_COMPRESSORS_TILED_HADAMARD_GPU_BLOCKS_CUH_

#include <cuda_runtime.h>

#include <cmath>
#include <cstdint>
#include <limits>
#include <type_traits>

#include "comm/compressors/tiled_hadamard/block_header.h"
#include "comm/compressors/tiled_hadamard/gpu_tile.cuh"
#include "core/device/cuda/fused_pass.cuh"

// This comes after fused_pass.cuh, which makes it compile for the device.
#include "comm/compressors/rotated_rounding-inl.h"

namespace starling::tiles {

using hadamard::kColumns;
using hadamard::kRows;

inline constexpr int kLanes = kColumns / kOwn;
inline constexpr unsigned kWholeWarp = 0xFFFFFFFF;

template <typename T>
using BlockShare = T[kRows][kOwn];

inline __device__ int Lane() { return static_cast<int>(threadIdx.x) % kLanes; }

// Returns the number of this thread's entry within its block.
inline __device__ int EntryAt(int row, int own) { return row * kColumns + Lane() * kOwn + own; }

inline __device__ FirstEntry FirstInRow(int block, int row) {
  return {block * hadamard::kBlock + EntryAt(0, 0), row * kColumns};
}

template <typename Use>
__device__ __forceinline__ void ForEachEntry(const Use& use) {
#pragma unroll
  for (int row = 0; row < kRows; ++row) {
#pragma unroll
    for (int own = 0; own < kOwn; ++own) use(row, own);
  }
}

// Returns `own` of the block's threads, whose second half is combined with the first repeatedly.
template <typename T, typename Combine>
__device__ T ReduceLanes(T own, const Combine& combine) {
#pragma unroll
  for (int stride = kLanes / 2; stride > 0; stride /= 2) {
    own = combine(own, __shfl_xor_sync(kWholeWarp, own, stride));
  }
  return own;
}

// Returns the sum to which add(row, own, &sum) adds each entry, in a block's order.
template <typename Add>
__device__ __forceinline__ float SumOverBlock(const Add& add) {
  float sums[kOwn] = {};
  ForEachEntry([&](int row, int own) { add(row, own, &sums[own]); });
#pragma unroll
  for (float& sum : sums) sum = ReduceLanes(sum, [](float a, float b) { return a + b; });
  return (sums[0] + sums[2]) + (sums[1] + sums[3]);
}

__device__ __forceinline__ float SumOfSquares(const BlockShare<float>& x) {
  return SumOverBlock([&](int row, int own, float* sum) { *sum += x[row][own] * x[row][own]; });
}

__device__ __forceinline__ void ChangeSigns(const hadamard::SignBits& signs, BlockShare<float>& x) {
  ForEachEntry([&](int row, int own) {
    const uint32_t sign = signs.words[row] >> Lane() * kOwn << (31 - own) & 0x80000000U;
    x[row][own] = device::BitCast<float>(device::BitCast<uint32_t>(x[row][own]) ^ sign);
  });
}

__device__ __forceinline__ void Butterfly(float& a, float& b) {
  const float sum = a + b;
  b = a - b;
  a = sum;
}

// Multiplies a block by the Hadamard matrix, by butterflies with the strides 1, 2, 4 and so on.
__device__ __forceinline__ void Rotate(BlockShare<float>& x) {
#pragma unroll
  for (int stride = 1; stride < kOwn; stride *= 2) {
    ForEachEntry([&](int row, int own) {
      if ((own & stride) == 0) Butterfly(x[row][own], x[row][own | stride]);
    });
  }
#pragma unroll
  for (int stride = 1; stride < kLanes; stride *= 2) {
    const float sign = (Lane() & stride) != 0 ? -1 : 1;  // The product is exact, fused or not.
    ForEachEntry([&](int row, int own) {
      x[row][own] = std::fma(sign, x[row][own], __shfl_xor_sync(kWholeWarp, x[row][own], stride));
    });
  }
#pragma unroll
  for (int stride = 1; stride < kRows; stride *= 2) {
    ForEachEntry([&](int row, int own) {
      if ((row & stride) == 0) Butterfly(x[row][own], x[row | stride][own]);
    });
  }
}

// Calls `use` with the width as a constant, which makes the places of the fields constants too.
template <typename Use>
__device__ __forceinline__ void WithBits(int bits, const Use& use) {
  if (bits == 4) return use(std::integral_constant<int, 4>());
  if (bits == 2) return use(std::integral_constant<int, 2>());
  if (bits == 3) return use(std::integral_constant<int, 3>());
  if (bits == 8) return use(std::integral_constant<int, 8>());
  use(std::integral_constant<int, 1>());
}

// Word i of a thread has byte i of each of its columns. At three bits, a field can span two bytes.
__device__ __forceinline__ void StoreFields(int bits, const BlockShare<uint32_t>& fields,
                                            uint8_t* body) {
  WithBits(bits, [&](auto constant) {
    constexpr int kBits = decltype(constant)::value;
    uint32_t words[kBits] = {};
    ForEachEntry([&](int row, int own) {
      const int byte = row * kBits / 8;
      const int shift = row * kBits % 8;
      const uint32_t field = fields[row][own];
      words[byte] |= (field << shift & 0xFF) << 8 * own;
      if (shift + kBits > 8) words[(byte + 1) % kBits] |= (field & 0xFF) >> (8 - shift) << 8 * own;
    });
    StoreWords(words, kColumns, body + EntryAt(0, 0));
  });
}

// Gives each entry twice its field, with other bits above and below.
__device__ __forceinline__ void LoadDoubledFields(int bits, const uint8_t* body,
                                                  BlockShare<uint32_t>& doubled) {
  WithBits(bits, [&](auto constant) {
    constexpr int kBits = decltype(constant)::value;
    uint32_t words[kBits];
    LoadWords(body + EntryAt(0, 0), kColumns, words);
    ForEachEntry([&](int row, int own) {
      const int byte = row * kBits / 8;
      const int shift = row * kBits % 8;
      if (shift + kBits > 8) {
        const uint32_t upper = words[(byte + 1) % kBits] >> 8 * own << 8;
        doubled[row][own] = ((words[byte] >> 8 * own & 0xFF) | upper) << 1 >> shift;
      } else {
        const int first = 8 * own + shift;
        doubled[row][own] = first == 0 ? words[byte] << 1 : words[byte] >> (first - 1);
      }
    });
  });
}

// Which of a thread's entries are flagged, with a bit for each.
struct Flagged {
  static __device__ uint32_t Bit(int row, int own) { return 1U << (row * kOwn + own); }

  uint32_t zeros = 0;
  uint32_t nans = 0;
};

// A float of this size has an integer in its lowest bits, which saves a slow conversion.
inline constexpr float kIntegerOrigin = 0x1p23F;

inline __device__ bool HasMark(float value, int32_t mark) {
  return device::BitCast<int32_t>(value) == mark;
}

inline __device__ bool IsNonzero(float value) { return value != 0 && !HasMark(value, kZeroMark); }

__device__ __forceinline__ BlockCounts CountMarks(const BlockShare<float>& x) {
  BlockCounts counts;
  ForEachEntry([&](int row, int own) {
    counts.nans += HasMark(x[row][own], kNanMark) ? 1 : 0;
    counts.nonzeros += IsNonzero(x[row][own]) ? 1 : 0;
    if (!HasMark(x[row][own], kZeroMark)) return;
    if (counts.zeros++ == 0) counts.first_zero = EntryAt(row, own);
    counts.last_zero = EntryAt(row, own);
  });
  const auto sum = [](int a, int b) { return a + b; };
  return {ReduceLanes(counts.zeros, sum), ReduceLanes(counts.nans, sum),
          ReduceLanes(counts.nonzeros, sum),
          ReduceLanes(counts.first_zero, [](int a, int b) { return a < b ? a : b; }),
          ReduceLanes(counts.last_zero, [](int a, int b) { return a > b ? a : b; })};
}

// Returns how many entries of a row's bitmap precede this thread's.
inline __device__ int CountBefore(uint32_t bitmap) {
  return __popc(bitmap & ((1U << Lane() * kOwn) - 1));
}

// Writes nothing if `body` is null.
__device__ __forceinline__ void StoreSparse(const BlockShare<float>& x, int bits, uint8_t* body) {
  const SparseFormat sparse(bits);
  int count = 0;
#pragma unroll
  for (int row = 0; row < kRows; ++row) {
    uint32_t bitmap = 0;
#pragma unroll
    for (int own = 0; own < kOwn; ++own) {
      bitmap |= IsNonzero(x[row][own]) ? 1U << EntryAt(0, own) : 0;
    }
    bitmap = ReduceLanes(bitmap, [](uint32_t a, uint32_t b) { return a | b; });
    if (body == nullptr) continue;
    if (Lane() == 0) StoreWord(bitmap, body + row * kWordBytes);
    int index = count + CountBefore(bitmap);
#pragma unroll
    for (int own = 0; own < kOwn; ++own) {
      if (IsNonzero(x[row][own])) sparse.Store(x[row][own], index++, body);
    }
    count += __popc(bitmap);
  }
  if (body == nullptr) return;
  const int used = kBitmapBytes + count * sparse.value_bytes();
  for (int byte = used + Lane(); byte < kColumns * bits; byte += kLanes) body[byte] = 0;
}

__device__ __forceinline__ void LoadSparse(const uint8_t* body, int bits, BlockShare<float>& x) {
  const SparseFormat sparse(bits);
  int count = 0;
#pragma unroll
  for (int row = 0; row < kRows; ++row) {
    const uint32_t bitmap = LoadWord(body + row * kWordBytes);
    int index = count + CountBefore(bitmap);
#pragma unroll
    for (int own = 0; own < kOwn; ++own) {
      x[row][own] = (bitmap >> EntryAt(0, own) & 1) != 0 ? sparse.Load(index++, body) : 0;
    }
    count += __popc(bitmap);
  }
}

// Replaces the marks by zeros and changes the signs. It finds the entries to flag, and gives a
// block without codes its scale. Returns the sum of the squares.
__device__ __forceinline__ float TakeFlags(int bits, const hadamard::SignBits& signs,
                                           BlockHeader* header, BlockShare<float>& x,
                                           Flagged* flagged) {
  ForEachEntry([&](int row, int own) {
    if (HasMark(x[row][own], kZeroMark)) flagged->zeros |= Flagged::Bit(row, own);
    if (HasMark(x[row][own], kNanMark)) flagged->nans |= Flagged::Bit(row, own);
    if (std::isnan(x[row][own])) x[row][own] = 0;
  });
  ChangeSigns(signs, x);
  const float squares = SumOfSquares(x);
  const float magnitudes =
      SumOverBlock([&](int row, int own, float* sum) { *sum += std::abs(x[row][own]); });
  const bool sends_signs = !header->is_sparse() && header->code_bits(bits) == 0 &&
                           header->zero_flag(bits) != 0 && squares >= kLeastSquares;
  if (!sends_signs) return squares;
  header->SetScale(ScaleOfSigns(squares, magnitudes));
  ForEachEntry([&](int row, int own) {
    if (!(x[row][own] > 0)) flagged->zeros |= Flagged::Bit(row, own);
  });
  return squares;
}

// `x` is divided by its scales, and may have marks. `message` is null for a thread without a block.
__device__ __forceinline__ void EncodeBlock(int bits, const hadamard::SignBits& signs,
                                            BlockShare<float>& x, uint8_t* message) {
  uint8_t* const body = message == nullptr ? nullptr : message + kWordBytes;
  BlockHeader header;
  Flagged flagged;
  float squares = SumOfSquares(x);
  if (__any_sync(kWholeWarp, std::isnan(squares))) {  // All marks are NaNs.
    header = BlockHeader::For(CountMarks(x), bits);
    if (__any_sync(kWholeWarp, header.is_sparse())) {
      StoreSparse(x, bits, header.is_sparse() ? body : nullptr);
    }
    squares = TakeFlags(bits, signs, &header, x, &flagged);
  } else {
    ChangeSigns(signs, x);
  }

  const bool has_codes =
      !header.is_sparse() && header.code_bits(bits) > 0 && squares >= kLeastSquares;
  const int code_bits = has_codes ? header.code_bits(bits) : 1;
  const float factor = has_codes ? hadamard::FactorToLevels(squares, code_bits) : 0;
  const float origin = kIntegerOrigin + (has_codes ? hadamard::CodeOffset(code_bits) : 0);
  const float first_entry = x[0][0];
  Rotate(x);
  BlockShare<uint32_t> fields;
  const float products = SumOverBlock([&](int row, int own, float* sum) {
    const float below = device_rules::RoundBelowLevel(x[row][own] * factor, code_bits, sum);
    fields[row][own] = device::BitCast<uint32_t>(below + origin);
  });
  if (message == nullptr) return;
  if (has_codes) header.SetScale(hadamard::ScaleOf(products, first_entry, factor, code_bits));
  if (Lane() == 0) StoreWord(header.word, message);
  if (header.is_sparse()) return;
  if (header.has_flags()) {
    ForEachEntry([&](int row, int own) {
      if ((flagged.nans & Flagged::Bit(row, own)) != 0) {
        fields[row][own] += header.nan_flag(bits);
      } else if ((flagged.zeros & Flagged::Bit(row, own)) != 0) {
        fields[row][own] += header.zero_flag(bits);
      }
    });
  }
  StoreFields(bits, fields, body);
}

// Sets `x` to the block's entries, in the units of the tile's scales.
__device__ __forceinline__ void DecodeBlock(int bits, const hadamard::SignBits& signs,
                                            const uint8_t* message, BlockShare<float>& x) {
  const BlockHeader header{LoadWord(message)};
  BlockShare<uint32_t> doubled;
  LoadDoubledFields(bits, message + kWordBytes, doubled);
  Flagged flagged;
  if (header.has_flags()) {
    ForEachEntry([&](int row, int own) {
      const uint32_t field = doubled[row][own] >> 1;
      if ((field & header.zero_flag(bits)) != 0) flagged.zeros |= Flagged::Bit(row, own);
      if ((field & header.nan_flag(bits)) != 0) flagged.nans |= Flagged::Bit(row, own);
    });
  }
  const int code_bits = header.code_bits(bits);
  const float scale = header.scale();
  const uint32_t code_mask = (1U << code_bits) - 1;
  const float middle = kIntegerOrigin / 2 + static_cast<float>(code_mask) / 2;
  ForEachEntry([&](int row, int own) {
    const uint32_t halves = doubled[row][own] & 2 * code_mask;
    const uint32_t shifted = device::BitCast<uint32_t>(kIntegerOrigin / 2) | halves;
    x[row][own] = (device::BitCast<float>(shifted) - middle) * scale;
  });
  Rotate(x);
  ChangeSigns(signs, x);
  if (header.word == header.word % BlockHeader::kListsZeros && scale != 0) return;

  if (header.is_sparse()) return LoadSparse(message + kWordBytes, bits, x);
  if (code_bits == 0) {
    ForEachEntry([&](int row, int own) { x[row][own] = scale; });
    ChangeSigns(signs, x);
  }
  ForEachEntry([&](int row, int own) {
    const uint32_t bit = Flagged::Bit(row, own);
    const int entry = EntryAt(row, own);
    if (scale == 0 || (flagged.zeros & bit) != 0) x[row][own] = 0;
    if ((flagged.nans & bit) != 0) x[row][own] = std::numeric_limits<float>::quiet_NaN();
    if (header.lists_zeros() && (entry == header.first_zero() || entry == header.last_zero())) {
      x[row][own] = 0;
    }
  });
}

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_GPU_BLOCKS_CUH_
