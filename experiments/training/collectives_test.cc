#include "experiments/training/collectives.h"

#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

// Runs `body` on each of three workers.
void OnEveryWorker(const std::function<absl::Status(Communicator*, Collectives*)>& body) {
  EXPECT_EQ(RunWorkers(3, 1,
                       [&](Communicator* comm) {
                         Collectives collectives(comm, absl::Seconds(30));
                         return body(comm, &collectives);
                       }),
            absl::OkStatus());
}

TEST(CollectivesTest, GathersInOrderOfRanksAndCountsAsMeasurement) {
  OnEveryWorker([](Communicator* comm, Collectives* collectives) -> absl::Status {
    ASSIGN_OR_RETURN(const auto values, collectives->Gather(0.1 * comm->rank()));
    EXPECT_EQ(values, std::vector<double>({0, 0.1, 0.1 * 2}));
    EXPECT_EQ(comm->bytes_sent(Traffic::kTraining), 0);
    EXPECT_GT(comm->bytes_sent(Traffic::kMeasurement), 0);
    return absl::OkStatus();
  });
}

TEST(CollectivesTest, GathersAllBits) {
  OnEveryWorker([](Communicator* comm, Collectives* collectives) -> absl::Status {
    const std::vector<uint64_t> all = {0, 0xfedcba9876543211, ~uint64_t{0}};
    ASSIGN_OR_RETURN(const auto values, collectives->GatherBits(all[comm->rank()]));
    EXPECT_EQ(values, all);
    return absl::OkStatus();
  });
}

TEST(CollectivesTest, TellsWhichNumbersAreEqual) {
  OnEveryWorker([](Communicator* comm, Collectives* collectives) -> absl::Status {
    const auto rank = static_cast<uint64_t>(comm->rank());
    // The mean of the second number is that of worker 1.
    ASSIGN_OR_RETURN(const auto equal,
                     collectives->AllEqual({~uint64_t{0}, rank, (rank / 2) << 63, 0}));
    EXPECT_EQ(equal, std::vector<bool>({true, false, false, true}));
    return absl::OkStatus();
  });
}

TEST(CollectivesTest, SumsALongVectorInPieces) {
  OnEveryWorker([](Communicator* comm, Collectives* collectives) -> absl::Status {
    std::vector<float> values(5 * (1 << 18) + 7, static_cast<float>(1 << comm->rank()));
    RETURN_IF_ERROR(collectives->Sum(AsBuffer(absl::MakeSpan(values))));
    EXPECT_TRUE(values == std::vector<float>(values.size(), 7));
    return absl::OkStatus();
  });
}

TEST(CollectivesTest, OnlyMembersAnswer) {
  OnEveryWorker([](Communicator* comm, Collectives* collectives) -> absl::Status {
    RETURN_IF_ERROR(collectives->Gather(0).status());
    if (comm->rank() == 1) return absl::OkStatus();
    collectives->SetMembers({0, 2});
    EXPECT_EQ(collectives->position(), comm->rank() / 2);
    ASSIGN_OR_RETURN(const auto values, collectives->Gather(comm->rank()));
    EXPECT_EQ(values, std::vector<double>({0, 2}));
    return absl::OkStatus();
  });
}

}  // namespace
}  // namespace starling
