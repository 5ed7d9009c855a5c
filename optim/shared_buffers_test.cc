// Mixers that read each other's buffers in place, against mixers that copy.
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "comm/message_pool.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/mixer.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/mixer_testing.h"

namespace starling {
namespace {

constexpr int kWorkers = 5, kVectors = 2;

// Mixes two vectors as gossip does in the order AWC: one pass reads the sources and writes what is
// sent next. Returns both vectors, one after the other.
absl::StatusOr<std::vector<double>> MixEarly(const Worker& worker, bool shared) {
  const uint16_t stream = shared ? 1 : 1 + kVectors;
  ASSIGN_OR_RETURN(const auto mixer,
                   shared ? Mixer::CreateShared(worker, DType::kF64, stream, kVectors)
                          : Mixer::Create(worker, DType::kF64, stream, kVectors));
  const int64_t size = worker.layout->size;
  std::vector<double> x(kVectors * size);
  for (size_t i = 0; i < x.size(); ++i) x[i] = Initial(worker.id, 0, static_cast<int64_t>(i));
  for (int64_t mixing = 0; mixing < 8; ++mixing) {
    for (int b = 0; b < static_cast<int>(worker.layout->buckets.size()); ++b) {
      const Range& range = worker.layout->buckets[b];
      const std::vector<Buffer> next = {mixer->outgoing(b, 0), mixer->outgoing(b, 1)};
      if (mixing > 0) RETURN_IF_ERROR(mixer->End(b));
      for (int v = 0; v < kVectors; ++v) {
        const Buffer own = AsBuffer(absl::MakeSpan(x)).Slice(v * size + range.offset, range.count);
        const auto sources = mixing > 0 ? mixer->sources(b, v, own) : absl::Span<const Source>();
        if (!sources.empty()) ops::WeightedSum(sources, own);
        ops::Scale(1 + 0.1 * worker.id, own);
        ops::Convert(own, next[v]);
      }
      RETURN_IF_ERROR(mixer->Begin(mixing * worker.mixing.rounds, b, next));
    }
  }
  RETURN_IF_ERROR(mixer->Quiesce());
  return x;
}

TEST(SharedBuffersTest, ChangeNoBit) {
  const Layout layout = EvenLayout(/*bucket_bytes=*/1, DType::kF64);
  for (const NamedTopology& named : TestTopologies(kWorkers)) {
    for (const int variant : {0, 1, 2, 3}) {
      const auto body = [&](Communicator* comm) -> absl::Status {
        Setting setting;
        setting.topology = named.topology.get();
        setting.overlap = variant != 1;
        setting.rounds = variant == 2 ? 3 : 1;
        Worker worker = WorkerFor(setting, layout, comm);
        if (variant == 3) worker.mixing.precision = DType::kBF16;
        ASSIGN_OR_RETURN(const auto in_place, MixEarly(worker, /*shared=*/true));
        EXPECT_GT(comm->message_pool()->bytes(), 0);
        ASSIGN_OR_RETURN(const auto copied, MixEarly(worker, /*shared=*/false));
        EXPECT_TRUE(SameBits({in_place}, {copied}));
        return absl::OkStatus();
      };
      EXPECT_EQ(RunWorkers(kWorkers, 1, body), absl::OkStatus()) << named.name << " " << variant;
    }
  }
}

TEST(SharedBuffersTest, ANeighbourThatDoesNotShareIsAnError) {
  const Layout layout = EvenLayout(/*bucket_bytes=*/1 << 20, DType::kF64);
  const auto ring = TestTopology("directed_ring", 3);
  const auto body = [&](Communicator* comm) -> absl::Status {
    const Worker worker = WorkerFor({ring.get()}, layout, comm);
    ASSIGN_OR_RETURN(const auto mixer, comm->rank() == 0 ? Mixer::CreateShared(worker, DType::kF64)
                                                         : Mixer::Create(worker, DType::kF64));
    const Arena x(layout.size, DType::kF64);
    RETURN_IF_ERROR(mixer->Begin(0, 0, {x.buffer()}));
    return mixer->Mix(0, x.buffer());
  };
  EXPECT_THAT(RunWorkers(3, 1, body).ToString(), testing::HasSubstr("expects a shared buffer"));
}

}  // namespace
}  // namespace starling
