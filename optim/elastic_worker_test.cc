#include "optim/elastic_worker.h"

#include <atomic>
#include <cstdint>
#include <deque>
#include <future>
#include <iostream>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "comm/backend.h"
#include "comm/live/replayed_members.h"
#include "comm/live/testing/test_sites.h"
#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/testing/elastic_loop.h"

namespace starling {
namespace {

const Compressor* SummableCompressor() {
  static const Compressor* const compressor =
      CreateFromText<Compressor>("random_k", "fraction: 0.5 all_reduce: true")->release();
  return compressor;
}

std::map<std::string, ElasticMethod> Methods() {
  std::map<std::string, ElasticMethod> all;
  const auto add = [&](const char* name, const char* algorithm, const char* config, int every,
                       const char* topology = nullptr) -> ElasticMethod& {
    ElasticMethod& method = all[name] = {algorithm, config};
    method.mixing.every_steps = every;
    method.is_shared = topology == nullptr;
    if (topology != nullptr) method.topology = TestTopology(topology, TestSites::kRanks);
    return method;
  };
  const Compressor* const halving = &HalvingCompressor();
  add("allreduce", "allreduce", "", 1);
  add("allreduce_without_overlap", "allreduce", "", 1).mixing.overlap = false;
  add("allreduce_in_bf16", "allreduce", "", 1).mixing.precision = DType::kBF16;
  add("allreduce_compressed", "allreduce", "", 1).mixing.compressor = halving;
  add("powersgd", "powersgd", "rank: 1 start_step: 1 products: 2", 1);
  add("powersgd_one_product", "powersgd", "rank: 1 start_step: 1", 1);
  add("diloco", "diloco", "", 2);
  add("diloco_compressed", "diloco", "", 2).mixing.compressor = halving;
  add("diloco_summable", "diloco", "", 2).mixing.compressor = SummableCompressor();
  add("diloco_streaming", "diloco", "fragments: 2 delay: 1 blend: 0.5", 3);
  add("diloco_eager", "diloco", "eager: true outer_momentum: 0.3", 2).is_shared = false;
  add("diloco_tokens", "diloco", "", 2).counts_tokens = true;
  add("diloco_screened", "diloco", "reject_above: 10", 2).mixing.compressor = halving;
  add("diloco_norms", "diloco", "norm_penalty: 1 outer_clip_norm: 0.5", 2);
  add("overlapped", "overlapped_diloco", "", 2).counts_tokens = true;
  add("overlapped_compressed", "overlapped_diloco", "", 2).mixing.compressor = halving;
  all["overlapped_compressed"].counts_tokens = true;
  add("overlapped_delayed", "overlapped_diloco", "delay: 1", 3).mixing.compressor = halving;
  const char* const streamed =
      "fragments: 8 scale_inner_lr: true outer_momentum: 0.6 row_weights: true";
  add("overlapped_streamed", "overlapped_diloco", streamed, 8).counts_tokens = true;
  add("local_sgd", "local_sgd", "start_step: 3", 2);
  add("parameter_average", "local_sgd", "average_parameters: true", 2);
  add("slowmo", "slowmo", "", 2).optimizer = "sgd";
  add("gossip", "gossip", "", 1, "ring");
  add("gossip_in_place", "gossip", "", 2, "ring").mixing.may_send_x = true;
  add("gossip_stale", "gossip", "", 1, "ring").mixing.staleness = 1;
  add("gossip_rounds", "gossip", "order: ATC", 1, "directed_ring").mixing.rounds = 2;
  add("gossip_compressed", "gossip", "order: ATC", 1, "ring").mixing.compressor = halving;
  add("gossip_groups", "gossip", "", 1, "pairs");
  add("gossip_summable", "gossip", "", 1, "complete").mixing.compressor = SummableCompressor();
  add("noloco", "noloco", "", 2, "pairs");
  add("gradient_tracking", "gradient_tracking", "", 1, "ring").optimizer = "sgd";
  add("d2", "d2", "", 1, "ring").optimizer = "sgd";
  add("qg_dsgdm", "qg_dsgdm", "", 1, "ring").optimizer = "sgd";
  return all;
}

MembershipOptions OptionsFor(const ElasticMethod& method, std::vector<int> sites, int shards) {
  const auto algorithm = CreateFromText<Algorithm>(method.algorithm, method.config).value();
  MembershipOptions options = TestSites::Options(std::move(sites), shards);
  options.gossips = method.topology != nullptr;
  options.rules.interval = method.mixing.every_steps;
  options.rules.catches_up = algorithm->catch_up() != nullptr;
  return options;
}

TestSites::Loop LoopOf(const ElasticMethod& method) {
  return [&method](const TestProcess& process) { return RunElasticLoop(method, process); };
}

// Expects that the history gives each site that lives the bits of its steps since it last joined.
void ExpectReplay(const ElasticMethod& method, const TestSites& sites, int witness) {
  const TestJob& live = sites.job(witness);
  const auto shards = static_cast<int>(live.shards.size());
  Faults history;
  history.mutable_change()->Add(live.shards[0].history.begin(), live.shards[0].history.end());
  std::deque<ShardSum> sums;
  for (int site = 0; site < TestSites::kRanks; ++site) sums.emplace_back(shards);
  std::vector<std::map<int64_t, uint64_t>> digests(TestSites::kRanks * shards);
  const auto replay = [&](int shard) {
    const auto body = [&](Communicator* world) -> absl::Status {
      const int site = world->rank();
      ASSIGN_OR_RETURN(const auto members, MakeReplayedMembers(history, world, shard));
      const auto should_continue = [&](int64_t step) { return step < live.end; };
      const auto note = [&](const CompletedStep& made) {
        digests[site * shards + shard][made.step] = made.own_digest;
      };
      return RunElasticLoop(method,
                            {site, shard, members.get(), &sums[site], should_continue, note, {}});
    };
    // A worker keeps its core while it waits for its siblings, so each needs one.
    const auto backend =
        CreateFromText<Backend>("threads", "", {TestSites::kRanks, 1, TestSites::kRanks}).value();
    EXPECT_EQ(backend->Run(body), absl::OkStatus());
  };
  {
    std::vector<std::future<void>> worlds(shards);
    for (int shard = 0; shard < shards; ++shard) {
      worlds[shard] = std::async(std::launch::async, replay, shard);
    }
  }
  for (const TestJob& job : sites.jobs()) {
    for (int shard = 0; shard < shards && !job.is_killed; ++shard) {
      const std::vector<CompletedStep>& steps = job.shards[shard].steps;
      for (auto made = steps.rbegin(); made != steps.rend(); ++made) {
        ASSERT_EQ(digests[job.site * shards + shard][made->step], made->own_digest)
            << "site " << job.site << " in step " << made->step << " of "
            << history.ShortDebugString();
        if (made->is_first) break;
      }
    }
  }
}

bool EndsAndReplays(const ElasticMethod& method, TestSites* sites,
                    const std::vector<int>& members) {
  if (!sites->AwaitMembers(members, 4) || !sites->Finish()) return false;
  ExpectEqualStates(*sites);
  const int witness = *absl::c_find_if(members, [&](int i) { return !sites->job(i).is_killed; });
  ExpectReplay(method, *sites, witness);
  return true;
}

class ElasticMethodTest : public testing::TestWithParam<std::string> {
 protected:
  const ElasticMethod method_ = Methods().at(GetParam());
};

std::vector<std::string> MethodNames() {
  std::vector<std::string> names;
  for (const auto& [name, method] : Methods()) names.push_back(name);
  return names;
}

INSTANTIATE_TEST_SUITE_P(All, ElasticMethodTest, testing::ValuesIn(MethodNames()),
                         [](const auto& info) { return info.param; });

TEST_P(ElasticMethodTest, GoesThroughADeathAReturnAndAJoinAndReplays) {
  ForEachUntilFalse([&](int run) {
    if (run >= 2) return false;
    const int seed = TestSeed() + run;
    TestSites sites(OptionsFor(method_, {0, 1, 2}, /*shards=*/1 + run), seed, LoopOf(method_));
    if (!sites.AwaitMembers({0, 1, 2}, 4)) return false;
    sites.Plan(1, {seed % 16});
    if (!sites.AwaitCrash(1) || !sites.AwaitMembers({0, 2})) return false;
    sites.Start(1);
    if (!sites.AwaitMembers({0, 1, 2})) return false;
    sites.Plan(0, {seed % 13, /*in_change=*/true});  // the donor
    sites.Start(3);
    if (!sites.AwaitCrash(0) || !EndsAndReplays(method_, &sites, {1, 2, 3})) return false;
    EXPECT_EQ(JoinCount(sites.job(2)), 1);
    return true;
  });
}

TEST(ElasticWorkerTest, EveryAlgorithmThatSurvivesCutsIsTested) {
  std::set<std::string> tested;
  for (const auto& [name, method] : Methods()) tested.insert(method.algorithm);
  for (const std::string& name : Registry<Algorithm>::Global().Names()) {
    const auto algorithm = CreateFromText<Algorithm>(name, "");
    EXPECT_EQ(algorithm.ok() && (*algorithm)->facts().survives_cuts, tested.count(name) > 0)
        << name;
  }
}

TEST(ElasticWorkerTest, TheJoinerOrItsDonorDiesAtEveryMessageOfAJoin) {
  for (const char* name : {"diloco_compressed", "gossip"}) {
    const ElasticMethod method = Methods().at(name);
    for (const int victim : {2, 0}) {
      const int runs = ForEachUntilFalse([&](int message) {
        if (message >= 48) return false;  // A DiLoCo donor sends ever more while it is fed from.
        TestSites sites(OptionsFor(method, {0, 1}, 1), TestSeed() + message, LoopOf(method));
        if (!sites.AwaitMembers({0, 1})) return false;
        const PlannedCrash death{message, /*in_change=*/true};
        if (victim == 0) sites.Plan(0, death);
        sites.Start(2, victim == 2 ? std::optional(death) : std::nullopt);
        return sites.AwaitCrash(victim) && EndsAndReplays(method, &sites, {0, 1, 2}) &&
               LastMembers(sites.job(victim)).size() < 3;
      });
      std::cout << runs << " deaths\n";
    }
  }
}

TEST(ElasticWorkerTest, ADilocoJoinerCatchesUpWhileTheOthersTrain) {
  for (const char* name : {"diloco_norms", "diloco_screened", "diloco_summable", "diloco_streaming",
                           "overlapped_compressed", "overlapped_delayed", "overlapped_streamed"}) {
    SCOPED_TRACE(name);
    const ElasticMethod plain = Methods().at(name);
    ElasticMethod method = plain;
    std::promise<void> release;
    const std::shared_future<void> released = release.get_future();
    std::atomic<int> fed = 0;
    method.on_fed_step = [&] { ++fed; };
    method.before_download = [&](int site) {
      if (site == 2) released.wait();
    };
    TestSites sites(OptionsFor(method, {0, 1}, 1), TestSeed(), LoopOf(method));
    ASSERT_TRUE(sites.AwaitMembers({0, 1}));
    sites.Start(2);
    const bool have_trained = sites.Await([&] { return fed >= 3; });
    release.set_value();
    ASSERT_TRUE(have_trained && EndsAndReplays(plain, &sites, {0, 1, 2}));
  }
}

// Site 2 gets its state from site 0, and then from site 1.
TEST(ElasticDownloadTest, BeginsAnewIfTheDonorDiesInTheMiddleOfARecord) {
  ElasticMethod method = Methods().at("allreduce");
  for (int i = 0; i < 3 << 20; ++i) method.ballast.push_back(static_cast<char>(i % 251));
  for (const int message : {12, 16, 20}) {
    TestSites sites(OptionsFor(method, {0, 1}, 1), /*seed=*/0, [&](const TestProcess& process) {
      ElasticMethod own = method;
      own.before_transfer = [&] {
        if (process.site == 0) process.plan({message});
      };
      return RunElasticLoop(own, process);
    });
    ASSERT_TRUE(sites.AwaitMembers({0, 1}));
    sites.Start(2);
    ASSERT_TRUE(sites.AwaitCrash(0) && sites.AwaitMembers({1, 2}) && sites.Finish());
    ExpectEqualStates(sites);
  }
}

// In "gossip_groups" site 0 waits for site 1, which waits for the late site.
TEST(ElasticWorkerTest, ALateSiteRejoinsAndThatReplays) {
  const std::vector<std::string> names = {"diloco_streaming", "diloco_screened", "gossip",
                                          "gossip_groups"};
  ForEachUntilFalse([&](size_t run) {
    if (run >= names.size()) return false;
    const ElasticMethod plain = Methods().at(names[run]);
    ElasticMethod method = plain;
    std::promise<void> release;
    const std::shared_future<void> released = release.get_future();
    method.gradient_factor = [&](int site, int64_t step) {
      if (site == 2 && step == 8) released.wait();
      return 1;
    };
    MembershipOptions options = OptionsFor(method, {0, 1, 2}, 2);
    options.grace = absl::Seconds(1);
    options.rules.min_workers = 2;
    TestSites sites(options, TestSeed(), LoopOf(method));
    const bool go_on_without = sites.AwaitMembers({0, 1});
    release.set_value();
    return go_on_without && EndsAndReplays(plain, &sites, {0, 1, 2});
  });
}

TEST(ElasticWorkerTest, ASpoiledSiteGetsNoWeightAndRecovers) {
  for (const double factor : {1e6, std::numeric_limits<double>::quiet_NaN()}) {
    ElasticMethod method = Methods().at("diloco_screened");
    method.optimizer = "sgd";
    method.gradient_factor = [&](int site, int64_t step) {
      return site == 1 && step == 2 ? factor : 1;
    };
    std::vector<AverageOutcome> outcomes;
    method.after_step = [&](int site, const AverageOutcome& outcome) {
      if (site == 1) outcomes.push_back(outcome);
    };
    TestSites sites(OptionsFor(method, {0, 1, 2}, 1), 0, LoopOf(method));
    ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}, 6) && sites.Finish());
    ExpectEqualStates(sites);
    EXPECT_THAT(outcomes[3].shares, testing::ElementsAre(0.5, 0, 0.5, 0));
    EXPECT_EQ(outcomes[5].shares[1], 1.0 / 3);
    EXPECT_EQ(outcomes[5].rejections, 1);
  }
}

