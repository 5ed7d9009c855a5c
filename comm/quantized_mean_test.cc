// The guarantees of tiled_hadamard hold for the mean that an all-reduce gives every worker.
#include <cmath>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <numeric>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "comm/quantized_all_reduce.h"
#include "comm/testing/awkward_gradients.h"
#include "core/create_from_text.h"
#include "core/registry.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

constexpr int kSeeds = 20;  // Each type meets each width.

// The squared error of a block whose zeros and NaNs have each taken a bit, over its squared norm.
const std::map<int, double> kWorstErrorOfWidth = {{8, 0.0011}, {4, 0.14}, {3, 0.6}, {2, 2.2}};

struct QuantizedMean {
  std::vector<double> found;  // by every worker
  std::vector<double> exact;
  std::vector<int64_t> bytes_sent;  // by worker
};

// The parameter is the node of each worker. Two nodes encode once, and more encode twice.
class QuantizedMeanTest : public testing::TestWithParam<std::vector<int>> {
 protected:
  static int Workers() { return static_cast<int>(GetParam().size()); }

  // Worker 1 alone may have entries that are not finite.
  static QuantizedMean Average(const AwkwardGradients& gradients, bool has_nans) {
    const auto compressor =
        CreateFromText<Compressor>("tiled_hadamard", absl::StrCat("bits: ", gradients.bits()))
            .value();
    QuantizedMean mean{{}, std::vector<double>(gradients.scales().size()), {}};
    mean.bytes_sent.resize(Workers());
    std::vector<Arena> by_worker;
    for (int worker = 0; worker < Workers(); ++worker) {
      const std::vector<double> values = gradients.OfWorker(worker, has_nans && worker == 1);
      for (size_t i = 0; i < values.size(); ++i) mean.exact[i] += values[i] / Workers();
      by_worker.push_back(ArenaOf(values, gradients.type()));
    }
    std::vector<int> ranks(Workers());
    std::iota(ranks.begin(), ranks.end(), 0);
    PluginRef threads;
    threads.set_name("threads");
    const auto backend =
        Registry<Backend>::Global().Create(threads, {Workers(), 1, Workers()}).value();
    CHECK_OK(backend->Run([&](Communicator* comm) -> absl::Status {
      QuantizedAllReduce all_reduce(comm, GroupByNode(ranks, GetParam()),
                                    {QuantizerOf(compressor.get(), 0)});
      RETURN_IF_ERROR(all_reduce.Begin({0, 0, 1.0 / Workers()}, 0, gradients.tensors(),
                                       by_worker[comm->rank()].buffer()));
      RETURN_IF_ERROR(all_reduce.Finish());
      mean.bytes_sent[comm->rank()] = comm->bytes_sent(Traffic::kTraining);
      return absl::OkStatus();
    }));
    const Buffer first = by_worker[0].buffer();
    for (const Arena& other : by_worker) {
      EXPECT_EQ(std::memcmp(other.buffer().data, first.data, first.bytes()), 0);
    }
    mean.found = DoublesOf(first);
    return mean;
  }

  // Compares the finite entries of each row and of each column with their own scales.
  static void ExpectErrorsFollowScales(const AwkwardGradients& gradients,
                                       const QuantizedMean& mean) {
    if (gradients.bits() == 1) return;  // It has no room for both flags and codes.
    constexpr int kLeastEntries = 30;
    constexpr double kWorstOfAllLines = 6;  // Their scales are estimates.
    // The second encoding also holds the error of the first.
    const double of_two_encodings = std::pow(1 + kWorstErrorOfWidth.at(gradients.bits()), 2) - 1;
    const double most = kWorstOfAllLines * of_two_encodings / Workers();
    for (const FlatMatrix& tensor : gradients.tensors()) {
      std::vector<double> squares(tensor.rows + tensor.columns);
      std::vector<int> entries(squares.size());
      for (int64_t i = 0; i < tensor.count(); ++i) {
        const int64_t at = tensor.offset + i;
        if (gradients.is_zero()[at] || !std::isfinite(mean.exact[at])) continue;
        const double error = (mean.found[at] - mean.exact[at]) / gradients.scales()[at];
        for (const int64_t line : {i / tensor.columns, tensor.rows + i % tensor.columns}) {
          squares[line] += error * error;
          ++entries[line];
        }
      }
      for (size_t line = 0; line < squares.size(); ++line) {
        if (entries[line] < kLeastEntries) continue;
        ASSERT_LT(squares[line] / entries[line], most)
            << "line " << line << " of " << tensor.rows << " x " << tensor.columns;
      }
    }
  }
};

INSTANTIATE_TEST_SUITE_P(Nodes, QuantizedMeanTest,
                         testing::Values(std::vector<int>{0, 1}, std::vector<int>{0, 1, 2},
                                         std::vector<int>{0, 0, 1, 2, 2, 2}));

TEST_P(QuantizedMeanTest, ZerosStayZeroAndErrorsFollowTheirRowAndColumn) {
  for (int seed = 0; seed < kSeeds; ++seed) {
    SCOPED_TRACE(seed);
    const AwkwardGradients gradients(seed);
    const QuantizedMean mean = Average(gradients, /*has_nans=*/false);
    for (size_t i = 0; i < mean.found.size(); ++i) {
      ASSERT_TRUE(gradients.is_zero()[i] ? mean.found[i] == 0 : std::isfinite(mean.found[i])) << i;
    }
    ExpectErrorsFollowScales(gradients, mean);
  }
}

TEST_P(QuantizedMeanTest, WhatIsNotFiniteArrivesAloneAndChangesNoSize) {
  for (int seed = kSeeds; seed < 2 * kSeeds; ++seed) {
    SCOPED_TRACE(seed);
    const AwkwardGradients gradients(seed);
    const QuantizedMean mean = Average(gradients, /*has_nans=*/true);
    for (size_t i = 0; i < mean.found.size(); ++i) {
      ASSERT_EQ(std::isfinite(mean.found[i]), std::isfinite(mean.exact[i])) << i;
      ASSERT_TRUE(mean.exact[i] != 0 || !gradients.is_zero()[i] || mean.found[i] == 0) << i;
    }
    ExpectErrorsFollowScales(gradients, mean);
    EXPECT_EQ(mean.bytes_sent, Average(gradients, /*has_nans=*/false).bytes_sent);
  }
}

}  // namespace
}  // namespace starling
