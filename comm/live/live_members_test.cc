#include "comm/live/live_members.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "comm/live/observer.h"
#include "comm/live/testing/summing_loop.h"
#include "comm/live/testing/test_sites.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;

// ThreadSanitizer makes a run ten times as slow, and a sample of them takes the same locks.
#ifdef THREAD_SANITIZER
constexpr int kStride = 5;
#else
constexpr int kStride = 1;
#endif

absl::Status Sum(const TestProcess& process) { return SummingLoop(process).Run(); }

// Ends the run once those of `members` that live train together. None may have been dropped.
bool EndsWell(TestSites* sites, const std::vector<int>& members) {
  if (!sites->AwaitMembers(members) || !sites->Finish()) return false;
  ExpectEqualStates(*sites);
  for (const int site : members) {
    const TestJob& job = sites->job(site);
    if (job.is_killed) continue;
    EXPECT_EQ(JoinCount(job), 1) << "site " << site;
    for (size_t i = 0; i < job.shards[0].steps.size(); ++i) {
      EXPECT_EQ(job.shards[0].steps[i].digest, job.shards.back().steps.at(i).digest)
          << "the shards of site " << site << " have counted different sites";
    }
  }
  return true;
}

class LiveMembersTest : public testing::TestWithParam<int> {
 protected:
  static int shards() { return GetParam(); }
  static MembershipOptions Options(std::vector<int> sites) {
    return TestSites::Options(std::move(sites), shards());
  }

  // `run` gets each message in turn, and says whether the crash came within what it is to cover.
  static void AtEveryMessage(const std::function<bool(int message, uint64_t seed)>& run) {
    const uint64_t seed = TestSeed();
    const int runs = ForEachUntilFalse([&](int k) { return run(k * kStride, seed + k); });
    EXPECT_GT(runs, 2 / kStride);
    std::cout << runs << " deaths\n";
  }
};

INSTANTIATE_TEST_SUITE_P(Shards, LiveMembersTest, testing::Values(1, 2),
                         testing::PrintToStringParamName());

TEST_P(LiveMembersTest, TheStoreGetsNoRequestWithoutFailures) {
  TestSites sites(Options({0, 1, 2}), 0, Sum);
  ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}));
  const int64_t requests = sites.store()->requests();
  ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}, 100));
  EXPECT_EQ(sites.store()->requests(), requests);
  ASSERT_TRUE(EndsWell(&sites, {0, 1, 2}));
  EXPECT_EQ(sites.job(0).shards[0].history.size(), 1u);
}

TEST_P(LiveMembersTest, ASiteDiesAtEveryMessageOfATransaction) {
  const int messages = shards() * (5 * 2 + shards() - 1);  // of a step: five to each peer
  AtEveryMessage([&](int number, uint64_t seed) {
    if (number >= 2 * messages) return false;
    // The site plans its crash itself, so that the count begins with a transaction.
    TestSites sites(Options({0, 1, 2}), seed, [&](const TestProcess& process) {
      int steps = 0;
      return SummingLoop(process).Run([&] {
        if (process.site != 1 || process.shard != 0 || ++steps != 2) return;
        process.plan({number / 2, /*in_change=*/false, /*is_whole=*/number % 4 < 2});
      });
    });
    return sites.AwaitCrash(1) && EndsWell(&sites, {0, 2});
  });
}

TEST_P(LiveMembersTest, ASecondSiteDiesAtEveryMessageOfTheChange) {
  for (const bool is_whole : {true, false}) {
    if (!is_whole && shards() == 1) continue;
    AtEveryMessage([&](int message, uint64_t seed) {
      TestSites sites(Options({0, 1, 2, 3}), seed, Sum);
      if (!sites.AwaitMembers({0, 1, 2, 3})) return false;
      sites.Plan(0, {message, /*in_change=*/true, is_whole});
      sites.Plan(2, {static_cast<int>(seed * 7 % 16)});
      return sites.AwaitCrash(0) && EndsWell(&sites, {1, 3}) &&
             LastMembers(sites.job(0)).size() == 4;
    });
  }
}

// Site 3 gets its state from site 0.
TEST_P(LiveMembersTest, TheJoinerItsDonorOrAnotherSiteDiesAtEveryMessageOfAJoin) {
  for (const int victim : {3, 0, 1}) {
    AtEveryMessage([&](int message, uint64_t seed) {
      TestSites sites(Options({0, 1, 2}), seed, Sum);
      if (!sites.AwaitMembers({0, 1, 2})) return false;
      const PlannedCrash crash{message, /*in_change=*/true};
      if (victim != 3) sites.Plan(victim, crash);
      sites.Start(3, victim == 3 ? std::optional(crash) : std::nullopt);
      return sites.AwaitCrash(victim) && EndsWell(&sites, {0, 1, 2, 3}) &&
             LastMembers(sites.job(victim)).size() < 4;
    });
  }
}

