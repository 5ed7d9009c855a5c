#include "comm/quantized_all_reduce.h"

#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <utility>
#include <vector>

#include "comm/backend.h"
#include "comm/block_layout.h"
#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using Values = std::vector<float>;

const std::vector<std::pair<int64_t, int64_t>> kTensorSides = {
    {1, 1}, {16, 16}, {130, 300}, {0, 5}, {1, 300}, {600, 8}, {77, 101}, {1, 40}};
constexpr uint64_t kSeed = 5;
constexpr int64_t kLastStep = 2;

const Compressor& FourBits() {
  static const Compressor* const compressor =
      CreateFromText<Compressor>("tiled_hadamard", "bits: 4").value().release();
  return *compressor;
}

const BlockwiseCompressor& Codec() { return *QuantizerOf(&FourBits(), 0); }

std::vector<FlatMatrix> TensorsFrom(size_t first, size_t end) {
  std::vector<FlatMatrix> tensors;
  int64_t offset = 0;
  for (size_t i = first; i < std::min(end, kTensorSides.size()); ++i) {
    tensors.push_back({offset, kTensorSides[i].first, kTensorSides[i].second});
    offset += tensors.back().count();
  }
  return tensors;
}

Values ValuesOfWorker(int rank) {
  Random random(StreamKey(1, Purpose::kTest, rank, 0));
  const FlatMatrix last = TensorsFrom(0, kTensorSides.size()).back();
  Values values(last.offset + last.count());
  for (float& value : values) value = static_cast<float>(random.Normal());
  return values;
}

Buffer BufferOf(Values& values) { return AsBuffer(absl::MakeSpan(values)); }

