// What the conformance suite leaves open: sums of many blocks, the record, and the messages of
// errors.
#include <cstdint>
#include <cstring>
#include <functional>
#include <numeric>
#include <string>
#include <vector>

#include "comm/backend.h"
#include "comm/backends/threads/sum_in_place.h"
#include "comm/two_level_all_reduce.h"
#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

absl::Status RunThreads(int workers, int workers_per_node,
                        const std::function<absl::Status(Communicator*)>& body) {
  ASSIGN_OR_RETURN(auto backend, CreateFromText<Backend>("threads", "",
                                                         {workers, workers_per_node, /*cores=*/4}));
  return backend->Run(body);
}

std::vector<int> Everyone(const Communicator& comm) {
  std::vector<int> ranks(comm.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  return ranks;
}

absl::Status Sum(Communicator* comm, Buffer values, const ExchangeOptions& options = {}) {
  ASSIGN_OR_RETURN(auto work, comm->AllReduceSum(Everyone(*comm), {1, 0, 0, 0}, values, options));
  return work->Wait();
}

// 20 members take several passes for each of many blocks, and waiting members help.
TEST(SharedSumsTest, HaveTheBitsAndCountTheBytesOfSumsByMessages) {
  constexpr int kWorkers = 20;
  constexpr int64_t kCount = 100'003;
  std::vector<float> terms(kCount + kWorkers);
  Random random(StreamKey(1, Purpose::kTest, 0, 0));
  for (float& term : terms) term = static_cast<float>(random.Normal());
  for (const DType type : {DType::kF32, DType::kBF16}) {
    for (const int workers_per_node : {1, 2, 10, 3}) {
      const auto body = [&](Communicator* comm) -> absl::Status {
        const Arena shared(kCount, type), sent(kCount, type);
        ops::Convert(AsBuffer(absl::MakeSpan(terms)).Slice(comm->rank(), kCount), shared.buffer());
        ops::Copy(shared.buffer(), sent.buffer());
        RETURN_IF_ERROR(Sum(comm, shared.buffer()));
        std::vector<int64_t> twice = comm->recorder().bytes_by_destination();
        for (int64_t& bytes : twice) bytes *= 2;
        ASSIGN_OR_RETURN(auto work,
                         TwoLevelAllReduce(comm, Everyone(*comm), {2, 0, 0, 0}, sent.buffer(), {}));
        RETURN_IF_ERROR(work->Wait());
        EXPECT_EQ(std::memcmp(shared.buffer().data, sent.buffer().data, sent.buffer().bytes()), 0);
        EXPECT_EQ(comm->recorder().bytes_by_destination(), twice);
        return absl::OkStatus();
      };
      EXPECT_EQ(RunThreads(kWorkers, workers_per_node, body), absl::OkStatus())
          << DTypeName(type) << ", " << workers_per_node << " workers per node";
    }
  }
}

TEST(SharedSumsTest, MachinesAreThoseOfSumsByMessages) {
  for (int members = 1; members < 1 << 8; ++members) {
    std::vector<int> group;
    for (int rank = 0; rank < 8; ++rank) {
      if ((members >> rank & 1) != 0) group.push_back(rank);
    }
    for (const int workers_per_node : {1, 2, 3, 8}) {
      EXPECT_EQ(MembersPerMachine(group, workers_per_node),
                static_cast<int>(MembersByMachine(group, workers_per_node)[0].size()));
    }
  }
}

TEST(SharedSumsTest, GroupsThatShareAKeyAndAWorkerStayApart) {
  const auto body = [](Communicator* comm) -> absl::Status {
    std::vector<double> values(3, 1 << comm->rank());
    std::vector<std::unique_ptr<Work>> works;
    for (const int other : {1, 2}) {
      if (comm->rank() != 0 && comm->rank() != other) continue;
      const Buffer value = AsBuffer(absl::MakeSpan(&values[other], 1));
      ASSIGN_OR_RETURN(works.emplace_back(), comm->AllReduceSum({0, other}, {}, value, {}));
    }
    for (const auto& work : works) RETURN_IF_ERROR(work->Wait());
    if (comm->rank() == 0) {
      EXPECT_THAT(values, testing::ElementsAre(1, 3, 5));
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(RunThreads(3, 1, body), absl::OkStatus());
}

TEST(SharedSumsTest, BuffersOfDifferentSizesAreAnErrorForAll) {
  const auto body = [](Communicator* comm) {
    const Arena values(comm->rank() == 2 ? 5 : 100, DType::kF32);
    EXPECT_THAT(Sum(comm, values.buffer()).ToString(),
                HasSubstr("has 100 elements of F32 on worker 0, and 5 of F32 on worker 2"));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunThreads(3, 1, body), absl::OkStatus());
}

TEST(SharedSumsTest, TheDeadlineNamesWhoNeverCame) {
  const auto body = [](Communicator* comm) {
    if (comm->rank() == 1) return absl::OkStatus();
    const Arena values(1, DType::kF32);
    ExchangeOptions options;
    options.deadline = absl::Milliseconds(20);
    EXPECT_THAT(Sum(comm, values.buffer(), options).ToString(),
                HasSubstr("worker 1 to send stream 1, round 0, bucket 0"));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunThreads(3, 1, body), absl::OkStatus());
}

}  // namespace
}  // namespace starling
