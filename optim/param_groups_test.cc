#include "optim/param_groups.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/create_from_text.h"
#include "core/registry.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "optim/engine.h"
#include "optim/optimizers/fused_optimizer.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

using ::testing::DoubleNear;
using ::testing::HasSubstr;
using ::testing::Pointwise;

// Two buckets; the second holds tensors of two groups.
Layout Net() {
  std::vector<TensorInfo> tensors;
  for (const char* name : {"head.weight", "head.bias", "body.weight", "body.bias"}) {
    TensorInfo& tensor = tensors.emplace_back();
    tensor.name = name;
    tensor.decay = tensors.size() % 2 == 1;
    tensor.shape = tensor.decay ? std::vector<int64_t>{4, 8} : std::vector<int64_t>{32};
  }
  return MakeLayout(std::move(tensors), /*bucket_bytes=*/64, /*element_bytes=*/1);
}

const std::vector<ParamGroup> kGroups = {{{"head"}, 0.03, {}, 0.2}, {{"*.weight"}, {}, 2.0}};

// Minimizes (x + 2 + rank)^2 / 2 from x = 1 for six steps, with the schedule 1 / (1 + step).
// Returns the first element of each tensor of worker 0.
absl::StatusOr<std::vector<double>> Train(const std::string& algorithm,
                                          const std::string& optimizer, const std::string& config,
                                          const std::vector<ParamGroup>& groups, int workers = 1) {
  const Layout layout = Net();
  const auto topology = TestTopology(workers == 1 ? "complete" : "ring", workers);
  std::vector<double> result;
  RETURN_IF_ERROR(RunWorkers(workers, workers, [&](Communicator* comm) -> absl::Status {
    std::vector<double> x(layout.size, 1);
    Engine::Parts parts;
    parts.worker.comm = comm;
    parts.worker.layout = &layout;
    parts.worker.topology = topology.get();
    ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>(algorithm, ""));
    ASSIGN_OR_RETURN(parts.optimizer, CreateFromText<Optimizer>(optimizer, config));
    parts.x = AsBuffer(absl::MakeSpan(x));
    parts.param_groups = groups;
    ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));
    for (int step = 0; step < 6; ++step) {
      StepInfo info;
      info.step = info.round = step;
      info.lr_max = engine->lr();
      info.lr = engine->lr() / (1 + step);
      RETURN_IF_ERROR(engine->BeginStep(info));
      for (size_t i = 0; i < x.size(); ++i) engine->g().as<double>()[i] = x[i] + 2 + comm->rank();
      for (int b = 0; b < engine->buckets(); ++b) RETURN_IF_ERROR(engine->BucketReady(b));
      RETURN_IF_ERROR(engine->EndStep());
    }
    RETURN_IF_ERROR(engine->Quiesce());
    if (comm->rank() != 0) return absl::OkStatus();
    for (const TensorInfo& tensor : layout.tensors) result.push_back(x[tensor.offset]);
    return absl::OkStatus();
  }));
  return result;
}

// The values are those of torch.optim with three param_groups and LambdaLR, in float64.
TEST(ParamGroupsTest, EqualsPyTorch) {
  const std::vector<double> sgd = {0.5122741021007086, 0.5122741021007086, -1.4702396736237782,
                                   -0.4056770000000001};
  const std::vector<double> adamw = {0.9123201702774015, 0.9123201702774015, 0.5076286765659251,
                                     0.7553491655423201};
  EXPECT_THAT(
      Train("allreduce", "sgd", "lr: 0.1 momentum: 0.9 weight_decay: 0.01", kGroups).value(),
      Pointwise(DoubleNear(1e-14), sgd));
  EXPECT_THAT(Train("allreduce", "adamw", "lr: 0.1 weight_decay: 0.01", kGroups).value(),
              Pointwise(DoubleNear(1e-14), adamw));
}