TEST_P(LiveMembersTest, ASiteReturnsWhileItsLossIsDecided) {
  AtEveryMessage([&](int message, uint64_t seed) {
    if (message >= 12) return false;
    TestSites sites(Options({0, 1, 2}), seed, Sum);
    if (!sites.AwaitMembers({0, 1, 2})) return false;
    sites.Plan(1, {message});
    if (!sites.AwaitCrash(1)) return false;
    sites.Start(1);
    return EndsWell(&sites, {0, 1, 2});
  });
}

TEST_P(LiveMembersTest, ADonorDiesBetweenThePiecesOfALargeDownload) {
  TestSites sites(Options({0, 1}), 0, [](const TestProcess& process) {
    SummingLoop loop(process);
    loop.padding_bytes = 5 << 20;
    loop.before_transfer = [&] {
      if (process.site == 0) process.plan({2});  // after the size and the first piece
    };
    return loop.Run();
  });
  ASSERT_TRUE(sites.AwaitMembers({0, 1}));
  sites.Start(2);
  EXPECT_TRUE(sites.AwaitCrash(0) && EndsWell(&sites, {1, 2}));
}

TEST_P(LiveMembersTest, ASumOfSeveralSlicesIsRepeatedFromItsInput) {
  for (const int message : {9, 3, 14}) {
    if (kStride > 1 && message != 9) break;
    TestSites sites(Options({0, 1, 2}), message, [&](const TestProcess& process) {
      SummingLoop loop(process);
      loop.elements = 7 * kLinkPieceBytes / sizeof(double) + 5;
      return loop.Run([&] {
        if (process.site == 1 && process.shard == 0 && loop.step() == 1) process.plan({message});
      });
    });
    EXPECT_TRUE(sites.AwaitCrash(1) && EndsWell(&sites, {0, 2}));
  }
}

TEST_P(LiveMembersTest, ALateSiteIsDroppedAndJoinsAgain) {
  MembershipOptions options = Options({0, 1, 2});
  options.grace = absl::Milliseconds(500);
  options.rules.min_workers = 2;
  std::promise<void> go_on;
  const std::shared_future<void> may_go_on = go_on.get_future();
  TestSites sites(options, 0, [&](const TestProcess& process) {
    int steps = 0;
    return SummingLoop(process).Run([&] {
      if (process.site == 2 && ++steps == 4) may_go_on.wait();
    });
  });
  const bool go_on_without = sites.AwaitMembers({0, 1});
  go_on.set_value();
  ASSERT_TRUE(go_on_without && sites.AwaitMembers({0, 1, 2}) && sites.Finish());
  ExpectEqualStates(sites);
  EXPECT_GE(JoinCount(sites.job(2)), 2);
}

TEST_P(LiveMembersTest, TooFewSitesWaitForAnother) {
  MembershipOptions options = Options({0, 1});
  options.rules.min_workers = 2;
  std::atomic<bool> is_alone = false;
  options.notify = [&](const std::string& news) {
    if (news.find("members are site 0; lost: site 1") != std::string::npos) is_alone = true;
  };
  TestSites sites(options, 0, Sum);
  ASSERT_TRUE(sites.AwaitMembers({0, 1}));
  sites.Kill(1);
  ASSERT_TRUE(sites.Await([&] { return is_alone.load(); }));
  sites.Start(3);
  ASSERT_TRUE(EndsWell(&sites, {0, 3}));
  for (const CompletedStep& step : sites.job(0).shards[0].steps) EXPECT_EQ(step.members.size(), 2u);
}

TEST_P(LiveMembersTest, ASiteLeavesAheadOfALaggingPeerWhichStillReachesThatStep) {
  MembershipOptions options = Options({0, 1});
  options.rules.min_workers = 2;
  options.finishes_step = true;
  std::promise<void> go_on;
  const std::shared_future<void> may_go_on = go_on.get_future();
  TestSites sites(options, 0, [&](TestProcess process) {
    process.should_continue = [&](int64_t step) {
      if (process.site == 1 && step == 4) may_go_on.wait();
      return step < 7;
    };
    SummingLoop loop(process);
    loop.interval = 4;
    return loop.Run();
  });
  const bool has_left = sites.Await([&] { return sites.job(0).shards[0].has_ended; });
  go_on.set_value();
  ASSERT_TRUE(has_left && sites.Finish());
  ExpectEqualStates(sites);
  EXPECT_EQ(sites.job(1).shards[0].steps.size(), 7u);
}

