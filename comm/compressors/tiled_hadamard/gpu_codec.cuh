// tiled_hadamard.cc on a GPU, with the host's bits. A block of threads takes a tile, and one launch
// takes many tensors. It needs nothing at run time but the CUDA runtime.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_GPU_CODEC_CUH_
#define COMM_COMPRESSORS_TILED_HADAMARD_GPU_CODEC_CUH_

#include <cuda_runtime.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <type_traits>

#include "absl/types/span.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressors/tiled_hadamard/gpu_blocks.cuh"
#include "comm/compressors/tiled_hadamard/gpu_scales.cuh"
#include "comm/compressors/tiled_hadamard/gpu_tile.cuh"
#include "core/device/cuda/launch.cuh"

namespace starling::tiles {

inline constexpr int kBlocksAtOnce = cuda::kThreads / kLanes;

// These limit the registers, so that one tile computes while others wait for memory.
inline constexpr int kEncodedTilesPerProcessor = 3;
inline constexpr int kDecodedTilesPerProcessor = 2;

// The tiles of one launch. Together with Messages it fits the 4 KB of a kernel's arguments.
struct LaunchedTiles {
  static constexpr int kMostRuns = 48;

  struct Run {
    TileGrid grid;
    int64_t offset;        // of the tensor, in elements
    int64_t tensor_byte;   // at which the tensor's first tile would lie in the message
    int tile_minus_block;  // its tiles' numbers minus those of their blocks of threads
    int end_block;
  };

  int bits;
  hadamard::SignBits signs;
  Run runs[kMostRuns];
};

struct Messages {
  int count;
  const uint8_t* bytes[kMostMessages];
  double weights[kMostMessages];
};

// The tile of this block of threads.
struct OwnTile {
  __device__ explicit OwnTile(const LaunchedTiles& launched) {
    const auto block = static_cast<int>(blockIdx.x);
    const LaunchedTiles::Run* run = launched.runs;
    while (run->end_block <= block) ++run;
    const int number = block + run->tile_minus_block;
    tile = run->grid.At(number);
    is_vector = run->grid.is_vector();
    offset = run->offset;
    byte = run->tensor_byte + run->grid.BytesBefore(number, launched.bits);
  }

