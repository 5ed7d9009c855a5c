// Finds the scales of a tile (scales.h) on a GPU. A thread takes a row or a column at a time, so
// that the sums have the host's order.
#ifndef COMM_COMPRESSORS_TILED_HADAMARD_GPU_SCALES_CUH_
#define COMM_COMPRESSORS_TILED_HADAMARD_GPU_SCALES_CUH_

#include <cuda_runtime.h>

#include <algorithm>
#include <cmath>
#include <cstdint>

#include "comm/compressors/tiled_hadamard/block_header.h"
#include "comm/compressors/tiled_hadamard/gpu_tile.cuh"
#include "comm/compressors/tiled_hadamard/scales.h"
#include "core/device/cuda/launch.cuh"

namespace starling::tiles {

// It lies in shared memory, and all threads of a block call Find together.
class SharedScales {
 public:
  // Writes the exponent and the scales of the tile's message.
  template <typename Entries>
  __device__ void Find(const Tile& tile, const Entries& entries, uint8_t* message) {
    StageMagnitudes(tile, entries);
    __syncthreads();
    FindWithin(kWideReach, tile, message);
    if (Thread() < tile.width && ColumnOvershoots(tile, Thread())) atomicMax(&overshoots_, 1);
    __syncthreads();
    const bool overshoots = overshoots_ != 0;
    __syncthreads();
    if (overshoots) FindWithin(kNarrowReach, tile, message);
  }

  // Whether an entry of the tile is zero or not finite.
  __device__ bool needs_marks() const { return needs_marks_ != 0; }

  __device__ float OverScales(float value, Position position) const {
    return value * row_factors_[position.row] * column_factors_[position.column];
  }

  __device__ float OverScalesOrMark(float value, Position position) const {
    const float of_row = row_factors_[position.row];
    const float of_column = column_factors_[position.column];
    const int32_t magnitude = device::BitCast<int32_t>(value) & kMagnitudeBits;
    if (magnitude >= kInfiniteMagnitude) return device::BitCast<float>(kNanMark);
    if (magnitude != 0) return OverScales(value, position);
    return device::BitCast<float>(of_row > 0 && of_column > 0 ? kZeroMark : 0);
  }

 private:
  static __device__ int Thread() { return static_cast<int>(threadIdx.x); }

  // A narrower reach only raises the rows' exponents, so the tile's needs no reset.
  __device__ void FindWithin(int reach, const Tile& tile, uint8_t* message) {
    for (int row = Thread(); row < tile.height; row += cuda::kThreads) {
      FindRowUnit(tile, row, reach);
    }
    __syncthreads();
    const int column = Thread();
    const float unit = column < tile.width ? ColumnUnit(SumOfColumn(tile, column)) : 0;
    if (column < kMostColumns) column_factors_[column] = InverseOrZero(unit);
    __syncthreads();
    for (int row = Thread(); row < tile.height; row += cuda::kThreads) AddRowSquares(tile, row);
    __syncthreads();
    const float squares = column < tile.width ? SquaresOfColumn(tile, column) : 0;
    __syncthreads();
    if (column < RoundUp(tile.width, kWordBytes)) {
      const int code = ColumnScaleCode(std::sqrt(squares), unit);
      message[tile.column_scales() + column] = static_cast<uint8_t>(code);
      column_factors_[column] = InverseOrZero(ColumnScale(code));
    }
    WriteRowScales(tile, message);
    __syncthreads();
  }

  __device__ bool ColumnOvershoots(const Tile& tile, int column) const {
    const OvershootTest overshoots(device::BitCast<float>(largest_), tile.height);
    const float factor = column_factors_[column];
    // The row with the largest scale settles most columns.
    const float least_of_rows = InverseOrZero(RowScale(largest_row_code_, tile_exponent_));
    if (!overshoots(least_of_rows, factor)) return false;
    bool found = false;
#pragma unroll 8
    for (int row = 0; row < tile.height; ++row) {
      found |= Magnitude(tile, row, column) != 0 && overshoots(row_factors_[row], factor);
    }
    return found;
  }

  // Rows lie an odd number of words apart, so that the threads of a warp read different banks.
  static __device__ int Pitch(const Tile& tile) { return RoundUp(tile.width, kRowSums) + 2; }

  __device__ float Magnitude(const Tile& tile, int row, int column) const {
    return FromRaw<DType::kBF16, float>(magnitudes_[row * Pitch(tile) + column]);
  }

  // Calls use(i, word) for each pair of the kRowSums columns from `first` on. The word's lower half
  // has the magnitude of column `first` + i, and its upper half that of the next.
  template <typename Use>
  __device__ void ForEachPair(const Tile& tile, int row, int first, const Use& use) const {
#pragma unroll
    for (int i = 0; i < kRowSums; i += 2) {
      use(i,
          device::BitCast<uint32_t>(device::Load<2>(magnitudes_ + row * Pitch(tile) + first + i)));
    }
  }

