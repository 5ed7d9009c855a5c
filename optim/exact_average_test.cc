#include "optim/exact_average.h"

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/mixer_testing.h"
#include "optim/worker.h"

namespace starling {
namespace {

// Worker r starts from r + k in element k, so the mean is exact.
TEST(ExactAverage, IsTheMeanOfAllWorkersInEveryBucket) {
  for (int n : {1, 3, 4}) {
    for (bool overlap : {true, false}) {
      const auto body = [&](Communicator* comm) -> absl::Status {
        const Layout layout = TestLayout(1, DType::kF64);
        Worker worker;
        worker.id = comm->rank();
        worker.count = comm->size();
        worker.comm = comm;
        worker.layout = &layout;
        worker.mixing.overlap = overlap;
        std::vector<double> values(layout.size);
        for (size_t k = 0; k < values.size(); ++k) values[k] = comm->rank() + 4.0 * k;
        const Buffer whole = AsBuffer(absl::MakeSpan(values));
        ASSIGN_OR_RETURN(const auto average,
                         ExactAverage::Create(worker, DType::kF64, /*stream=*/5));
        const int buckets = static_cast<int>(layout.buckets.size());
        for (int64_t round : {7, 8}) {  // the second average changes nothing
          for (int b = 0; b < buckets; ++b) {
            const Range& range = layout.buckets[b];
            RETURN_IF_ERROR(average->Begin(round, b, whole.Slice(range.offset, range.count)));
          }
          for (int b = 0; b < buckets; ++b) RETURN_IF_ERROR(average->End(b));
          for (size_t k = 0; k < values.size(); ++k) {
            EXPECT_NEAR(values[k], (n - 1) / 2.0 + 4.0 * k, 1e-12) << n << " workers";
          }
        }
        return absl::OkStatus();
      };
      EXPECT_EQ(RunWorkers(n, 2, body), absl::OkStatus());
    }
  }
}

// Averages vectors that stay as they are, again and again, and returns element 0 of each average.
// The element is the worker's rank.
absl::StatusOr<std::vector<double>> Averages(Communicator* comm, const Compressor* compressor,
                                             double memory, const Membership& later,
                                             bool resets = false) {
  const Layout layout = TestLayout(1 << 20, DType::kF64);
  Worker worker;
  worker.id = comm->rank();
  worker.count = comm->size();
  worker.comm = comm;
  worker.layout = &layout;
  worker.mixing.compressor = compressor;
  worker.mixing.memory = memory;
  worker.mixing.reset_error_feedback = resets;
  ASSIGN_OR_RETURN(const auto average, ExactAverage::Create(worker, DType::kF64));
  std::vector<double> averages;
  for (int64_t round = 0; round < 6; ++round) {
    if (round == 4) {
      if (!later.alive[worker.id]) break;
      average->SetMembers(later);
    }
    std::vector<double> values(layout.size, comm->rank());
    RETURN_IF_ERROR(average->Begin(round, 0, AsBuffer(absl::MakeSpan(values))));
    RETURN_IF_ERROR(average->End(0));
    averages.push_back(values[0]);
  }
  return averages;
}

// Every message has half of what is left, and what it leaves out comes back with the factor m. When
// worker 3 leaves, the others keep what they have left out, unless they are to reset it.
TEST(ExactAverage, SendsLaterWhatCompressionHasLeftOut) {
  for (const auto& setting :
       {std::pair(1.0, false), {1.0, true}, {0.5, false}, {0.5, true}, {0.0, false}}) {
    const double memory = setting.first;
    const bool resets = setting.second;
    std::vector<double> expected;
    double left_out = 0;
    for (int round = 0; round < 6; ++round) {
      if (round == 4 && resets) left_out = 0;
      left_out = (memory * left_out + 1) / 2;
      expected.push_back(left_out * (round < 4 ? 1.5 : 1));  // the mean of 0 to 3, and of 0 to 2
    }
    const auto body = [&](Communicator* comm) -> absl::Status {
      Membership later;
      later.alive = {true, true, true, false};
      ASSIGN_OR_RETURN(const std::vector<double> averages,
                       Averages(comm, &HalfValuesCompressor(), memory, later, resets));
      EXPECT_EQ(averages.size(), comm->rank() == 3 ? 4u : 6u);
      for (size_t round = 0; round < averages.size(); ++round) {
        EXPECT_NEAR(averages[round], expected[round], 1e-15) << memory << ", round " << round;
      }
      return absl::OkStatus();
    };
    EXPECT_EQ(RunWorkers(4, 2, body), absl::OkStatus());
  }
}

// (0.5 * 8 + 1.5 * 16) / 2 = 14, of which the compressor sends half. Worker 2 then counts too, and
// its error feedback has not been spoiled: (8 + 4 + 16 + 8 + 0) / 3 / 2 = 6.
TEST(ExactAverage, WeighsTheWorkersAndIgnoresTheValuesOfThoseWithoutWeight) {
  for (const bool compresses : {false, true}) {
    const auto body = [&](Communicator* comm) -> absl::Status {
      const Layout layout = TestLayout(1 << 20, DType::kF64);
      AverageOutcome outcome;
      Worker worker = WorkerFor({}, layout, comm);
      worker.outcome = &outcome;
      if (compresses) worker.mixing.compressor = &HalfValuesCompressor();
      ASSIGN_OR_RETURN(const auto average, ExactAverage::Create(worker, DType::kF64));
      int64_t round = 0;
      const auto mean = [&](const std::vector<double>& weights, const std::vector<double>& of) {
        std::vector<double> values(layout.size, of[worker.id]);
        average->SetWeights(weights);
        EXPECT_EQ(average->Begin(round++, 0, AsBuffer(absl::MakeSpan(values))), absl::OkStatus());
        EXPECT_EQ(average->End(0), absl::OkStatus());
        return values[0];
      };
      EXPECT_EQ(mean({0.5, 1.5, 0}, {8, 16, NAN}), compresses ? 7 : 14);
      EXPECT_EQ(outcome.shares, std::vector<double>({0.25, 0.75, 0}));
      EXPECT_DOUBLE_EQ(mean({1, 1, 1}, {8, 16, 0}), compresses ? 6 : 8);
      EXPECT_EQ(mean({0, 0, 0}, {8, 16, NAN}), 0);
      EXPECT_FALSE(average->counted_any(0));
      return absl::OkStatus();
    };
    EXPECT_EQ(RunWorkers(3, 1, body), absl::OkStatus());
  }
}

TEST(ExactAverage, DamagedMessagesEndIt) {
  const Suspicious compressor;
  const auto body = [&](Communicator* comm) -> absl::Status {
    Membership all;
    all.alive = {true, true};
    const auto averages = Averages(comm, &compressor, /*memory=*/1, all);
    EXPECT_EQ(averages.status(), absl::DataLossError("tensor a is damaged"));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(2, 1, body), absl::OkStatus());
}

}  // namespace
}  // namespace starling
