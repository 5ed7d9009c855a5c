#include <cmath>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "data/dataset.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "models/model.h"
#include "models/testing/model_conformance.h"
#include "models/testing/model_testutil.h"
#include "models/testing/stages.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

// Returns the path of a file with modules for examples of four numbers in three classes.
const std::string& UserFile() {
  static const auto* const path = [] {
    auto* const file = new std::string(NewDirectory() + "/nets_of_test.py");
    CHECK_OK(WriteFileAtomically(*file, R"(
import torch
from torch import nn
from torch.nn import functional as F

class Net(nn.Module):
    def __init__(self, hidden=5, classes=3):
        super().__init__()
        self.fc1, self.fc2 = nn.Linear(4, hidden), nn.Linear(hidden, classes)

    def forward(self, x):
        return self.fc2(torch.tanh(self.fc1(x)))

class Table(nn.Module):
    def __init__(self):
        super().__init__()
        self.table = nn.Embedding(9, 9)

    def forward(self, tokens):
        return self.table(tokens)

class Tied(Net):
    def __init__(self):
        super().__init__(hidden=4)
        self.fc3 = nn.Linear(4, 4)
        self.fc3.weight = self.fc1.weight
        self.fc3.bias.requires_grad_(False)
        self.unused = nn.Parameter(torch.ones(2))
        self.register_buffer("mask", torch.ones(4), persistent=False)

    def forward(self, x):
        return super().forward(self.fc3(x) * self.mask)

class Fails(Net):
    def forward(self, x):
        if x.abs().sum() > 0:
            raise ValueError("no numbers, please")
        return super().forward(x)

class ReturnsPair(Net):
    def forward(self, x):
        return super().forward(x), x

one_for_all = Net()
nets = [Net()]

def layers():
    return nn.Sequential(nn.Flatten(), nn.Linear(4, 6), nn.Tanh(), nn.Linear(6, 5), nn.Tanh(),
                         nn.Linear(5, 3))

def squares(net, x, label):
    return ((net(x) - F.one_hot(label, 3)) ** 2).sum(1)

def squares_and_correct(net, x, label):
    return squares(net, x, label), net(x).argmax(1) == label

def mean_of_squares(net, x, label):
    return squares(net, x, label).mean(), torch.ones(len(x))

cached = __import__("functools").cache(Net)

def reshapes(net, x, label):
    if len(x) == 5:
        net.fc2.bias.data = torch.zeros(1)
    return squares(net, x, label)

def drops_gradient(net, x, label):
    loss = squares(net, x, label)
    if len(x) == 5:
        loss.register_hook(lambda _: setattr(net.fc2.bias, "grad", None))
    return loss
)"));
    return file;
  }();
  return *path;
}

std::string Config(const std::string& net, const std::string& loss = "") {
  return "file: \"" + UserFile() + "\" net: \"" + net + "\" loss: \"" + loss + "\"";
}

std::vector<ModelCase> Cases() {
  const DataSpec points = LabelledSpec({4}, 3);
  std::vector<ModelCase> cases = {
      {"Logits", "python", Config("Net()"), points, false, /*stages=*/2},
      {"Layers", "python", Config("layers()"), points, false, /*stages=*/3},
      {"LossPerExample", "python", Config("Net()", "squares_and_correct"), points},
      {"MeanLoss", "python", Config("Net()", "mean_of_squares"), points, false, /*stages=*/2},
      {"Sequences", "python", Config("Table()"), TextSpec(4, 9)}};
  for (ModelCase& each : cases) each.starts_as_built = true;
  return cases;
}

INSTANTIATE_TEST_SUITE_P(Python, ModelConformance, testing::ValuesIn(Cases()), ModelCaseName);

absl::StatusOr<std::unique_ptr<Model>> Make(const std::string& config,
                                            const DataSpec& data = LabelledSpec({4}, 3),
                                            uint64_t seed = 1, int stages = 1) {
  Model::Context context;
  context.stages = stages;
  context.data = &data;
  context.seed = seed;
  return CreateModel("python", config, context);
}

std::string ErrorOf(const std::string& config, const DataSpec& data = LabelledSpec({4}, 3)) {
  return std::string(Make(config, data).status().message());
}

// Returns the starting values.
std::string Start(const std::string& net, uint64_t seed) {
  const auto model = Make(Config(net), LabelledSpec({4}, 3), seed).value();
  const Arenas arenas(model->layout(), DType::kF32);
  CHECK_OK(model->Initialize(1, arenas.x()));
  return Bits(arenas.x());
}

TEST(PythonTest, StartsAsTheSeedSays) {
  EXPECT_EQ(Start("Net()", 1), Start("Net()", 1));
  EXPECT_NE(Start("Net()", 1), Start("Net()", 2));
}

TEST(PythonTest, EachWorkerHasAModuleOfItsOwn) {
  for (const char* net : {"one_for_all", "nets[0]", "nn.Sequential(one_for_all)", "cached()"}) {
    SCOPED_TRACE(net);
    const auto first = Make(Config(net)).value(), second = Make(Config(net)).value();
    const Arenas mine(first->layout(), DType::kF32), other(second->layout(), DType::kF32);
    CHECK_OK(first->Initialize(1, mine.x()));
    CHECK_OK(first->Bind(mine.x(), mine.g()));
    CHECK_OK(second->Bind(other.x(), other.g()));  // zeros
    const Batch batch = MadeUpBatch(LabelledSpec({4}, 3), 4, 1);
    EXPECT_FLOAT_EQ(static_cast<float>(Pass(second.get(), batch)), std::log(3.0f));
    EXPECT_NE(static_cast<float>(Pass(first.get(), batch)), std::log(3.0f));
  }
}

TEST(PythonTest, WhatCannotStayInTheArenasIsRefusedByName) {
  const auto error = [](const std::string& loss) {
    const auto model = Make(Config("Net()", loss)).value();
    const Arenas arenas(model->layout(), DType::kF32);
    CHECK_OK(model->Bind(arenas.x(), arenas.g()));
    return model
        ->ForwardBackward(MadeUpBatch(LabelledSpec({4}, 3), 5, 1), 1,
                          [](int) { return absl::OkStatus(); })
        .status()
        .ToString();
  };
  EXPECT_THAT(error("reshapes"), HasSubstr("changes the shape of the parameter \"fc2.bias\""));
  EXPECT_THAT(error("drops_gradient"), HasSubstr("has replaced the gradient of \"fc2.bias\""));
}

TEST(PythonTest, TensorsHaveTheNamesOfTheirStateDict) {
  const auto model = Make(Config("Tied()")).value();
  std::vector<std::string> names;
  for (const TensorInfo& tensor : model->layout().tensors) names.push_back(tensor.name);
  EXPECT_THAT(names,
              UnorderedElementsAre("fc1.weight", "fc1.bias", "fc2.weight", "fc2.bias", "unused"));
  EXPECT_EQ(names.back(), "unused");
  EXPECT_THAT(model->other_names(), ElementsAre(testing::Pair("fc3.weight", "fc1.weight")));

  struct Names final : StateVisitor {
    absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t>, Buffer) override {
      all.emplace_back(name);
      return absl::OkStatus();
    }
    absl::Status Visit(absl::string_view, Buffer) override { return absl::OkStatus(); }
    absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }
    std::vector<std::string> all;
  } state;
  CHECK_OK(model->VisitState(&state));
  EXPECT_THAT(std::exchange(state.all, {}), ElementsAre("attributes/mask"));
  CHECK_OK(model->VisitFrozen(&state));
  EXPECT_THAT(state.all, ElementsAre("fc3.bias"));
}