  template <typename Entries>
  __device__ void StageMagnitudes(const Tile& tile, const Entries& entries) {
    constexpr int kLoads = 8;  // that a thread has under way
    constexpr int kStep = kOwn * cuda::kThreads;
    if (Thread() == 0) {
      tile_exponent_ = kLeastTileExponent;
      largest_ = 0;
      largest_row_code_ = 0;
      needs_marks_ = 0;
      overshoots_ = 0;
    }
    for (int first = kOwn * Thread(); first < tile.entries(); first += kLoads * kStep) {
      float values[kLoads][kOwn];
#pragma unroll
      for (int i = 0; i < kLoads; ++i) entries.Load({first, i * kStep}, values[i]);
#pragma unroll
      for (int i = 0; i < kLoads; ++i) {
        entries.ForEach({first, i * kStep}, [&](int own, Position position) {
          const int32_t magnitude = device::BitCast<int32_t>(values[i][own]) & kMagnitudeBits;
          magnitudes_[position.row * Pitch(tile) + position.column] =
              static_cast<uint16_t>(magnitude < kInfiniteMagnitude ? magnitude >> 16 : 0);
        });
      }
    }
    for (int row = Thread(); row < tile.height; row += cuda::kThreads) {
      for (int column = tile.width; column % kRowSums != 0; ++column) {
        magnitudes_[row * Pitch(tile) + column] = 0;
      }
    }
  }

  __device__ void FindRowUnit(const Tile& tile, int row, int reach) {
    uint32_t largest_word = 0;
    uint32_t sum_of_words = 0;  // It wraps around.
    uint32_t sum_of_upper = 0;
    uint32_t counts = 0;  // in each half
    for (int first = 0; first < tile.width; first += kRowSums) {
      ForEachPair(tile, row, first, [&](int, uint32_t word) {
        largest_word = std::max(largest_word, std::max(word, word << 16));
        sum_of_words += word;
        sum_of_upper += word >> 16;
        counts += ((word + 0x7FFF7FFF) & 0x80008000) >> 15;  // A half carries unless it is 0.
      });
    }
    const auto largest = static_cast<int32_t>(largest_word >> 16);
    const auto sum = static_cast<int32_t>(sum_of_words - (sum_of_upper << 16) + sum_of_upper);
    const auto count = static_cast<int32_t>((counts >> 16) + (counts & 0xFFFF));
    const int exponent = RowExponent(largest, sum, count, reach);
    row_exponents_[row] = exponent;
    row_factors_[row] = PowerOfTwo(-exponent);
    atomicMax(&tile_exponent_, exponent);
    atomicMax(&largest_, largest << 16);
    if (count < tile.width) atomicMax(&needs_marks_, 1);
  }

  __device__ float SumOfColumn(const Tile& tile, int column) const {
    float sum = 0;
#pragma unroll 8
    for (int row = 0; row < tile.height; ++row) {
      sum = sum + Magnitude(tile, row, column) * row_factors_[row];
    }
    return sum;
  }

  __device__ void AddRowSquares(const Tile& tile, int row) {
    const float factor = row_factors_[row];
    float sums[kRowSums] = {};
    for (int first = 0; first < tile.width; first += kRowSums) {
      const auto add = [&](int i, uint32_t bits) {
        const float v = device::BitCast<float>(bits) * factor * column_factors_[first + i];
        sums[i] = sums[i] + v * v;
      };
      ForEachPair(tile, row, first, [&](int i, uint32_t word) {
        add(i, word << 16);
        add(i + 1, word & 0xFFFF0000);
      });
    }
#pragma unroll
    for (int half = kRowSums / 2; half > 0; half /= 2) {
#pragma unroll
      for (int i = 0; i < half; ++i) sums[i] = sums[i] + sums[i + half];
    }
    row_squares_[row] = sums[0];
    row_weights_[row] = InverseOrZero(sums[0]);
  }

  __device__ float SquaresOfColumn(const Tile& tile, int column) const {
    const float factor = column_factors_[column];
    float sum = 0;
#pragma unroll 8
    for (int row = 0; row < tile.height; ++row) {
      const float v = Magnitude(tile, row, column) * row_factors_[row] * factor;
      sum = sum + v * v * row_weights_[row];
    }
    return sum;
  }

  __device__ void WriteRowScales(const Tile& tile, uint8_t* message) {
    const int exponent = tile_exponent_;
    if (Thread() == 0) StoreWord(static_cast<uint32_t>(exponent), message);
    for (int row = Thread(); row < RoundUp(tile.height, kWordBytes); row += cuda::kThreads) {
      int code = 0;
      if (row < tile.height) {
        code = RowScaleCode(std::sqrt(row_squares_[row]), row_exponents_[row], exponent);
      }
      message[Tile::row_scales() + row] = static_cast<uint8_t>(code);
      row_factors_[row] = InverseOrZero(RowScale(code, exponent));
      atomicMax(&largest_row_code_, code);
    }
  }

  // The factors are the inverses of the first round's units, and then those of the scales.
  alignas(16) float row_factors_[kMostRows];
  alignas(16) float column_factors_[kMostColumns];
  alignas(16) float row_weights_[kMostRows];
  float row_squares_[kMostRows];
  int row_exponents_[kMostRows];
  int tile_exponent_;
  int largest_;  // the bits of the tile's largest magnitude
  int largest_row_code_;
  int needs_marks_;
  int overshoots_;
  alignas(4) uint16_t magnitudes_[kMostEntries + 2 * kMostRows];
};

}  // namespace starling::tiles

#endif  // COMM_COMPRESSORS_TILED_HADAMARD_GPU_SCALES_CUH_
