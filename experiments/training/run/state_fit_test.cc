#include "experiments/training/run/state_fit.h"

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/status.h"
#include "experiments/plan/migration/format_version.h"
#include "experiments/plan/resolve_experiment.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::unique_ptr<Plan> PlanWith(const std::string& changed) {
  Experiment config;
  TextLocations locations;
  std::vector<std::string> notes;
  CHECK_OK(ParseText(R"(
      workers: 4
      topology { name: "ring" }
      algorithm { name: "gossip" }
      optimizer { name: "sgd" config { momentum: 0.9 } }
      model { name: "quadratic" config { dimension: 40 tensors: 2 } }
      dataset { name: "no_data" }
      train { local_batch_size: 1 max_steps: 6 })",
                     "test", &config, &locations));
  if (!changed.empty()) CHECK_OK(SetField(&config, changed, &notes));
  CHECK_OK(ResolveExperiment(locations, &config, &notes));
  auto plan = MakePlan(config, locations);
  CHECK_OK(plan);
  return *std::move(plan);
}

// Returns tensors as a worker of `plan` saves them, with this state besides the parameters.
TensorMap Saved(const Plan& plan, const std::vector<std::string>& state) {
  TensorMap tensors;
  tensors["optimizer/step"] = {{1}, {nullptr, 1, DType::kI64, Place::kHost}};
  for (const TensorInfo& tensor : plan.layout.tensors) {
    const ShapedBuffer values{tensor.shape, {nullptr, tensor.count, plan.dtype, Place::kHost}};
    for (const std::string& name : state) tensors[absl::StrCat(name, "/", tensor.name)] = values;
    tensors[absl::StrCat("parameters/", tensor.name)] = values;
  }
  return tensors;
}

TEST(StateFitTest, FitsSettingsThatLeaveItsShape) {
  const TensorMap saved = Saved(*PlanWith(""), {"optimizer/momentum"});
  for (const char* changed : {"", "optimizer.config.lr=3", "optimizer.config.momentum=0.5",
                              "topology.name=complete", "mixing.gamma=0.5", "seed=7"}) {
    EXPECT_EQ(CheckStateFits(*PlanWith(changed), saved, kFormatVersion), absl::OkStatus())
        << changed;
  }
}

TEST(StateFitTest, NamesTheFirstDifference) {
  const TensorMap saved = Saved(*PlanWith(""), {"optimizer/momentum"});
  const auto error = [&](const char* changed) {
    const absl::Status status = CheckStateFits(*PlanWith(changed), saved, kFormatVersion);
    EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition) << changed;
    return std::string(status.message());
  };
  EXPECT_EQ(error("optimizer.config.momentum=0"), "nothing needs its optimizer/momentum");
  EXPECT_EQ(error("model.config={dimension: 60 tensors: 3}"), "there is no parameter \"x2\"");
  EXPECT_EQ(error("train.dtype=F64"), "the parameter \"x0\" is F32 [20], not F64 [20]");
  EXPECT_EQ(error("model.config.dimension=30"), "the parameter \"x0\" is F32 [20], not F32 [15]");
  EXPECT_EQ(
      CheckStateFits(*PlanWith(""), Saved(*PlanWith(""), {"optimizer/momentum", "loss_scale"}),
                     kFormatVersion),
      absl::FailedPreconditionError("nothing needs its loss_scale"));
  EXPECT_EQ(CheckStateFits(*PlanWith(""), Saved(*PlanWith(""), {}), kFormatVersion),
            absl::FailedPreconditionError("there is no optimizer/momentum"));
}

}  // namespace
}  // namespace starling
