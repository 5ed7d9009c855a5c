#include "optim/known_copies.h"

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/compressor.h"
#include "core/buffer.h"
#include "core/create_from_text.h"
#include "core/layout.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/bucket_messages.h"
#include "optim/mixer.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/mixer_testing.h"
#include "topology/topology.h"

namespace starling {
namespace {

// One worker's copies of a vector in which every element is the worker's rank + 1.
class Copies {
 public:
  static absl::StatusOr<std::unique_ptr<Copies>> Create(Communicator* comm,
                                                        const Topology* topology,
                                                        const Compressor* compressor,
                                                        double memory) {
    auto copies = std::make_unique<Copies>();
    copies->layout = EvenLayout(1 << 20, DType::kF64);
    Setting setting;
    setting.topology = topology;
    Worker worker = WorkerFor(setting, copies->layout, comm);
    worker.mixing.compressor = compressor;
    worker.mixing.memory = memory;
    ASSIGN_OR_RETURN(copies->known, KnownCopies::Create(worker, DType::kF64, /*stream=*/1,
                                                        /*vectors=*/1));
    copies->rank = comm->rank();
    return copies;
  }

  // Tells the neighbours of `round`, and returns the first element of the pull. Without neighbours
  // that is nothing.
  absl::StatusOr<std::vector<double>> Tell(int64_t round) {
    std::vector<double> values(layout.size, rank + 1.0);
    ASSIGN_OR_RETURN(auto work, known->Begin(round, 0, {AsBuffer(absl::MakeSpan(values))}));
    if (work == nullptr) {
      EXPECT_EQ(known->pull(round, 0, 0).count, 0);
      return std::vector<double>();
    }
    RETURN_IF_ERROR(work->Wait());
    RETURN_IF_ERROR(known->End(round, 0));
    return std::vector<double>{known->pull(round, 0, 0).as<double>()[0]};
  }