NodeRanks NodesOf(const std::vector<int>& node_of_rank) {
  std::vector<int> ranks(node_of_rank.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  return GroupByNode(ranks, node_of_rank);
}

absl::Status AverageInBuckets(QuantizedAllReduce* all_reduce,
                              const QuantizedAllReduce::Round& round, size_t tensors_per_bucket,
                              Buffer values) {
  int bucket = 0;
  int64_t offset = 0;
  for (size_t first = 0; first < kTensorSides.size(); first += tensors_per_bucket) {
    const std::vector<FlatMatrix> tensors = TensorsFrom(first, first + tensors_per_bucket);
    const int64_t count = tensors.back().offset + tensors.back().count();
    RETURN_IF_ERROR(all_reduce->Begin(round, bucket++, tensors, values.Slice(offset, count)));
    offset += count;
  }
  return all_reduce->Finish();
}

// Returns each worker's mean. Its first step has other buckets than the later ones, as under DDP.
std::vector<Values> Means(const std::vector<int>& node_of_rank, size_t tensors_per_bucket,
                          bool waits_beside = false) {
  const auto workers = static_cast<int>(node_of_rank.size());
  std::vector<Values> means(workers);
  PluginRef threads;
  threads.set_name("threads");
  const auto backend = Registry<Backend>::Global().Create(threads, {workers, 1, workers}).value();
  const absl::Status status = backend->Run([&](Communicator* comm) -> absl::Status {
    QuantizedAllReduce::Options options{&Codec(), nullptr, kSeed};
    options.waits_beside = waits_beside;
    QuantizedAllReduce all_reduce(comm, NodesOf(node_of_rank), options);
    Values& values = means[comm->rank()];
    for (int64_t step = 0; step <= kLastStep; ++step) {
      values = ValuesOfWorker(comm->rank());
      const size_t tensors = step == 0 ? kTensorSides.size() : tensors_per_bucket;
      RETURN_IF_ERROR(
          AverageInBuckets(&all_reduce, {step, 0, 1.0 / workers}, tensors, BufferOf(values)));
    }
    return absl::OkStatus();
  });
  EXPECT_EQ(status, absl::OkStatus());
  return means;
}

// The same on whole vectors, without any message.
Values SerialMean(const std::vector<int>& node_of_rank) {
  const std::vector<FlatMatrix> tensors = TensorsFrom(0, kTensorSides.size());
  const auto signs = [](int encoding) {
    return StreamKey(kSeed, Purpose::kCompression, encoding, kLastStep);
  };
  const BlockLayout layout(&Codec(), tensors, DType::kF32);
  const std::vector<BlockRun> runs = layout.RunsIn({0, layout.bytes()});
  Values mean = ValuesOfWorker(0);
  std::vector<Arena> messages;
  const auto encoded_mean = [&](int encoding) {
    const Buffer message = messages.emplace_back(BufferOf(mean).count, DType::kByte).buffer();
    Codec().EncodeBlocks(runs, BufferOf(mean), signs(encoding), message);
    return message;
  };
  std::vector<Source> of_nodes;
  for (const std::vector<int>& node : NodesOf(node_of_rank)) {
    const auto size = static_cast<double>(node.size());
    ops::Zero(BufferOf(mean));
    for (const int rank : node) {
      Values values = ValuesOfWorker(rank);
      ops::Axpy(1 / size, BufferOf(values), BufferOf(mean));
    }
    of_nodes.push_back({1.0 / static_cast<double>(node_of_rank.size()) * size, encoded_mean(0)});
  }
  EXPECT_TRUE(Codec().DecodeBlocks(runs, of_nodes, signs(0), /*adds=*/false, BufferOf(mean)));
  if (of_nodes.size() == 2) return mean;
  EXPECT_TRUE(
      Codec().DecodeBlocks(runs, {{1, encoded_mean(1)}}, signs(1), /*adds=*/false, BufferOf(mean)));
  return mean;
}

const std::vector<std::vector<int>> kClusters = {
    {0, 1},       {0, 0, 0},          {0, 0, 1, 1},          {0, 1, 1, 1},
    {0, 1, 2, 3}, {0, 1, 2, 0, 1, 2}, {0, 0, 1, 2, 2, 2, 1}, {0, 1, 1, 1, 1, 1, 2, 2, 3},
};

TEST(QuantizedAllReduce, AllWorkersGetTheBitsOfTheSerialRuleWithAnyBuckets) {
  for (const std::vector<int>& cluster : kClusters) {
    const Values expected = SerialMean(cluster);
    for (const size_t tensors_per_bucket : {1, 3, 8}) {
      for (const bool waits_beside : {false, true}) {
        for (const Values& mean : Means(cluster, tensors_per_bucket, waits_beside)) {
          ASSERT_TRUE(mean == expected)
              << testing::PrintToString(cluster) << tensors_per_bucket << waits_beside;
        }
      }
    }
  }
}

TEST(QuantizedAllReduce, EachEncodingAddsTheErrorOfOneMessage) {
  for (const std::vector<int>& cluster : kClusters) {
    Values exact(ValuesOfWorker(0).size());
    for (int rank = 0; rank < static_cast<int>(cluster.size()); ++rank) {
      Values values = ValuesOfWorker(rank);
      ops::Axpy(1.0 / static_cast<double>(cluster.size()), BufferOf(values), BufferOf(exact));
    }
    Values mean = Means(cluster, 3)[0];
    const double error = ops::SquaredDistance(BufferOf(mean), BufferOf(exact));
    const int encodings = NodesOf(cluster).size() == 2 ? 1 : 2;
    EXPECT_NEAR(error / ops::Dot(BufferOf(exact), BufferOf(exact)), 0.012 * encodings, 0.002);
  }
}

TEST(QuantizedAllReduce, WhatANodeSendsDoesNotGrowWithTheNodes) {
  const BlockLayout layout(&Codec(), {{0, int64_t{128} * 60, int64_t{128} * 128}}, DType::kF32);
  for (const int count : {2, 3, 16, 64}) {
    std::vector<int> node_of_rank;
    for (int node = 0; node < count; ++node) {
      node_of_rank.insert(node_of_rank.end(), 1 << node % 3, node);
    }
    const NodeRanks nodes = NodesOf(node_of_rank);
    for (const std::vector<int>& node : nodes) {
      for (const int rank : node) {
        const QuantizedPlan plan = PlanQuantized(nodes, rank, layout);
        int64_t sent = 0;
        for (const auto& send : plan.reduce_scatter.sends) sent += send.bytes.count;
        for (const auto& send : plan.all_gather.sends) sent += send.bytes.count;
        EXPECT_EQ(sent * static_cast<int64_t>(node.size()),
                  2 * layout.bytes() * (count - 1) / count);
      }
    }
  }
}

}  // namespace
}  // namespace starling