// Notes the squared norm of the error feedback, and whether any state lies on the device.
class StateSurvey final : public StateVisitor {
 public:
  absl::Status Visit(absl::string_view name, Buffer state) override {
    if (IsErrorFeedback(name)) left_out += ops::Dot(state, state);
    is_on_device |= state.place == Place::kDevice;
    return absl::OkStatus();
  }
  absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }

  double left_out = 0;
  bool is_on_device = false;
};

StateSurvey Survey(Engine* engine) {
  StateSurvey survey;
  EXPECT_EQ(engine->algorithm()->VisitState(&survey), absl::OkStatus());
  return survey;
}

TEST(ElasticWorkerTest, AJoinerInheritsNoErrorFeedback) {
  for (const char* name : {"allreduce_compressed", "powersgd", "diloco_compressed"}) {
    ElasticMethod method = Methods().at(name);
    method.on_entrance = [&](int, Engine* engine) {
      EXPECT_EQ(Survey(engine).left_out, 0) << name;
    };
    TestSites sites(OptionsFor(method, {0, 1}, 1), 0, LoopOf(method));
    ASSERT_TRUE(sites.AwaitMembers({0, 1}, 4));
    sites.Start(2);
    ASSERT_TRUE(sites.AwaitMembers({0, 1, 2}) && sites.Finish());
  }
}

