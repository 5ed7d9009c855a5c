#include "experiments/plan/check_experiment.h"

#include <string>
#include <vector>

#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/algorithm.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

Experiment Valid() {
  Experiment config;
  config.set_workers(1);
  config.set_workers_per_node(1);
  config.mutable_algorithm()->set_name("ad_psgd");
  config.mutable_train()->set_max_steps(1);
  config.mutable_train()->set_local_batch_size(1);
  config.mutable_train()->set_micro_batches(1);
  config.mutable_mixing()->set_every_steps(1);
  return config;
}

std::vector<std::string> ProblemsOf(const Experiment& config, AlgorithmFacts facts) {
  facts.needs_topology = false;
  std::vector<Problem> problems;
  CheckExperiment(config, facts, &problems);
  std::vector<std::string> texts;
  for (const Problem& problem : problems) texts.push_back(problem.message);
  return texts;
}

// Programs without CUDA do not even know the backend "nccl", so this begins after names are known.
TEST(CheckExperiment, CardsAreNotForWhoNeverWaitsOrSolvesForLayers) {
  Experiment config = Valid();
  AlgorithmFacts facts;
  config.mutable_backend()->set_name("nccl");
  EXPECT_THAT(ProblemsOf(config, facts), IsEmpty());
  facts.never_waits = true;
  EXPECT_THAT(ProblemsOf(config, facts),
              ElementsAre("backend is \"nccl\", whose GPUs wait for each other; algorithm "
                          "\"ad_psgd\" never waits: use \"threads\", \"mpi\", \"tcp\" or \"sim\""));
  facts.never_waits = false;
  facts.solves_layers = true;
  config.mutable_algorithm()->set_name("dssfn");
  EXPECT_THAT(
      ProblemsOf(config, facts),
      ElementsAre("backend is \"nccl\", which trains on GPUs; algorithm \"dssfn\" solves for "
                  "layers on the host: use \"threads\", \"mpi\" or \"tcp\""));
  config.mutable_backend()->set_name("tcp");
  EXPECT_THAT(ProblemsOf(config, facts), IsEmpty());
}

TEST(CheckExperiment, MoreStagesThanWorkersAreRefused) {
  Experiment config = Valid();
  config.mutable_pipeline()->set_stages(3);
  EXPECT_THAT(ProblemsOf(config, {}),
              ElementsAre("pipeline.stages is 3, but workers is only 1; it must be at most 1"));
}

TEST(CheckExperiment, BatchesAreSharedByReplicas) {
  Experiment config = Valid();
  config.set_workers(6);
  config.mutable_pipeline()->set_stages(2);
  config.mutable_train()->clear_local_batch_size();
  config.mutable_train()->set_global_batch_size(8);
  EXPECT_THAT(ProblemsOf(config, {}),
              ElementsAre("train.global_batch_size is 8, which 3 replicas do not divide; nearest: "
                          "6 or 9"));
  config.mutable_train()->set_global_batch_size(9);
  config.mutable_train()->set_micro_batches(2);
  EXPECT_THAT(ProblemsOf(config, {}),
              ElementsAre("train.micro_batches is 2, which does not divide the 3 examples of a "
                          "replica's batch"));
}

TEST(CheckExperiment, SaysWhatRunsThatLoseWorkersNeed) {
  Experiment config = Valid();
  config.set_min_workers(1);
  config.mutable_mixing()->set_timeout_seconds(60);
  config.mutable_checkpoint()->set_keep(1);
  EXPECT_THAT(ProblemsOf(config, {}), IsEmpty());
  config.set_min_workers(2);
  config.mutable_mixing()->set_timeout_seconds(5);
  config.mutable_checkpoint()->set_keep(0);
  EXPECT_THAT(ProblemsOf(config, {}),
              ElementsAre("min_workers is 2, but workers is only 1; it must be at most 1",
                          HasSubstr("timeout_seconds is 5; with min_workers it must be at least 8"),
                          HasSubstr("checkpoint.keep is 0, but a run with min_workers")));
}

}  // namespace
}  // namespace starling