TEST_P(LiveMembersTest, TheWaitForASiteThatHasNotStartedOutlastsAllLimits) {
  MembershipOptions options = Options({0, 1});
  options.rules.min_workers = 2;
  options.rules.awaits_absent_sites = true;
  options.rules.timeout = absl::Milliseconds(1);
  options.rules.silence = absl::Milliseconds(1);
  std::atomic<int> messages = 0;
  options.notify = [&](const std::string& news) {
    messages += absl::StrContains(news, "for site 1 to start");
  };
  TestSites sites(options, 0, [](const TestProcess& process) {
    return process.site == 0 ? Sum(process) : absl::OkStatus();
  });
  EXPECT_TRUE(sites.Await([&] { return messages >= 3; }));
}

TEST_P(LiveMembersTest, BothSitesWarnOnceOfAPropertyInWhichTheyDiffer) {
  MembershipOptions options = Options({0, 1});
  std::atomic<int> warnings = 0;
  options.notify = [&](const std::string& news) {
    warnings += news == "site 1 differs from site 0 in the rate (high against low)";
  };
  TestSites sites(options, 0, [](const TestProcess& process) {
    live::Property rate;
    rate.set_name("the rate");
    rate.set_value(process.site == 0 ? "low" : "high");
    MembershipAgent* const agent = static_cast<LiveMembers*>(process.members)->agent();
    if (process.site != 2) agent->SetProperties({rate});
    return Sum(process);
  });
  ASSERT_TRUE(sites.AwaitMembers({0, 1}));
  EXPECT_EQ(warnings, 2);
  sites.Start(2);
  ASSERT_TRUE(EndsWell(&sites, {0, 1, 2}));
  EXPECT_EQ(warnings, 2);
}

TEST_P(LiveMembersTest, NotificationsOfChangesCanBeTurnedOff) {
  MembershipOptions options = Options({0, 1});
  options.notifies_changes = false;
  options.notify = [](const std::string& news) {
    EXPECT_EQ(news.find("the members are"), std::string::npos) << news;
  };
  TestSites sites(options, 0, Sum);
  EXPECT_TRUE(EndsWell(&sites, {0, 1}));
}

TEST_P(LiveMembersTest, AllSitesStartAgainOverTheStoreOfARunThatDiedInAChange) {
  AtEveryMessage([&](int message, uint64_t seed) {
    if (message >= 6) return false;
    TestSites sites(Options({0, 1, 2}), seed, Sum);
    if (!sites.AwaitMembers({0, 1, 2})) return false;
    for (const int site : {0, 1}) sites.Plan(site, {message, /*in_change=*/true});
    sites.Kill(2);
    if (!sites.Await([&] { return sites.job(0).is_killed || sites.job(1).is_killed; }))
      return false;
    for (const int site : {0, 1}) sites.Kill(site);
    for (const int site : {2, 1, 0}) sites.Start(site);
    if (!sites.AwaitMembers({0, 1, 2}) || !sites.Finish()) return false;
    ExpectEqualStates(sites, /*first_job=*/3);
    EXPECT_EQ(sites.job(0).shards[0].steps[0].step, 0);
    return true;
  });
}

TEST_P(LiveMembersTest, AllSitesStartAgainOverTheStoreOfAFinishedRun) {
  TestSites sites(Options({0, 1}), 0, Sum);
  ASSERT_TRUE(EndsWell(&sites, {0, 1}));
  for (const int site : {0, 1}) sites.Start(site);
  ASSERT_TRUE(EndsWell(&sites, {0, 1}));
  EXPECT_EQ(sites.job(1).shards[0].steps[0].step, 0);
  EXPECT_EQ(sites.job(1).shards[0].history.size(), 1u);
}

TEST_P(LiveMembersTest, TheOthersContinueWhenASiteHasFinished) {
  TestSites sites(Options({0, 1, 2}), 1, Sum);
  ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}));
  sites.EndEarly(0);
  ASSERT_TRUE(EndsWell(&sites, {1, 2}));
  EXPECT_THAT(sites.job(1).shards[0].history.back().lost(), ElementsAre(0));
}