  Layout layout;
  std::unique_ptr<KnownCopies> known;
  int rank = 0;
};

// Every message halves what the neighbours do not know yet. With memory m they know the share
// s <- m s + (1 - m s) / 2 of the vector.
TEST(KnownCopies, FollowTheirVectorsAsFarAsTheyRemember) {
  const auto topology = TestTopology("directed_ring", 4);  // Each takes half of its predecessor's.
  for (double memory : {1.0, 0.5, 0.0}) {
    const auto body = [&](Communicator* comm) -> absl::Status {
      ASSIGN_OR_RETURN(const auto copies,
                       Copies::Create(comm, topology.get(), &HalfValuesCompressor(), memory));
      const double difference = comm->rank() == 0 ? 3 : -1;  // the predecessor's minus its own
      double share = 0;
      for (int64_t round = 0; round < 5; ++round) {
        share = memory * share + (1 - memory * share) / 2;
        ASSIGN_OR_RETURN(const std::vector<double> pull, copies->Tell(round));
        EXPECT_EQ(pull, std::vector<double>{share * difference / 2}) << memory << ", " << round;
      }
      copies->known->Forget();
      ASSIGN_OR_RETURN(const std::vector<double> pull, copies->Tell(5));
      EXPECT_EQ(pull, std::vector<double>{difference / 4}) << "after forgetting";
      return absl::OkStatus();
    };
    EXPECT_EQ(RunWorkers(4, 2, body), absl::OkStatus());
  }
}

// Workers 0 and 1 meet in even rounds, 1 and 2 in odd ones.
TEST(KnownCopies, EachRoundOfThePeriodHasItsOwn) {
  const auto topology = TestTopology("pairs", 3);
  const auto body = [&](Communicator* comm) -> absl::Status {
    ASSIGN_OR_RETURN(const auto copies,
                     Copies::Create(comm, topology.get(), &HalfValuesCompressor(), /*memory=*/1));
    const std::vector<std::vector<double>> even = {{0.5}, {-0.5}, {}}, odd = {{}, {0.5}, {-0.5}};
    for (double share : {0.5, 0.75}) {
      for (int parity : {0, 1}) {
        std::vector<double> expected = (parity == 0 ? even : odd)[comm->rank()];
        for (double& pull : expected) pull *= share;
        ASSIGN_OR_RETURN(const std::vector<double> pull,
                         copies->Tell((share == 0.5 ? 0 : 2) + parity));
        EXPECT_EQ(pull, expected) << "worker " << comm->rank() << ", share " << share;
      }
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(3, 1, body), absl::OkStatus());
}

// In round r every worker takes half of the values of the worker r + 1 before it.
class NeverTheSame final : public Topology {
 public:
  int size() const override { return 5; }
  TopologyFacts facts() const override {
    TopologyFacts facts;
    facts.period = 0;
    facts.columns_sum_to_one = true;
    return facts;
  }
  MixingRound Round(int64_t round) const override {
    std::vector<Edge> edges;
    for (int i = 0; i < 5; ++i) {
      edges.push_back({i, i, 0.5});
      edges.push_back({i, static_cast<int>(i + 4 - round % 4) % 5, 0.5});
    }
    return MixingRound::FromEdges(5, edges);
  }
};

TEST(KnownCopies, NeedATopologyThatRepeatsOnlyIfTheyRemember) {
  const NeverTheSame topology;
  const auto body = [&](Communicator* comm) -> absl::Status {
    EXPECT_EQ(
        Copies::Create(comm, &topology, &HalfValuesCompressor(), /*memory=*/0.5).status(),
        absl::FailedPreconditionError(
            "with mixing.memory above 0 workers remember what their neighbours know, and this "
            "topology has other neighbours in every round: it must be 0"));
    ASSIGN_OR_RETURN(const auto copies,
                     Copies::Create(comm, &topology, &HalfValuesCompressor(), /*memory=*/0));
    for (int round = 0; round < 6; ++round) {
      const int from = (comm->rank() + 4 - round % 4) % 5;
      ASSIGN_OR_RETURN(const std::vector<double> pull, copies->Tell(round));
      EXPECT_EQ(pull, std::vector<double>{(from - comm->rank()) / 4.0}) << round;
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(5, 1, body), absl::OkStatus());
}

// The mean over senders divides by other numbers than the weights of neighbours add up to.
TEST(KnownCopies, NeedACompressorThatAddsUp) {
  const auto body = [](Communicator* comm) -> absl::Status {
    const auto over_senders = CreateFromText<Compressor>("top_k", "mean: SENDERS");
    CHECK_OK(over_senders);
    const auto topology = TestTopology("ring", comm->size());
    EXPECT_EQ(Copies::Create(comm, topology.get(), over_senders->get(), 1).status(),
              absl::FailedPreconditionError(
                  "mixing.compressor takes the mean over those workers that have sent an entry, "
                  "which would move the average of neighbours: use mean: ALL"));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(2, 2, body), absl::OkStatus());
}

TEST(KnownCopies, DamagedMessagesEndTheMixing) {
  const auto topology = TestTopology("ring", 3);
  const Suspicious compressor;
  const auto body = [&](Communicator* comm) -> absl::Status {
    const Layout layout = EvenLayout(1 << 20, DType::kF64);
    Setting setting;
    setting.topology = topology.get();
    Worker worker = WorkerFor(setting, layout, comm);
    worker.mixing.compressor = &compressor;
    ASSIGN_OR_RETURN(const auto mixer, Mixer::Create(worker, DType::kF64));
    RETURN_IF_ERROR(mixer->Begin(0, 0, {mixer->outgoing(0)}));
    EXPECT_EQ(mixer->End(0), absl::DataLossError("tensor a is damaged"));
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(3, 1, body), absl::OkStatus());
}

// Where only time is simulated there are no numbers, and no message may be read.
TEST(BucketMessages, AreAsLongWithoutNumbers) {
  const Layout layout = EvenLayout(1, DType::kF64);  // 384, 768 and 1152 elements
  Worker worker;
  worker.layout = &layout;
  worker.mixing.compressor = &HalvingCompressor();
  BucketMessages messages(worker, /*stream=*/1, DType::kF64);
  EXPECT_EQ(messages.size(), (384 + 768 + 1152) / 2 * 8);
  EXPECT_EQ(messages.range(1).offset, 384 / 2 * 8);
  EXPECT_EQ(messages.range(1).count, 768 / 2 * 8);
  const Buffer values{nullptr, 768, DType::kF64, Place::kVirtual};
  const Buffer message{nullptr, 768 / 2 * 8, DType::kByte, Place::kVirtual};
  EXPECT_TRUE(messages.Encode(0, 1, values, message).ok());
  EXPECT_EQ(messages.AddDecoded(0, 1, {{1, message}}, values), absl::OkStatus());
}

}  // namespace
}  // namespace starling
