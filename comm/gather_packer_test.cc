#include "comm/gather_packer.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <vector>

#include "comm/backend.h"
#include "core/registry.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

constexpr int kPackingWorkers = 3;

// Counts the exchanges that it passes on.
class ExchangeCounter final : public Communicator {
 public:
  explicit ExchangeCounter(Communicator* comm)
      : Communicator(comm->rank(), comm->size(), 1, &comm->clock()), comm_(comm) {}

  int exchanges() const { return exchanges_; }
  void Abort(const absl::Status& reason) override { comm_->Abort(reason); }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    ++exchanges_;
    return comm_->Exchange(sends, receives, options);
  }

  Communicator* const comm_;
  int exchanges_ = 0;
};

struct PlannedGather {
  int64_t count;  // of int32_t
  bool may_be_packed = true;
  Traffic traffic = Traffic::kTraining;
};

// Only rank 0 leaves out Flush, and it waits in the reverse order.
absl::Status GatherAndCheck(Communicator* comm, const std::vector<PlannedGather>& gathers,
                            int messages) {
  ExchangeCounter counter(comm);
  GatherPacker packer(&counter);
  using Parts = std::vector<std::vector<int32_t>>;
  std::vector<Parts> values;
  std::vector<Parts> expected;
  std::vector<std::unique_ptr<Work>> works;
  int64_t training_bytes = 0;
  for (const PlannedGather& gather : gathers) {
    const auto number = static_cast<int32_t>(works.size());
    std::vector<Buffer> parts;
    expected.emplace_back();
    for (std::vector<int32_t>& part : values.emplace_back(kPackingWorkers)) {
      const auto rank = static_cast<int32_t>(parts.size());
      expected.back().emplace_back(gather.count, 100 * number + rank);
      part.assign(gather.count, rank == comm->rank() ? 100 * number + rank : -1);
      parts.push_back(AsBuffer(absl::MakeSpan(part)));
    }
    ExchangeOptions options;
    options.may_be_packed = gather.may_be_packed;
    options.traffic = gather.traffic;
    ASSIGN_OR_RETURN(works.emplace_back(),
                     packer.AllGather({0, 1, 2}, {1, 0, number}, parts, options));
    if (gather.traffic == Traffic::kTraining) training_bytes += 2 * parts[0].bytes();
  }
  if (comm->rank() == 0) {
    std::reverse(works.begin(), works.end());
  } else {
    packer.Flush();
    EXPECT_EQ(counter.exchanges(), messages);
  }
  for (const std::unique_ptr<Work>& work : works) RETURN_IF_ERROR(work->Wait());
  EXPECT_EQ(values, expected);
  EXPECT_EQ(counter.exchanges(), messages);
  EXPECT_EQ(counter.bytes_sent(Traffic::kTraining), training_bytes);
  return absl::OkStatus();
}

absl::Status GatherIn(int messages, const std::vector<PlannedGather>& gathers) {
  PluginRef threads;
  threads.set_name("threads");
  const auto backend =
      Registry<Backend>::Global().Create(threads, {kPackingWorkers, 1, kPackingWorkers}).value();
  return backend->Run([&](Communicator* comm) { return GatherAndCheck(comm, gathers, messages); });
}

TEST(GatherPackerTest, ShortGathersShareAMessageAndKeepTheirKindOfTraffic) {
  EXPECT_EQ(GatherIn(1, {{14, true, Traffic::kMeasurement}, {0}, {1}, {999}}), absl::OkStatus());
}

TEST(GatherPackerTest, AFullMessageOrAnotherGatherEndsTheMessage) {
  constexpr int64_t kMost = GatherPacker::kMostBytes / sizeof(int32_t);
  EXPECT_EQ(GatherIn(2, {{1}, {kMost - 1}, {1}}), absl::OkStatus());
  EXPECT_EQ(GatherIn(3, {{1}, {kMost + 1}, {1}, {2}}), absl::OkStatus());
  EXPECT_EQ(GatherIn(3, {{1}, {1, /*may_be_packed=*/false}, {1}}), absl::OkStatus());
}

}  // namespace
}  // namespace starling