TEST_P(LiveMembersTest, ASiteDiesAtEveryMessageOfTheLastStep) {
  AtEveryMessage([&](int message, uint64_t seed) {
    TestSites sites(Options({0, 1, 2}), seed, [&](TestProcess process) {
      process.should_continue = [](int64_t step) { return step < 1; };
      return SummingLoop(process).Run([&] {
        if (process.site == 1 && process.shard == 0) process.plan({message});
      });
    });
    if (!sites.Finish()) return false;
    ExpectEqualStates(sites);
    for (const int site : {0, 2}) EXPECT_EQ(sites.job(site).shards.back().steps.size(), 1u);
    return sites.job(1).is_killed;
  });
}

TEST_P(LiveMembersTest, WhileTheStoreIsDownTrainingContinuesAndChangesWait) {
  TestSites sites(Options({0, 1, 2}), 0, Sum);
  ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}));
  sites.store()->SetUnavailable(true);
  const int64_t requests = sites.store()->requests();
  sites.Start(3);
  ASSERT_TRUE(sites.Await([&] { return sites.store()->requests() == requests + shards(); }));
  ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}, 10));
  sites.Kill(1);
  ASSERT_TRUE(sites.Await([&] { return sites.store()->requests() >= requests + 3 * shards(); }));
  sites.store()->SetUnavailable(false);
  EXPECT_TRUE(EndsWell(&sites, {0, 2, 3}));
}

TEST_P(LiveMembersTest, ASiteBehindAClosedPortIsNoMemberUntilThatOpens) {
  MembershipOptions options = Options({0, 1});
  options.rules.first_backoff = absl::Milliseconds(50);
  std::atomic<bool> has_long_pauses = false;
  options.notify = [&](const std::string& news) {
    if (!absl::EndsWith(news, "It tries again in 0.1 s")) return;
    EXPECT_THAT(news,
                testing::StartsWith("site 2 is not admitted: site 1 cannot connect to site 2 at"));
    has_long_pauses = true;
  };
  TestSites sites(options, 0, Sum);
  ASSERT_TRUE(sites.AwaitMembers({0, 1}));
  sites.Block(1, 2);
  sites.Start(2);
  ASSERT_TRUE(sites.Await([&] { return has_long_pauses.load(); }));
  sites.Heal();
  ASSERT_TRUE(EndsWell(&sites, {0, 1, 2}));
  for (const auto& change : sites.job(0).shards[0].history) EXPECT_EQ(change.lost_size(), 0);
}

TEST_P(LiveMembersTest, AJoinerReadsFewKeysOfAnOldRunAndKnowsItsWholeHistory) {
  TestSites sites(Options({0, 1}), 0, Sum);
  for (int returns = 0; returns < 24; ++returns) {
    ASSERT_TRUE(sites.AwaitMembers({0, 1}));
    sites.Kill(1);
    ASSERT_TRUE(sites.AwaitMembers({0}));
    sites.Start(1);
  }
  ASSERT_TRUE(EndsWell(&sites, {0, 1}));
  // Fourteen slots with three keys of their own, and a report and a probe result of each process.
  const size_t bound = 14 * (3 + 2 * 2 * shards());
  EXPECT_LE(sites.store()->largest_reading(), bound);
  EXPECT_GT(sites.store()->names().size(), 2 * bound);
  EXPECT_EQ(sites.job(1).shards[0].history.size(), sites.job(0).shards[0].history.size());
}

TEST_P(LiveMembersTest, AnObserverSeesWhoIsAwaitedAndCanGiveItUp) {
  MembershipOptions options = Options({0, 1});
  options.rules.awaits_members = true;
  std::atomic<bool> waits = false;
  options.notify = [&](const std::string& news) {
    if (absl::StrContains(news, "for site 1, which may have a later state")) waits = true;
  };
  TestSites sites(options, 0, Sum);
  ASSERT_TRUE(sites.AwaitMembers({0, 1}));
  RunObserver observer(sites.ConnectToStore());
  EXPECT_TRUE(
      absl::IsFailedPrecondition(observer.GiveUp(observer.Query(absl::Minutes(1)).value())));
  for (const int site : {0, 1}) sites.Kill(site);
  sites.Start(0);
  ASSERT_TRUE(sites.Await([&] { return waits.load(); }));
  RunView view;
  while (view.statuses.empty()) view = observer.Query(absl::Milliseconds(100)).value();
  EXPECT_THAT(view.statuses.at(0).awaited(), ElementsAre(1));
  ASSERT_EQ(observer.GiveUp(view), absl::OkStatus());
  EXPECT_TRUE(sites.AwaitMembers({0}));
}

}  // namespace
}  // namespace starling