  Tile tile;
  bool is_vector;
  int64_t offset;
  int64_t byte;
};

inline __device__ int BlockOfThread(int first_block) {
  return first_block + static_cast<int>(threadIdx.x) / kLanes;
}

template <DType kType>
__device__ void EncodeVector(const RawOf<kType>* values, int count, uint8_t* message) {
  for (int i = 2 * static_cast<int>(threadIdx.x); i < count; i += 2 * cuda::kThreads) {
    const auto narrowed = [&](int at) -> uint32_t {
      return at < count ? ToRaw<DType::kBF16>(FromRaw<kType, float>(values[at])) : 0;
    };
    StoreWord(narrowed(i) | narrowed(i + 1) << 16, message + 2 * i);
  }
}

template <DType kType>
__global__ void __launch_bounds__(cuda::kThreads, kEncodedTilesPerProcessor)
    EncodeTiles(const __grid_constant__ LaunchedTiles launched, RawOf<kType>* values,
                uint8_t* all_bytes) {
  __shared__ SharedScales scales;
  const OwnTile own(launched);
  uint8_t* const message = all_bytes + own.byte;
  if (own.is_vector) {
    return EncodeVector<kType>(values + own.offset + own.tile.corner, own.tile.width, message);
  }
  WithEntries<kType>(own.tile, values + own.offset, [&](const Tile& tile, const auto& entries) {
    scales.Find(tile, entries, message);
    for (int first = 0; first < tile.blocks(); first += kBlocksAtOnce) {
      const int block = BlockOfThread(first);
      BlockShare<float> x;
#pragma unroll
      for (int row = 0; row < kRows; ++row) entries.Load(FirstInRow(block, row), x[row]);
      const auto divide = [&](const auto& over_scales) {
#pragma unroll
        for (int row = 0; row < kRows; ++row) {
          entries.ForEach(FirstInRow(block, row), [&](int i, Position position) {
            x[row][i] = over_scales(x[row][i], position);
          });
        }
      };
      if (scales.needs_marks()) {
        divide([&](float value, Position at) { return scales.OverScalesOrMark(value, at); });
      } else {
        divide([&](float value, Position at) { return scales.OverScales(value, at); });
      }
      const int byte = tile.first_block() + block * BlockBytes(launched.bits);
      EncodeBlock(launched.bits, launched.signs, x,
                  block < tile.blocks() ? message + byte : nullptr);
    }
  });
}

template <DType kType>
using SumOf = std::conditional_t<kType == DType::kF64, double, float>;

template <DType kType>
__device__ void DecodeVector(const Messages& messages, int64_t at, bool adds, int count,
                             RawOf<kType>* out) {
  using T = SumOf<kType>;
  for (int i = static_cast<int>(threadIdx.x); i < count; i += cuda::kThreads) {
    T sum = adds ? FromRaw<kType, T>(out[i]) : 0;
    for (int j = 0; j < messages.count; ++j) {
      const auto raw = device::LoadUnaligned<uint16_t>(messages.bytes[j] + at + 2 * i);
      sum = sum + static_cast<T>(messages.weights[j]) * FromRaw<DType::kBF16, T>(raw);
    }
    out[i] = ToRaw<kType>(sum);
  }
}

// Adds a block of one message to `sum`. A damaged exponent gives NaNs.
template <typename T, typename Entries>
__device__ __forceinline__ void AddBlock(const LaunchedTiles& launched, const Tile& tile,
                                         const Entries& entries, int block, const uint8_t* message,
                                         T weight, BlockShare<T>& sum) {
  const int read_block = block < tile.blocks() ? block : 0;
  BlockShare<float> x;
  DecodeBlock(launched.bits, launched.signs,
              message + tile.first_block() + read_block * BlockBytes(launched.bits), x);
  const auto exponent = static_cast<int32_t>(LoadWord(message));
  if (!IsTileExponent(exponent)) weight = std::numeric_limits<T>::quiet_NaN();
  const int safe_exponent = IsTileExponent(exponent) ? exponent : 0;
#pragma unroll
  for (int row = 0; row < kRows; ++row) {
    entries.ForEach(FirstInRow(block, row), [&](int own, Position position) {
      const T of_row = RowScale(message[Tile::row_scales() + position.row], safe_exponent) * weight;
      const float of_column = ColumnScale(message[tile.column_scales() + position.column]);
      sum[row][own] = sum[row][own] + static_cast<T>(x[row][own] * of_column) * of_row;
    });
  }
}

template <DType kType>
__global__ void __launch_bounds__(cuda::kThreads, kDecodedTilesPerProcessor)
    DecodeTiles(const __grid_constant__ LaunchedTiles launched,
                const __grid_constant__ Messages messages, bool adds, RawOf<kType>* out) {
  using T = SumOf<kType>;
  const OwnTile own(launched);
  if (own.is_vector) {
    return DecodeVector<kType>(messages, own.byte, adds, own.tile.width,
                               out + own.offset + own.tile.corner);
  }
  WithEntries<kType>(own.tile, out + own.offset, [&](const Tile& tile, const auto& entries) {
    for (int first = 0; first < tile.blocks(); first += kBlocksAtOnce) {
      const int block = BlockOfThread(first);
      BlockShare<T> sum = {};
#pragma unroll
      for (int row = 0; row < kRows; ++row) {
        if (adds) entries.Load(FirstInRow(block, row), sum[row]);
      }
      for (int j = 0; j < messages.count; ++j) {
        AddBlock(launched, tile, entries, block, messages.bytes[j] + own.byte,
                 static_cast<T>(messages.weights[j]), sum);
      }
#pragma unroll
      for (int row = 0; row < kRows; ++row) entries.Store(FirstInRow(block, row), sum[row]);
    }
  });
}

// Calls use(type), where type.value is that of `buffer` as a constant.
template <typename Use>
void WithFloatType(const Buffer& buffer, const Use& use) {
  if (buffer.type == DType::kF64) return use(std::integral_constant<DType, DType::kF64>());
  if (buffer.type == DType::kF16) return use(std::integral_constant<DType, DType::kF16>());
  if (buffer.type == DType::kBF16) return use(std::integral_constant<DType, DType::kBF16>());
  use(std::integral_constant<DType, DType::kF32>());
}

// Calls launch(tiles, blocks of threads) for portions of `runs`, of which it reads the tensors and
// the blocks.
template <typename Launch>
void ForEachLaunch(absl::Span<const BlockRun> runs, int bits, uint64_t shared,
                   const Launch& launch) {
  LaunchedTiles launched{bits, hadamard::SignBits(shared), {}};
  int64_t byte = 0;
  for (size_t first = 0; first < runs.size(); first += LaunchedTiles::kMostRuns) {
    LaunchedTiles::Run* next = launched.runs;
    int blocks = 0;
    for (const BlockRun& run : runs.subspan(first, LaunchedTiles::kMostRuns)) {
      const TileGrid grid(run.tensor.rows, run.tensor.columns);
      const auto begin = static_cast<int>(run.blocks.offset);
      const auto count = static_cast<int>(run.blocks.count);
      const int64_t tensor_byte = byte - grid.BytesBefore(begin, bits);
      *next++ = {grid, run.tensor.offset, tensor_byte, begin - blocks, blocks + count};
      byte = tensor_byte + grid.BytesBefore(begin + count, bits);
      blocks += count;
    }
    if (blocks > 0) launch(launched, blocks);
  }
}

// These two are those of a BlockCodec.
inline void EncodeOnGpu(int bits, absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                        Buffer message, Queue* queue) {
  ForEachLaunch(runs, bits, shared, [&](const LaunchedTiles& launched, int blocks) {
    WithFloatType(values, [&](auto type) {
      constexpr DType kType = decltype(type)::value;
      cuda::Start(EncodeTiles<kType>, blocks, queue, launched, cuda::Data<RawOf<kType>>(values),
                  cuda::Data<uint8_t>(message));
    });
  });
}

inline void DecodeOnGpu(int bits, absl::Span<const BlockRun> runs, absl::Span<const Source> sources,
                        uint64_t shared, bool adds, Buffer out, Queue* queue) {
  for (size_t first = 0; first < sources.size(); first += kMostMessages) {
    Messages messages = {};
    for (const Source& source : sources.subspan(first, kMostMessages)) {
      messages.bytes[messages.count] = cuda::Data<uint8_t>(source.values);
      messages.weights[messages.count++] = source.weight;
    }
    ForEachLaunch(runs, bits, shared, [&](const LaunchedTiles& launched, int blocks) {
      WithFloatType(out, [&](auto type) {
        constexpr DType kType = decltype(type)::value;
        cuda::Start(DecodeTiles<kType>, blocks, queue, launched, messages, adds || first > 0,
                    cuda::Data<RawOf<kType>>(out));
      });
    });
  }
}

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_GPU_CODEC_CUH_