// Tensors do not affect each other here, so each must end as in a run with its group's settings.
void ExpectEachTensorAsAlone(const std::string& algorithm, const std::string& optimizer,
                             int workers) {
  SCOPED_TRACE(algorithm + " with " + optimizer);
  const auto train = [&](double lr, double decay, bool all, const std::vector<ParamGroup>& groups) {
    const std::string both = absl::StrCat("lr: ", lr, " weight_decay: ", decay);
    std::string config = absl::StrCat(both, " decay_all: ", all ? "true" : "false");
    if (optimizer == "muon") {
      config = absl::StrCat(
          both, " rest { name: \"adamw\" config { [type.googleapis.com/starling.AdamWConfig] { ",
          config, " } } }");
    }
    return Train(algorithm, optimizer, config, groups, workers).value();
  };
  const std::vector<double> head = train(0.03, 0.2, true, {});
  const std::vector<double> expected = {head[0], head[1], train(0.2, 0.01, false, {})[2],
                                        train(0.1, 0.01, false, {})[3]};
  EXPECT_THAT(train(0.1, 0.01, false, kGroups), Pointwise(DoubleNear(1e-12), expected));
}

TEST(ParamGroupsTest, HoldForEveryOptimizer) {
  for (const std::string& name : Registry<Optimizer>::Global().Names()) {
    ExpectEachTensorAsAlone("gossip", name, /*workers=*/2);
  }
}

TEST(ParamGroupsTest, HoldForEveryAlgorithm) {
  for (const std::string& name : Registry<Algorithm>::Global().Names()) {
    if (name == "dssfn") continue;
    ExpectEachTensorAsAlone(name, "sgd", /*workers=*/name == "ad_psgd" ? 1 : 4);
  }
  EXPECT_THAT(Train("dssfn", "sgd", "", kGroups).status().ToString(),
              HasSubstr("takes no parameter groups"));
}

TEST(ParamGroupsTest, ARateOfZeroLeavesTheTensorsAsTheyAre) {
  for (const char* algorithm : {"gossip", "qg_dsgdm", "slowmo"}) {
    const auto x = Train(algorithm, "sgd", "weight_decay: 0.1", {{{"body.w*"}, 0.0}}, 2).value();
    EXPECT_EQ(x[2], 1) << algorithm;
    EXPECT_LT(x[3], 1) << algorithm;
  }
}

TEST(ParamGroupsTest, MistakesAreNamed) {
  const auto refusal = [](const std::vector<ParamGroup>& groups, const char* config = "") {
    return Train("gossip", "sgd", config, groups).status().ToString();
  };
  EXPECT_THAT(refusal({{{"head", "fc"}}}),
              HasSubstr("param_group[0].match is \"fc\", which matches no trained parameter; the "
                        "model has body.bias, body.weight, head.bias, head.weight"));
  EXPECT_THAT(refusal({{{"bias"}}}), HasSubstr("\"*bias*\" would match body.bias, head.bias"));
  EXPECT_THAT(refusal({{{"*"}}, {{"head"}}}), HasSubstr("earlier groups have all that it matches"));
  EXPECT_THAT(refusal({{{}, 0.1}}), HasSubstr("param_group[0] has no match"));
  EXPECT_THAT(refusal({{{"head"}, 0.1, 2.0}}), HasSubstr("has lr and lr_factor"));
  EXPECT_THAT(refusal({{{"head"}, -1.0}}), HasSubstr("at least 0"));
  EXPECT_THAT(refusal({{{"head"}, 0.1}}, "lr: 0"), HasSubstr("the optimizer's is 0"));
}

// Plug-ins that were written without groups in mind.
class OwnOptimizer final : public Optimizer {
  double lr() const override { return 1; }
  absl::Status Start(const Layout&, DType, Place) override { return absl::OkStatus(); }
  void BeginStep() override {}
  absl::Status Update(const UpdateArgs&) override { return absl::OkStatus(); }
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }
};

class WithoutDecay final : public FusedOptimizer {
 public:
  WithoutDecay() : FusedOptimizer({/*lr=*/1}, {}) {}

 private:
  void RunPass(const ops::FusedPass&, double, double) override {}
};

TEST(ParamGroupsTest, PluginsThatWouldIgnoreThemAreRefused) {
  EXPECT_THAT(OwnOptimizer().SetGroups(kGroups).ToString(), HasSubstr("takes no parameter groups"));
  EXPECT_THAT(WithoutDecay().SetGroups(kGroups).ToString(), HasSubstr("the optimizer has none"));
  EXPECT_TRUE(WithoutDecay().SetGroups({kGroups[1]}).ok());
  AlgorithmFacts own_rule;
  own_rule.own_local_rule = true;
  EXPECT_FALSE(own_rule.TakesParamGroups());
}

}  // namespace
}  // namespace starling
