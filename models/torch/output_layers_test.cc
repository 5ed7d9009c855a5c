#include "models/torch/output_layers.h"

#include <map>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "torch/csrc/autograd/generated/variable_factories.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using torch::Tensor;

class OutputLayersTest : public testing::Test {
 protected:
  Tensor P(const std::string& name, torch::IntArrayRef shape = {4, 4}) {
    if (parameters_.count(name) == 0) parameters_[name] = torch::ones(shape).requires_grad_();
    return parameters_[name];
  }
  Tensor Linear(const Tensor& x, const std::string& name) { return at::linear(x, P(name)); }
  Tensor Hidden() { return Linear(Linear(torch::ones({4, 4}), "first").relu(), "second").relu(); }

  std::vector<std::string> Outputs(const Tensor& result) const {
    std::vector<Tensor> parameters;
    parameters.reserve(parameters_.size());
    for (const auto& [name, tensor] : parameters_) parameters.push_back(tensor);
    const std::vector<bool> is_output = FindOutputLayers(result.sum(), parameters).value();
    std::vector<std::string> names;
    size_t i = 0;
    for (const auto& [name, tensor] : parameters_) {
      if (is_output[i++]) names.push_back(name);
    }
    return names;
  }

  std::map<std::string, Tensor> parameters_;
};

TEST_F(OutputLayersTest, LooksThroughScalesAndNorms) {
  EXPECT_THAT(Outputs(Linear(Hidden(), "head") * P("scale", {1, 4}).exp()),
              ElementsAre("head", "scale"));
  EXPECT_THAT(Outputs(at::layer_norm(Linear(Hidden(), "head"), {4}, P("norm", {4}))),
              ElementsAre("head", "norm"));
}

TEST_F(OutputLayersTest, FindsEveryHead) {
  const Tensor h = Hidden();
  EXPECT_THAT(Outputs(Linear(h, "a") + Linear(h, "b")), ElementsAre("a", "b"));
  EXPECT_THAT(Outputs(Linear(h, "a").mm(Linear(h, "b").t())), ElementsAre("a", "b"));
}

TEST_F(OutputLayersTest, FindsComputedTiedAndConvolutionWeights) {
  EXPECT_THAT(Outputs(at::linear(Hidden(), at::_weight_norm(P("v"), P("g", {4, 1})))),
              ElementsAre("g", "v"));
  const Tensor embedded = at::embedding(P("table"), torch::zeros({3}, torch::kInt64));
  EXPECT_THAT(Outputs(Linear(embedded + Linear(embedded, "block"), "table")), ElementsAre("table"));
  EXPECT_THAT(Outputs(at::conv1d(Hidden().unsqueeze(0), P("kernel", {2, 4, 3}))),
              ElementsAre("kernel"));
}

TEST_F(OutputLayersTest, ShortcutsAndPenaltiesMakeNoOutputLayers) {
  const Tensor h = Hidden();
  const Tensor penalty = P("first").square() + P("second").mm(P("second").t());
  EXPECT_THAT(Outputs(Linear(h, "head") + h + penalty), ElementsAre("head"));
}

TEST_F(OutputLayersTest, AFrozenHeadLeavesNoneAndAnAdjacencyMatrixIsNoHead) {
  EXPECT_THAT(Outputs(at::linear(Hidden(), torch::ones({4, 4}))), IsEmpty());
  EXPECT_THAT(Outputs(torch::ones({4, 4}).mm(Hidden())), ElementsAre("second"));
}

TEST_F(OutputLayersTest, SaysNothingWithoutALayer) {
  EXPECT_FALSE(FindOutputLayers(P("x").square().sum(), {P("x")}).has_value());
}

}  // namespace
}  // namespace starling