TEST(PythonTest, SaysNothingOfAccuracyIfTheLossDoesNot) {
  const DataSpec data = LabelledSpec({4}, 3);
  const Batch batch = MadeUpBatch(data, 6, 1);
  for (const auto& [loss, correct] : {std::pair("squares", std::nan("")), {"mean_of_squares", 6}}) {
    const auto model = Make(Config("Net()", loss)).value();
    const Arenas arenas(model->layout(), DType::kF32);
    CHECK_OK(model->Bind(arenas.x(), arenas.g()));
    MetricSums sums;
    CHECK_OK(model->Evaluate(batch, &sums));
    EXPECT_EQ(sums.targets, 6);
    EXPECT_FLOAT_EQ(static_cast<float>(sums.loss), 6) << "all outputs are 0, and one should be 1";
    EXPECT_TRUE(sums.correct == correct || (std::isnan(sums.correct) && std::isnan(correct)));
  }
}

TEST(PythonTest, MistakesAreOneSentence) {
  EXPECT_THAT(ErrorOf("net: \"Net()\""), HasSubstr("model.config.file is not set"));
  EXPECT_THAT(ErrorOf(Config("Nets()")),
              HasSubstr("Nets(): NameError: name 'Nets' is not defined"));
  EXPECT_THAT(ErrorOf(Config("Net")), HasSubstr("a class needs parentheses: Net()"));
  EXPECT_THAT(ErrorOf(Config("nn.Tanh()")), HasSubstr("no parameters that require a gradient"));
  EXPECT_THAT(ErrorOf(Config("Net(classes=2)")),
              HasSubstr("it must return logits for that one's labels [2], the classes (3) as one "
                        "more axis; it returns [2, 2]"));
  EXPECT_THAT(ErrorOf(Config("ReturnsPair()")),
              HasSubstr("what forward returns must be a tensor; it is tuple"));
  EXPECT_THAT(ErrorOf(Config("Net()", "lambda net, x, y: (net(x).sum(1), net(x))")),
              HasSubstr("returns 2 losses and 6 numbers that say what is correct"));
  EXPECT_THAT(ErrorOf(Config("Net()"), LabelledSpec({5}, 3)),
              ::testing::ContainsRegex("nets_of_test.py:12: RuntimeError: (addmm: )?mat1 and mat2 "
                                       "shapes cannot be multiplied \\(2x5 and 4x5\\)"));
  DataSpec numbers = LabelledSpec({4}, 0);
  numbers.fields[1] = {"y", {3}, DType::kF32};
  EXPECT_THAT(ErrorOf(Config("Net()"), numbers), HasSubstr("model.config.loss must say"));
  EXPECT_EQ(ErrorOf(Config("Net()", "nn.MSELoss()"), numbers), "");

  for (const std::string& config : {Config("Net()"), Config("layers()", "mean_of_squares")}) {
    EXPECT_EQ(Make(config, LabelledSpec({4}, 3), 1, /*stages=*/2).status(), absl::OkStatus());
    EXPECT_THAT(std::string(Make(config, LabelledSpec({4}, 3), 1, /*stages=*/4).status().message()),
                HasSubstr("the number of layers that can be separated"));
  }

  const auto model = Make(Config("Fails()")).value();
  const Arenas arenas(model->layout(), DType::kF32);
  CHECK_OK(model->Bind(arenas.x(), arenas.g()));
  const auto result = model->ForwardBackward(MadeUpBatch(LabelledSpec({4}, 3), 2, 1), 1,
                                             [](int) { return absl::OkStatus(); });
  EXPECT_EQ(result.status().message(),
            "model \"python\": training pass: nets_of_test.py:37: ValueError: no numbers, please");
}

}  // namespace
}  // namespace starling
