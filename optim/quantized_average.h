// The mean of all living workers' buckets, by comm/quantized_all_reduce.h with mixing.compressor.
#ifndef OPTIM_QUANTIZED_AVERAGE_H_
#define OPTIM_QUANTIZED_AVERAGE_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "comm/quantized_all_reduce.h"
#include "optim/algorithm.h"
#include "optim/worker.h"

namespace starling {

// Returns whether each member of a group gets every other one's message, so that its traffic grows
// with the group. `compressor` may be null.
bool AllGathersMessages(const AlgorithmFacts& facts, const Compressor* compressor, double memory);

class QuantizedAverage {
 public:
  // Returns null for other compressors, with error feedback, and where a message may not arrive.
  static std::unique_ptr<QuantizedAverage> CreateIfPossible(const Worker& worker);

  // No average may be under way.
  void SetMembers(absl::Span<const int> ranks);

  // Buckets begin in their order. Without mixing.overlap this also waits.
  absl::Status Begin(int64_t step, int bucket, Buffer values);

  // Waits for all buckets that have begun.
  absl::Status End() { return all_reduce_->Finish(); }

 private:
  QuantizedAverage(const Worker& worker, const BlockwiseCompressor* compressor);

  Communicator* const comm_;
  const bool overlaps_;
  std::unique_ptr<CompressorKernels> own_kernels_;
  QuantizedAllReduce::Options options_;
  std::vector<std::vector<FlatMatrix>> tensors_;  // by bucket
  double weight_ = 1;
  std::unique_ptr<QuantizedAllReduce> all_reduce_;
};

}  // namespace starling

#endif  // OPTIM_QUANTIZED_AVERAGE_H_