TEST(ElasticWorkerTest, AnOuterStepOnTheHostKeepsNothingOnTheDeviceAndChangesNoBit) {
  for (const char* name : {"diloco_screened", "diloco_streaming", "diloco_eager", "noloco"}) {
    SCOPED_TRACE(name);
    ElasticMethod on_host = Methods().at(name);
    on_host.optimizer = "";
    ElasticMethod method = on_host;
    method.place = Place::kDevice;
    method.mixing.outer_step_on_host = true;
    method.on_entrance = [](int, Engine* engine) { EXPECT_FALSE(Survey(engine).is_on_device); };
    TestSites sites(OptionsFor(method, {0, 1}, 1), 0, LoopOf(method));
    ASSERT_TRUE(sites.AwaitMembers({0, 1}, 4));
    sites.Start(2);
    ASSERT_TRUE(EndsAndReplays(on_host, &sites, {0, 1, 2}));
  }
}

TEST(ElasticWorkerTest, AHistoryThatNoRunCanHaveRecordedIsRefused) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"", "the history is empty"},
      {"change { worker: [0, 0] }", "faults.change[0]: its workers must be listed in order"},
      {"change { worker: [0, 1] }", "it has worker 1, and the processes form only 1"},
      {"change { worker: 0 join { worker: 0 donor: 0 } }", "from one that stays"},
      {"change { worker: 0 at_step: 2 } change { worker: 0 }", "it lies before the previous one"},
      {"change { worker: 0 } change { worker: 0 lost: 0 }", "does not follow from the previous"}};
  const auto body = [&](Communicator* world) {
    for (const auto& [text, message] : cases) {
      Faults history;
      EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &history));
      EXPECT_THAT(MakeReplayedMembers(history, world, 0).status().ToString(),
                  testing::HasSubstr(message));
    }
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(1, 1, body), absl::OkStatus());
}

}  // namespace
}  // namespace starling
