// Every registered algorithm over every registered topology verifies, where it is legal. So it does
// on backend "nccl", unless its workers never wait for each other.
#include <fstream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/registry.h"
#include "core/test_sample.h"
#include "experiments/plan/plan.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/training/rehearsal/rehearsal.h"
#include "gtest/gtest.h"
#include "optim/algorithm.h"
#include "topology/topology.h"

namespace starling {
namespace {

// The config of topology `name`: a star, for the one that does nothing without a file, and a ring
// and an average in turn, for the one that does nothing without parts.
std::string TopologyText(const std::string& name, int workers) {
  if (name == "sequence") {
    return "name: \"sequence\" config { part { topology { name: \"ring\" } rounds: 2 } "
           "part { topology { name: \"complete\" } } }";
  }
  if (name != "from_file") return absl::StrCat("name: \"", name, "\"");
  const std::string path = absl::StrCat(testing::TempDir(), "/star_", workers, ".txt");
  std::ofstream file(path);
  for (int i = 1; i < workers; ++i) file << "0 " << i << "\n";
  return absl::StrCat("name: \"from_file\" config { path: \"", path, "\" }");
}

// The config of algorithm `name`. With its default of 100 iterations in each step dssfn would take
// most of the time.
std::string AlgorithmText(const std::string& name) {
  return absl::StrCat("name: \"", name, "\"", name == "dssfn" ? " config { iterations: 2 }" : "");
}

// Verifies; returns whether the plan was legal at all.
bool Verifies(const std::string& text, bool on_cards, std::vector<std::string>* said) {
  SCOPED_TRACE(text);
  Experiment config;
  TextLocations locations;
  std::vector<std::string> notes;
  EXPECT_EQ(ParseText(absl::StrCat(text,
                                   " model { name: \"quadratic\" } dataset { name: \"no_data\" } "
                                   "train { local_batch_size: 1 max_steps: 1000 }"),
                      "e.txt", &config, &locations),
            absl::OkStatus());
  EXPECT_EQ(ResolveExperiment(locations, &config, &notes), absl::OkStatus());
  const auto plan = MakePlan(config, locations);
  if (!plan.ok()) {
    EXPECT_TRUE(absl::StrContains(plan.status().message(), " needs ")) << plan.status();
    return false;
  }
  if (on_cards && !(*plan)->facts.never_waits) (*plan)->config.mutable_backend()->set_name("nccl");
  const auto verified = VerifyPlan(plan->get(), locations);
  EXPECT_TRUE(verified.ok()) << verified.status();
  if (verified.ok()) said->push_back(*verified);
  return true;
}

TEST(VerifyAll, EveryAlgorithmOverEveryTopology) {
  int legal = 0;
  int algorithms = 0;
  for (const std::string& algorithm : Registry<Algorithm>::Global().Names()) {
    int topologies = 0;
    ++algorithms;
    for (const std::string& topology : Registry<Topology>::Global().Names()) {
      int settings = 0;
      ++topologies;
      for (const int workers : {1, 2, 3, 4, 8}) {
        for (const char* mixing : {"", "overlap: false", "every_steps: 2"}) {
          // Machines of all workers, and of half of them.
          for (const int machines : {1, 2}) {
            if (workers % machines != 0) continue;
            ++settings;
            // This keeps every pair of an algorithm, a topology and a setting.
            if (AreTestsSampled() && (algorithms + topologies + settings) % 7 != 0) continue;
            std::vector<std::string> said;
            legal += Verifies(
                absl::StrCat("workers: ", workers, " workers_per_node: ", workers / machines,
                             " algorithm { ", AlgorithmText(algorithm), " } topology { ",
                             TopologyText(topology, workers), " } mixing { allow_divergence: true ",
                             mixing, " }"),
                /*on_cards=*/*mixing == '\0', &said);
            for (const std::string& text : said) {
              EXPECT_FALSE(absl::StrContains(text, "not tried")) << text;
              EXPECT_FALSE(absl::StrContains(text, "less than a period")) << text;
            }
          }
        }
      }
    }
  }
  EXPECT_GT(legal, 200);
}

}  // namespace
}  // namespace starling
