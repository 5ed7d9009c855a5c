#include "experiments/commands/prediction/predict_input.h"

#include <fstream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "core/files/test_files.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

absl::StatusOr<PredictionInput> Read(const std::vector<std::string>& line) {
  PredictionInputOptions options;
  Flags flags;
  options.AddTo(&flags);
  const auto arguments = flags.Parse({"predict", "", "", ""}, line);
  EXPECT_TRUE(arguments.ok()) << arguments.status();
  return ReadPredictionInput(options, BuiltInConfig());
}

TEST(PredictionInput, FlagsAloneAreEnough) {
  const auto input =
      Read({"--cluster=nvlink_island", "--workers=64", "--workers_per_node=4",
            "--model_bytes=252.6e6", "--buckets_mb=26.3,26.3,26.3,26.3,26.3,26.3,94.8"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->workers, 64);
  EXPECT_EQ(input->cluster.workers_per_node(), 4);
  EXPECT_EQ(input->model.bucket_size(), 7);
  EXPECT_NEAR(input->model.bucket(6).mb(), 94.8, 1e-9);
  EXPECT_EQ(input->model.fixed_ms(), 100);
  ASSERT_EQ(input->notes.size(), 1u);
  EXPECT_EQ(input->notes[0],
            "computing is assumed to take 100 ms per step; say --compute_ms or --model");
  EXPECT_TRUE(input->config.mixing().overlap());
  EXPECT_EQ(input->config.algorithm().name(), "gossip");
}

TEST(PredictionInput, ProfilesOfTheCluster) {
  auto input = Read({"--cluster=t4_infiniband", "--workers=32"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->model.name(), "transformer_base");
  EXPECT_EQ(input->cluster.workers_per_node(), 8);
  EXPECT_TRUE(input->notes.empty());
  input = Read({"--cluster=t4_infiniband", "--parameters=126.3e6", "--compute_ms=80"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_NEAR(input->model.bucket(6).mb(), 2 * 94.8, 1e-9);
  EXPECT_EQ(input->model.bucket(6).backward_share(), 0.14);
  EXPECT_EQ(input->model.fixed_ms(), 80);
  EXPECT_EQ(input->model.scaled_ms(), 0);
  const auto unknown = Read({"--cluster=t4_infiniband", "--model=bert"});
  EXPECT_TRUE(absl::StrContains(unknown.status().message(), "it has them for: transformer_base"))
      << unknown.status();
}

TEST(PredictionInput, ConfigsTrainableOrNot) {
  const std::string file = NewDirectory() + "/e.textproto";
  std::ofstream(file) << "workers: 4 workers_per_node: 2 topology { name: 'ring' } "
                         "mixing { every_steps: 3 }";
  auto input = Read({"--cluster=laptop", "--config=" + file, "--model_bytes=50e6"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->workers, 4);
  EXPECT_EQ(input->cluster.workers_per_node(), 2);
  EXPECT_EQ(input->config.mixing().every_steps(), 3);
  EXPECT_EQ(input->model.bucket_size(), 16);  // as a run would cut the model
  input = Read(
      {"--cluster=laptop", "--config=" + file, "--model_bytes=50e6", "--set=train.bucket_mb=25"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->model.bucket_size(), 2);
  input = Read({"--cluster=laptop", "--config=" + file, "--model_bytes=50e6", "--workers=6"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->workers, 6);
  EXPECT_FALSE(Read({"--cluster=laptop", "--config=" + file}).ok());

  const std::string whole = NewDirectory() + "/w.textproto";
  std::ofstream(whole) << "workers: 2 topology { name: 'ring' } model { name: 'quadratic' } "
                          "dataset { name: 'no_data' } train { local_batch_size: 1 max_steps: 9 }";
  input = Read({"--cluster=laptop", "--config=" + whole, "--set", "workers=4"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->workers, 4);
  EXPECT_EQ(input->cluster.workers_per_node(), 4);
  // The config does not say how many workers are on a machine, and here it is one.
  input = Read({"--cluster=dtfm_4_worldwide", "--config=" + whole});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->cluster.workers_per_node(), 1);
  EXPECT_EQ(input->model.name(), "quadratic");
  EXPECT_GT(ModelMb(input->model), 0);
}

// A run knows in which steps its workers mix. Without one, a note says what is left aside.
TEST(PredictionInput, LearningRatesSayHowRarelyWorkersMix) {
  const std::string file = NewDirectory() + "/e.textproto";
  std::ofstream(file) << "workers: 2 topology { name: 'ring' } model { name: 'quadratic' } "
                         "dataset { name: 'no_data' } train { local_batch_size: 1 max_steps: 9 } "
                         "optimizer { name: 'sgd' config { lr: 0.1 } } mixing { qsr_alpha: 0.18 }";
  auto input = Read({"--cluster=laptop", "--config=" + file});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_EQ(input->mixing_interval, 9 / 3.0);  // after steps 1, 4 and 7
  input = Read({"--cluster=laptop", "--config=" + file, "--model_bytes=50e6"});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_FALSE(input->mixing_interval);
  EXPECT_TRUE(absl::StartsWith(input->notes.back(), "mixing.qsr_alpha is left aside: how rarely"));
}

TEST(PredictionInput, StagesMakeAWholeModelAndHandOnActivations) {
  const std::string file = NewDirectory() + "/e.textproto";
  std::ofstream(file) << "workers: 4 algorithm { name: 'gossip' } topology { name: 'ring' } "
                         "model { name: 'paced' config { parameters: 100000 activation_mb: 2 } } "
                         "dataset { name: 'no_data' } train { local_batch_size: 3 max_steps: 9 } "
                         "pipeline { stages: 2 }";
  const auto input = Read({"--cluster=laptop", "--config=" + file});
  ASSERT_TRUE(input.ok()) << input.status();
  EXPECT_NEAR(ModelMb(input->model), 0.4, 1e-3);  // The padding of tensors counts.
  ASSERT_EQ(input->stages.size(), 2u);
  EXPECT_EQ(4 * input->stages[0].outputs * input->examples, 6'000'000);  // bytes
}

TEST(PredictionInput, MistakesAreAnswered) {
  const auto said = [](const std::vector<std::string>& line) {
    return std::string(Read(line).status().message());
  };
  EXPECT_TRUE(absl::StartsWith(said({}), "which cluster? --cluster=NAME_OR_FILE; there are: a100"));
  EXPECT_TRUE(absl::StartsWith(said({"--cluster=laptops"}), "no cluster and no file \"laptops\""));
  EXPECT_EQ(said({"--cluster=laptop"}),
            "cluster \"laptop\" has no model profile: say --model_bytes=N, or --model=FILE, or "
            "give a config");
  EXPECT_EQ(said({"--cluster=laptop", "--model_bytes=-1"}), "--model_bytes=-1: more than 0");
  EXPECT_EQ(said({"--cluster=laptop", "--parameters=0"}), "--parameters=0: more than 0");
  EXPECT_EQ(said({"--cluster=laptop", "--parameters=1", "--model_bytes=4"}),
            "give either --model_bytes or --parameters");
  EXPECT_TRUE(absl::StrContains(
      said({"--cluster=dtfm_0_data_center", "--workers=128", "--model_bytes=1e6"}),
      "has 8 machines; 128 workers, 8 per machine, need 16"));
  EXPECT_EQ(said({"--cluster=laptop", "--model_bytes=1e6", "--buckets_mb=1,x"}),
            "--buckets_mb=1,x: \"x\" is no size in MB; say 25 or 26.3,26.3,94.8");
  EXPECT_EQ(said({"--cluster=laptop", "--set=workers=3"}),
            "--set changes a config: --config=FILE is missing");
}

TEST(BucketsMb, CutOrListed) {
  EXPECT_EQ(*BucketsMb("25", 60), (std::vector<double>{25, 25, 10}));
  EXPECT_EQ(*BucketsMb("1,3", 0), (std::vector<double>{1, 3}));
  EXPECT_EQ(*BucketsMb("1,3", 8), (std::vector<double>{2, 6}));
}

}  // namespace
}  // namespace starling
