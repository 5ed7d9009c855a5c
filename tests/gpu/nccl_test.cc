// Backend nccl in worlds of several processes, on one card or on as many as there are.
//
// The program forks the workers (comm/testing/worlds_main.h), and each runs the tests below.
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/backend.h"
#include "comm/testing/backend_conformance.h"
#include "comm/testing/worlds_main.h"
#include "core/create_from_text.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Bits are promised of Starling's own sums only.
INSTANTIATE_TEST_SUITE_P(Nccl, BackendConformance,
                         testing::Values(BackendWorld{"nccl", WorldSize(), "deterministic: true",
                                                      /*cards_keep_order=*/true}),
                         BackendWorldName);

absl::Status RunNccl(const std::function<absl::Status(Communicator*)>& body) {
  Backend::Context world;
  world.workers = WorldSize();
  ASSIGN_OR_RETURN(auto backend, CreateFromText<Backend>("nccl", "", world));
  return backend->Run(body);
}

// Small integers: sums are exact in every order and type.
TEST(Nccl, SumsOverGroupsAreExact) {
  const auto body = [](Communicator* comm) -> absl::Status {
    for (int parts : {1, 2, comm->size()}) {
      std::vector<int> group;
      for (int rank = comm->rank() % parts; rank < comm->size(); rank += parts) {
        group.push_back(rank);
      }
      for (DType type : {DType::kF32, DType::kF64, DType::kF16, DType::kBF16}) {
        for (int64_t count : {1, 7, 4096, 1 << 16}) {
          const Arena values = Zeros(comm, count, type), floats = Zeros(comm, count, DType::kF32);
          std::vector<float> numbers(count), expected(count);
          for (int64_t i = 0; i < count; ++i) {
            const auto term = [&](int rank) { return static_cast<float>((rank * 5 + i) % 17 - 8); };
            numbers[i] = term(comm->rank());
            for (int member : group) expected[i] += term(member);
          }
          CopyNow(AsBuffer(absl::MakeSpan(numbers)), floats.buffer());
          ops::Convert(floats.buffer(), values.buffer());
          const MessageKey key{static_cast<uint16_t>(type), count, parts, 0};
          ASSIGN_OR_RETURN(auto work, comm->AllReduceSum(group, key, values.buffer(), {}));
          RETURN_IF_ERROR(work->Wait());
          ops::Convert(values.buffer(), floats.buffer());
          CopyNow(floats.buffer(), AsBuffer(absl::MakeSpan(numbers)));
          EXPECT_EQ(numbers, expected) << DTypeName(type) << ", " << group.size() << " members";
        }
      }
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(RunNccl(body), absl::OkStatus());
}

// Messages of 4 MiB around a ring, in several buckets at once.
TEST(Nccl, LargeMessagesGoRoundARing) {
  const auto body = [](Communicator* comm) -> absl::Status {
    constexpr int kBuckets = 3;
    constexpr int64_t kCount = 1 << 20;
    const int n = comm->size(), next = (comm->rank() + 1) % n, last = (comm->rank() + n - 1) % n;
    std::vector<Arena> out, in;
    std::vector<std::unique_ptr<Work>> works(kBuckets);
    for (int k = 0; k < kBuckets; ++k) {
      out.push_back(Zeros(comm, kCount, DType::kF32));
      in.push_back(Zeros(comm, kCount, DType::kF32));
    }
    for (int64_t round = 0; round < 2; ++round) {
      for (int bucket = 0; bucket < kBuckets; ++bucket) {
        std::vector<float> numbers(kCount, static_cast<float>(comm->rank() * 100 + bucket + round));
        CopyNow(AsBuffer(absl::MakeSpan(numbers)), out[bucket].buffer());
        const MessageKey key{1, round, bucket, 0};
        ASSIGN_OR_RETURN(works[bucket], comm->Exchange({{next, key, out[bucket].buffer()}},
                                                       {{last, key, in[bucket].buffer()}}, {}));
      }
      for (int bucket = 0; bucket < kBuckets; ++bucket) {
        RETURN_IF_ERROR(works[bucket]->Wait());
        std::vector<float> numbers(kCount);
        CopyNow(in[bucket].buffer(), AsBuffer(absl::MakeSpan(numbers)));
        EXPECT_EQ(numbers,
                  std::vector<float>(kCount, static_cast<float>(last * 100 + bucket + round)));
      }
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(RunNccl(body), absl::OkStatus());
}

// Runs `exchange` on workers 0 and 1, and expects that it ends the run with these words. As in a
// training, the others hear of the error before memory is freed.
void ExpectFailure(const std::function<absl::Status(Communicator*, Buffer)>& exchange,
                   const std::string& words) {
  if (WorldSize() == 1) return;
  const absl::Status result = RunNccl([&](Communicator* comm) -> absl::Status {
    if (comm->rank() > 1) return absl::OkStatus();
    const Arena memory = Zeros(comm, 4, DType::kF32);
    const absl::Status status = exchange(comm, memory.buffer());
    if (!status.ok()) comm->Abort(status);
    return status;
  });
  EXPECT_THAT(result.ToString(), testing::HasSubstr(words));
}

TEST(Nccl, WhoeverIsLateIsNamed) {
  ExchangeOptions soon;
  soon.deadline = absl::Milliseconds(300);
  // If two workers have never exchanged anything, NCCL already waits when the exchange begins.
  for (const bool have_met : {false, true}) {
    const auto exchange = [&](Communicator* comm, Buffer memory) -> absl::Status {
      const int other = 1 - comm->rank();
      if (have_met) {
        RETURN_IF_ERROR(ExchangeNow(comm, {{other, {1, 0, 0, 0}, memory.Slice(0, 2)}},
                                    {{other, {1, 0, 0, 0}, memory.Slice(2, 2)}}));
      }
      if (comm->rank() == 1) return absl::OkStatus();
      return ExchangeNow(comm, {}, {{other, {5, 6, 7, 8}, memory}}, soon);
    };
    ExpectFailure(exchange,
                  "worker 0 waited 300ms for worker 1 to send stream 5, round 6, bucket 7, part 8");
  }
}

TEST(Nccl, WorkersThatKeepNoOrderAreTold) {
  const auto exchange = [](Communicator* comm, Buffer memory) -> absl::Status {
    std::vector<std::unique_ptr<Work>> works;
    for (const int place : {0, 1}) {
      const MessageKey key{1, comm->rank() == 0 ? place : 1 - place, 0, 0};
      const Buffer own = memory.Slice(place, 1);
      ASSIGN_OR_RETURN(works.emplace_back(), comm->rank() == 0
                                                 ? comm->Exchange({{1, key, own}}, {}, {})
                                                 : comm->Exchange({}, {{0, key, own}}, {}));
    }
    for (const auto& work : works) RETURN_IF_ERROR(work->Wait());
    return absl::OkStatus();
  };
  ExpectFailure(exchange,
                "worker 0 sends stream 1, round 1, bucket 0, part 0 as message 1 to the GPU of "
                "worker 1, with 1 elements; worker 1 expects it as message 0, with 1; between GPUs "
                "all workers must begin their exchanges in the same order");
}

}  // namespace
}  // namespace starling

int main(int argc, char** argv) {
  return starling::TestInWorlds(
      {1, 2, 4}, starling::RunNccl, [] { return starling::LinkedDevice() != nullptr; }, argc, argv);
}
