#include "topology/topology.h"

#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST(MixingRound, EdgesAreSortedByReceiverAndBySender) {
  const MixingRound round =
      MixingRound::FromEdges(3, {{2, 2, 1}, {1, 2, 0.25}, {0, 0, 1}, {1, 0, 0.25}, {1, 1, 0.5}});
  EXPECT_EQ(round.workers(), 3);
  EXPECT_THAT(round.in(1), ElementsAre(Edge{1, 0, 0.25}, Edge{1, 1, 0.5}, Edge{1, 2, 0.25}));
  EXPECT_THAT(round.out(0), ElementsAre(Edge{0, 0, 1}, Edge{1, 0, 0.25}));
  EXPECT_THAT(round.out(1), ElementsAre(Edge{1, 1, 0.5}));
  EXPECT_THAT(round.group(1), IsEmpty());
  EXPECT_THAT(round.groups(), IsEmpty());
}

TEST(MixingRound, GroupsAverage) {
  const MixingRound round = MixingRound::FromGroups(4, {{3, 0, 1}, {2}});
  EXPECT_THAT(round.group(3), ElementsAre(0, 1, 3));
  EXPECT_THAT(round.group(2), ElementsAre(2));
  EXPECT_THAT(round.in(1),
              ElementsAre(Edge{1, 0, 1.0 / 3}, Edge{1, 1, 1.0 / 3}, Edge{1, 3, 1.0 / 3}));
  EXPECT_THAT(round.in(2), ElementsAre(Edge{2, 2, 1}));
  EXPECT_EQ(round.groups().size(), 2u);
}

TEST(MixingRoundDeathTest, RefusesWhatIsNoMatrix) {
  EXPECT_DEATH(MixingRound::FromEdges(2, {{0, 0, 1}, {2, 1, 1}}), "");
  EXPECT_DEATH(MixingRound::FromEdges(2, {{0, 0, 1}, {1, 1, 0}}), "edge 1 -> 1");
  EXPECT_DEATH(MixingRound::FromEdges(2, {{0, 1, 0.5}, {0, 1, 0.5}}), "stands twice");
  EXPECT_DEATH(MixingRound::FromGroups(3, {{0, 1}, {1, 2}}), "worker 1");
  EXPECT_DEATH(MixingRound::FromGroups(3, {{0, 1}}), "worker 2");
}

TEST(PeriodicTopology, RepeatsItsRounds) {
  TopologyFacts facts;
  facts.symmetric = true;
  const PeriodicTopology topology(
      2, {MixingRound::FromGroups(2, {{0, 1}}), MixingRound::FromGroups(2, {{0}, {1}})}, facts);
  EXPECT_EQ(topology.size(), 2);
  EXPECT_EQ(topology.facts().period, 2);
  EXPECT_TRUE(topology.facts().symmetric);
  EXPECT_EQ(topology.Round(6).groups().size(), 1u);
  EXPECT_EQ(topology.Round(7).groups().size(), 2u);
}

// Worker 0 gives all to worker 1 in rounds 0 to 7, worker 1 to worker 0 in the next eight, and so
// on.
class Counting final : public EndlessTopology {
 public:
  Counting() : EndlessTopology(2, Facts()) {}
  mutable int made = 0;

 private:
  static TopologyFacts Facts() {
    TopologyFacts facts;
    facts.exact_after = 3;
    return facts;
  }
  MixingRound Make(int64_t round) const override {
    ++made;
    const int giver = static_cast<int>(round / 8 % 2), taker = 1 - giver;
    return MixingRound::FromEdges(2, {{taker, giver, 1}, {taker, taker, 1}});
  }
};

TEST(EndlessTopology, MakesEachOfTheLatestRoundsOnce) {
  const Counting topology;
  EXPECT_EQ(topology.facts().period, 0);
  EXPECT_EQ(topology.facts().exact_after, 0);
  for (int worker = 0; worker < 3; ++worker) {
    for (const int64_t round : {5, 6, 7, 8}) {
      EXPECT_EQ(topology.Round(round).in(0).empty(), round < 8) << round;
    }
  }
  EXPECT_EQ(topology.made, 4);
  // An old round is made again, and a far one is no trouble.
  EXPECT_FALSE(topology.Round(13).in(0).empty());
  EXPECT_TRUE(topology.Round(5).in(0).empty());
  EXPECT_FALSE(topology.Round(8 * int64_t{1'000'000'001}).in(0).empty());
}

TEST(MixingRoundTest, GroupsHaveTheEdgesThatAnyOrderOfThemGives) {
  const MixingRound groups = MixingRound::FromGroups(5, {{4, 1, 2}, {3, 0}});
  std::vector<Edge> edges;
  for (const int rank : {2, 0, 4, 3, 1}) {
    edges.insert(edges.begin(), groups.out(rank).rbegin(), groups.out(rank).rend());
  }
  const MixingRound listed = MixingRound::FromEdges(5, edges);
  for (int rank = 0; rank < 5; ++rank) {
    EXPECT_EQ(listed.in(rank), groups.in(rank));
    EXPECT_EQ(listed.out(rank), groups.out(rank));
  }
}

}  // namespace
}  // namespace starling
