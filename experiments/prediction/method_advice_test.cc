#include "experiments/prediction/method_advice.h"

#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "cluster/cluster.h"
#include "core/config/text.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

// Two workers, whose model of 4 MB takes 100 ms on their link. They compute 20 + 40 + 5 ms.
PredictionInput Input(const std::string& methods) {
  PredictionInput input;
  input.workers = 2;
  input.cluster.set_nic_gbps(0.32);
  CHECK_OK(CompleteCluster(&input.cluster));
  CHECK_OK(ParseText(absl::StrCat("fixed_ms: 60 update_ms: 5 bucket { mb: 2 } bucket { mb: 2 } "
                                  "loop { tensor { shape: [1000, 1000] } ",
                                  methods, "}"),
                     "model", &input.model));
  CHECK_OK(CompleteModelProfile(&input.model));
  return input;
}

std::map<std::string, double> StepMs(const PredictionInput& input) {
  const auto advice = AdviseMethods(input);
  CHECK_OK(advice.status());
  std::map<std::string, double> ms;
  for (const RankedMethod& method : advice->methods) ms[method.name] = method.step.mean_ms;
  return ms;
}

constexpr char kMethods[] = R"(
  method { name: "sum" config: "algorithm: 'allreduce'" ms: 0 }
  method { name: "gossip" config: "algorithm: 'gossip' topology: 'ring'" ms: 1 }
  method { name: "local" config: "algorithm { name: 'local_sgd' } mixing { every_steps: 10 }" }
  method { name: "low rank" config: "algorithm { name: 'powersgd' config { products: 2 } }" ms: 30 })";

TEST(MethodAdvice, EachMethodSendsWhenTheOwnLoopDoes) {
  auto ms = StepMs(Input(kMethods));
  EXPECT_NEAR(ms["sum"], 20 + 20 + 100 + 5, 1e-6);
  EXPECT_NEAR(ms["gossip"], 100 + 5 + 1, 1e-6);
  EXPECT_NEAR(ms["local"], 65 + 100.0 / 10, 1e-6);
  EXPECT_NEAR(ms["low rank"], 65 + 30 + 100 * 4000 / 1e6, 1e-6);  // two factors of rank 2
}

TEST(MethodAdvice, MessagesTakeProcessorTimeFromThePassesBesideThem) {
  PredictionInput input = Input(kMethods);
  input.cluster.set_send_cpu_ms_per_mb(2);
  input.cluster.set_sum_cpu_ms_per_mb(3);
  EXPECT_NEAR(StepMs(input)["sum"], 20 + 20 + 100 + 5, 1e-6);  // The link still decides.
  EXPECT_NEAR(StepMs(input)["gossip"], 100 + 5 + 1, 1e-6);
  input.cluster.set_nic_gbps(1.6);  // The model takes 20 ms.
  input.cluster.set_communicator_gbps(1.6);
  auto ms = StepMs(input);
  EXPECT_NEAR(ms["sum"], 60 + 2 * 3 + 10 + 5, 1e-6);  // Nothing is computed beside the last bucket.
  EXPECT_NEAR(ms["gossip"], 60 + 4 * 2 + 5 + 1, 1e-6);
  EXPECT_NEAR(ms["local"], 65 + 20.0 / 10, 1e-6);
}

TEST(MethodAdvice, OnAGpuGossipBeginsWithTheBackwardPass) {
  EXPECT_NEAR(StepMs(Input(absl::StrCat("on_gpu: true", kMethods)))["gossip"], 20 + 106, 1e-6);
}

TEST(MethodAdvice, NamesTheFastestAndWhatItDoesNotKnow) {
  const PredictionInput input = Input(kMethods);
  const std::string text = MethodAdviceText(input, *AdviseMethods(input));
  EXPECT_THAT(text, HasSubstr("Fastest  local\n"));
  EXPECT_THAT(text, HasSubstr("step times, not convergence"));
  EXPECT_THAT(text, HasSubstr("what local computes was not measured"));
}

TEST(MethodAdvice, NamesAMethodThatIsWrong) {
  for (const char* fields : {"", "recipe: 'methods/none'", "config: 'mixing { every_steps: 0 }'",
                             "config: 'algorithm { name: \"none\" }'"}) {
    const auto advice = AdviseMethods(Input(absl::StrCat("method { name: 'm' ", fields, "}")));
    EXPECT_THAT(std::string(advice.status().message()), HasSubstr("method \"m\"")) << fields;
  }
}

}  // namespace
}  // namespace starling
