#include "optim/quantized_average.h"

#include <numeric>

#include "absl/memory/memory.h"
#include "comm/block_layout.h"
#include "core/status.h"

namespace starling {

bool AllGathersMessages(const AlgorithmFacts& facts, const Compressor* compressor, double memory) {
  if (compressor == nullptr || compressor->summable()) return false;
  return !facts.equals_mean_gradient || QuantizerOf(compressor, memory) == nullptr;
}

std::unique_ptr<QuantizedAverage> QuantizedAverage::CreateIfPossible(const Worker& worker) {
  const auto* const compressor = QuantizerOf(worker.mixing.compressor, worker.mixing.memory);
  if (compressor == nullptr || worker.is_live || worker.conditions != nullptr) return nullptr;
  return absl::WrapUnique(new QuantizedAverage(worker, compressor));
}

QuantizedAverage::QuantizedAverage(const Worker& worker, const BlockwiseCompressor* compressor)
    : comm_(worker.comm), overlaps_(worker.mixing.overlap) {
  const CompressorKernels* kernels = worker.mixing.kernels;
  if (kernels == nullptr && worker.place.value_or(comm_->place()) == Place::kDevice) {
    own_kernels_ = KernelsOf(*worker.mixing.compressor);
    kernels = own_kernels_.get();
  }
  options_.compressor = compressor;
  options_.kernels = dynamic_cast<const BlockCodec*>(kernels);
  options_.seed = worker.seed;
  options_.deadline = worker.mixing.deadline;

  auto tensor = worker.layout->tensors.begin();
  for (const Range& bucket : worker.layout->buckets) {
    std::vector<FlatMatrix>& of_bucket = tensors_.emplace_back();
    const int64_t end = bucket.offset + bucket.count;
    for (; tensor != worker.layout->tensors.end() && tensor->offset < end; ++tensor) {
      of_bucket.push_back(AsMatrix(tensor->offset - bucket.offset, *tensor));
    }
  }
  std::vector<int> everyone(worker.count);
  std::iota(everyone.begin(), everyone.end(), 0);
  SetMembers(everyone);
}

void QuantizedAverage::SetMembers(absl::Span<const int> ranks) {
  std::vector<int> node_of_rank(comm_->size());
  for (const int rank : ranks) node_of_rank[rank] = rank / comm_->workers_per_node();
  weight_ = 1.0 / static_cast<double>(ranks.size());
  all_reduce_ =
      std::make_unique<QuantizedAllReduce>(comm_, GroupByNode(ranks, node_of_rank), options_);
}

absl::Status QuantizedAverage::Begin(int64_t step, int bucket, Buffer values) {
  RETURN_IF_ERROR(all_reduce_->Begin({step, 0, weight_}, bucket, tensors_[bucket], values));
  return overlaps_ ? absl::OkStatus() : End();
}

}  // namespace starling
