// Tests models that have only some of their hidden units (TensorInfo::units), as workers have them
// that train a share of the network each.
#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "data/dataset.h"
#include "glog/logging.h"
#include "gtest/gtest.h"
#include "models/model.h"
#include "models/testing/model_testutil.h"
#include "models/torch/torch_model.h"
#include "torch/nn/module.h"
#include "torch/types.h"

namespace starling {
namespace {

using Units = std::map<std::string, std::vector<std::string>>;

std::unique_ptr<Model> Make(const std::string& plugin, const std::string& config,
                            const DataSpec& data, int shares) {
  Model::Context context;
  context.data = &data;
  context.dtype = DType::kF64;
  context.shares = shares;
  return CreateModel(plugin, config, context).value();
}

Units UnitsOf(const Layout& layout) {
  Units units;
  for (const TensorInfo& tensor : layout.tensors) {
    if (!tensor.units.empty()) units[tensor.name] = tensor.units;
  }
  return units;
}

TEST(ThinModelsTest, WhichParametersHaveHiddenUnits) {
  const DataSpec images = LabelledSpec({1, 28, 28}, 10);
  EXPECT_EQ(UnitsOf(Make("mlp", "hidden: [8, 6]", images, 1)->layout()),
            (Units{{"fc1.weight", {"fc1", ""}},
                   {"fc1.bias", {"fc1"}},
                   {"fc2.weight", {"fc2", "fc1"}},
                   {"fc2.bias", {"fc2"}},
                   {"fc3.weight", {"", "fc2"}}}));
  // A channel of conv2 is 25 columns of fc1, so its channels are no units.
  EXPECT_EQ(UnitsOf(Make("convnet", "", images, 1)->layout()),
            (Units{{"conv1.weight", {"conv1", "", "", ""}},
                   {"conv1.bias", {"conv1"}},
                   {"conv2.weight", {"", "conv1", "", ""}},
                   {"fc1.weight", {"fc1", ""}},
                   {"fc1.bias", {"fc1"}},
                   {"fc2.weight", {"", "fc1"}}}));
  const std::string mlp = "transformer.h.0.mlp";
  EXPECT_EQ(UnitsOf(Make("gpt2", "layers: 1 heads: 1 width: 4", TextSpec(4, 9), 1)->layout()),
            (Units{{mlp + ".c_fc.weight", {mlp, ""}},
                   {mlp + ".c_fc.bias", {mlp}},
                   {mlp + ".c_proj.weight", {"", mlp}}}));
}

// Returns where element i of a thin tensor lies in the whole one. The thin model has the first
// units.
int64_t PlaceInWhole(const TensorInfo& thin, const TensorInfo& whole, int64_t i) {
  int64_t place = 0, stride = 1;
  for (size_t axis = thin.shape.size(); axis-- > 0;) {
    place += i % thin.shape[axis] * stride;
    i /= thin.shape[axis];
    stride *= whole.shape[axis];
  }
  return place;
}

const TensorInfo& Find(const Layout& layout, const std::string& name) {
  const auto found = std::find_if(layout.tensors.begin(), layout.tensors.end(),
                                  [&](const TensorInfo& tensor) { return tensor.name == name; });
  CHECK(found != layout.tensors.end()) << "no tensor " << name;
  return *found;
}

// Units whose parameters are all 0 contribute nothing, so the model computes as if they were not
// there.
TEST(ThinModelsTest, ComputeAsIfOtherUnitsWereZero) {
  const struct {
    std::string plugin, config;
    DataSpec data;
  } cases[] = {{"mlp", "hidden: [8, 6]", LabelledSpec({5}, 3)},
               {"convnet", "channels1: 4 channels2: 3 hidden: 6", LabelledSpec({1, 16, 16}, 3)},
               {"gpt2", "layers: 2 heads: 2 width: 8", TextSpec(5, 9)}};
  for (const auto& net : cases) {
    SCOPED_TRACE(net.plugin);
    const auto whole = Make(net.plugin, net.config, net.data, 1);
    const auto thin = Make(net.plugin, net.config, net.data, 2);
    const Arenas all(whole->layout(), DType::kF64), some(thin->layout(), DType::kF64);
    CHECK_OK(thin->Initialize(1, some.x()));
    // Calls visit(element of `thin`, element of `whole`) for the elements that both models have.
    const auto for_each = [&](const Buffer& thin_values, const Buffer& values, const auto& visit) {
      for (const TensorInfo& tensor : thin->layout().tensors) {
        const TensorInfo& in_whole = Find(whole->layout(), tensor.name);
        EXPECT_EQ(tensor.units, in_whole.units);
        for (int64_t i = 0; i < tensor.count; ++i) {
          visit(&thin_values.as<double>()[tensor.offset + i],
                &values.as<double>()[in_whole.offset + PlaceInWhole(tensor, in_whole, i)]);
        }
      }
    };
    for_each(some.x(), all.x(), [](const double* from, double* to) { *to = *from; });
    CHECK_OK(whole->Bind(all.x(), all.g()));
    CHECK_OK(thin->Bind(some.x(), some.g()));
    const Batch batch = MadeUpBatch(net.data, 4, 1);
    EXPECT_NEAR(Pass(thin.get(), batch), Pass(whole.get(), batch), 1e-14);
    for_each(some.g(), all.g(),
             [](const double* g, const double* whole_g) { EXPECT_NEAR(*g, *whole_g, 1e-14); });
    EXPECT_LT(thin->layout().parameters(), whole->layout().parameters());
  }
}

TEST(ThinModelsTest, SaysWhyUnitsCannotBeDealt) {
  const DataSpec data = LabelledSpec({5}, 3);
  Model::Context context;
  context.data = &data;
  context.shares = 2;
  EXPECT_EQ(CreateModel("mlp", "hidden: [8, 7]", context).status().code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(CreateModel("logistic_regression", "", context).status().code(),
            absl::StatusCode::kInvalidArgument);
}

// Two inputs, four hidden units with ReLU and one output, with the loss 1/2 (y - t)^2.
struct Perceptron : torch::nn::Module {
  torch::Tensor w1 = register_parameter("w1", torch::zeros({4, 2}));
  torch::Tensor b1 = register_parameter("b1", torch::zeros(4));
  torch::Tensor w2 = register_parameter("w2", torch::zeros({1, 4}));
  torch::Tensor b2 = register_parameter("b2", torch::zeros(1));
};

TorchNet PerceptronNet() {
  const auto module = std::make_shared<Perceptron>();
  TorchNet net;
  net.module = module;
  net.forward = [m = module.get()](const std::vector<torch::Tensor>& fields, uint64_t) {
    const torch::Tensor hidden = torch::relu(torch::linear(fields[0], m->w1, m->b1));
    const torch::Tensor error = torch::linear(hidden, m->w2, m->b2) - fields[1];
    return TorchOutput{0.5 * error.square().sum(1), {}, {}};
  };
  net.units = {{"w1", {"hidden", ""}}, {"b1", {"hidden"}}, {"w2", {"", "hidden"}}};
  net.start = TorchNet::Start::kAsBuilt;
  return net;
}

// Two workers train two units each, for two steps of gradient descent with lr 0.1. Then the units
// are dealt anew, and b2, which both have, is averaged. A numpy program with thin networks and
// another with masks on the whole network computed the expected values.
TEST(ThinModelsTest, TrainWhatIndependentProgramsTrain) {
  struct Unit {
    double w1[2], b1, w2;
  };
  Unit units[4] = {{{-.375, -.125}, .1, .5},
                   {{.125, .375}, .2, -.25},
                   {{.625, -.375}, .3, .75},
                   {{-.125, .125}, .4, .3}};
  double b2 = .05;
  constexpr int kDealt[2][2][2] = {{{0, 2}, {1, 3}}, {{3, 0}, {2, 1}}};  // by round and worker

  DataSpec data;
  data.fields = {{"u", {2}, DType::kF32}, {"t", {1}, DType::kF32}};
  Model::Context context;
  context.data = &data;
  context.dtype = DType::kF64;
  context.shares = 2;
  const auto model = MakeTorchModel("perceptron", context, PerceptronNet).value();
  const Layout& layout = model->layout();
  EXPECT_EQ(layout.parameters(), 2 * 2 + 2 + 2 + 1);
  const Arenas arenas(layout, DType::kF64);
  CHECK_OK(model->Bind(arenas.x(), arenas.g()));
  const auto w1 = TensorIn(arenas.x(), layout, "w1").as<double>();
  const auto b1 = TensorIn(arenas.x(), layout, "b1").as<double>();
  const auto w2 = TensorIn(arenas.x(), layout, "w2").as<double>();
  const auto own_b2 = TensorIn(arenas.x(), layout, "b2").as<double>();

  for (int round = 0; round < 2; ++round) {
    double sum = 0;
    for (int worker = 0; worker < 2; ++worker) {
      const auto& dealt = kDealt[round][worker];
      for (int k = 0; k < 2; ++k) {
        const Unit& unit = units[dealt[k]];
        w1[2 * k] = unit.w1[0];
        w1[2 * k + 1] = unit.w1[1];
        b1[k] = unit.b1;
        w2[k] = unit.w2;
      }
      own_b2[0] = b2;
      for (int step = 0; step < 2; ++step) {
        const int example = 4 * round + 2 * step + worker;
        const auto number = [&](int i) { return ((3 * example + 5 * i) % 7 - 3) / 4.0F; };
        Batch batch;
        batch.size = 1;
        const auto u = ReserveField(&batch, 0, 1, {2}, DType::kF32).as<float>();
        u[0] = number(0);
        u[1] = number(1);
        ReserveField(&batch, 1, 1, {1}, DType::kF32).as<float>()[0] = number(2);
        Pass(model.get(), batch);
        ops::Axpy(-0.1, arenas.g(), arenas.x());
      }
      for (int k = 0; k < 2; ++k) {
        units[dealt[k]] = {{w1[2 * k], w1[2 * k + 1]}, b1[k], w2[k]};
      }
      sum += own_b2[0];
    }
    b2 = sum / 2;
  }

  const Unit expected[4] = {
      {{-0.377601977097781, -0.119780835402219}, 0.0477170916088754, 0.490757722424965},
      {{0.128639731542832, 0.376898465026837}, 0.177541361787204, -0.236941389126477},
      {{0.580826171875, -0.389724609375}, 0.2411015625, 0.69699140625},
      {{-0.144642361281334, 0.115881867734999}, 0.378951541967334, 0.27704046148188}};
  for (int i = 0; i < 4; ++i) {
    EXPECT_NEAR(units[i].w1[0], expected[i].w1[0], 1e-14) << i;
    EXPECT_NEAR(units[i].w1[1], expected[i].w1[1], 1e-14) << i;
    EXPECT_NEAR(units[i].b1, expected[i].b1, 1e-14) << i;
    EXPECT_NEAR(units[i].w2, expected[i].w2, 1e-14) << i;
  }
  EXPECT_NEAR(b2, -0.0166925974266664, 1e-14);
}

}  // namespace
}  // namespace starling
