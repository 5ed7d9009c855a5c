#include <algorithm>
#include <cmath>
#include <limits>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "core/least_squares.h"
#include "core/random/random.h"
#include "core/state.h"
#include "core/status.h"
#include "data/dataset.h"
#include "gtest/gtest.h"
#include "models/model.h"
#include "models/testing/model_conformance.h"
#include "models/testing/model_testutil.h"

namespace starling {
namespace {

std::vector<ModelCase> Cases() {
  return {
      {"OneLayer", "ssfn", "layers: 1 nodes: 7", LabelledSpec({5}, 3)},
      {"Linear", "ssfn", "layers: 0", LabelledSpec({2, 4}, 2)},
      {"ManyLayers", "ssfn", "layers: 4 nodes: 9", LabelledSpec({6}, 4)},
  };
}

INSTANTIATE_TEST_SUITE_P(Ssfn, ModelConformance, testing::ValuesIn(Cases()), ModelCaseName);

constexpr int kInputs = 6, kClasses = 3, kNodes = 8;
using Numbers = std::vector<double>;

Buffer Of(Numbers* numbers) { return AsBuffer(absl::MakeSpan(*numbers)); }

// A model in F64 with arenas of its own, at its starting values.
struct Network {
  explicit Network(int layers, int worker = 0, int nodes = kNodes, bool drops = false) {
    Model::Context context;
    context.data = &data;
    context.dtype = DType::kF64;
    context.seed = 5;
    context.worker = worker;
    const std::string config = absl::StrCat("layers: ", layers, " nodes: ", nodes,
                                            drops ? " drop_unused_nodes: true" : "");
    model = CreateModel("ssfn", config, context).value();
    arenas = std::make_unique<Arenas>(model->layout(), DType::kF64);
    CHECK_OK(model->Initialize(1, arenas->x()));
    CHECK_OK(model->Bind(arenas->x(), arenas->g()));
  }

  Buffer output(int layer) const {
    return TensorIn(arenas->x(), model->layout(), absl::StrCat("output", layer));
  }

  absl::StatusOr<std::unique_ptr<LeastSquares>> Layer(int layer, const Batch& batch) const {
    const Batch* next = &batch;
    return model->Layer(
        layer, [&]() -> absl::StatusOr<const Batch*> { return std::exchange(next, nullptr); });
  }

  // Replaces the layer's matrix by the solution of its least squares, and returns the loss that
  // these promise.
  double Solve(int layer, const Batch& batch) const {
    const auto problem = Layer(layer, batch).value();
    EXPECT_EQ(model->layout().tensors[problem->tensor()].name, absl::StrCat("output", layer));
    Numbers v(output(layer).count), o(v);
    CHECK_OK(problem->Solve(/*c=*/1e-6, Of(&v), Of(&o)));
    std::copy(o.begin(), o.end(), output(layer).as<double>().begin());
    return problem->Cost(Of(&o));
  }

  MetricSums Evaluate(const Batch& batch) const {
    MetricSums sums;
    CHECK_OK(model->Evaluate(batch, &sums));
    return sums;
  }

  const DataSpec data = LabelledSpec({kInputs}, kClasses);
  std::unique_ptr<Model> model;
  std::unique_ptr<Arenas> arenas;
};

// Returns the loss of the example x with this label, by the formulas at the top of ssfn.cc.
double Loss(const Network& network, int layers, Numbers y, int64_t label) {
  const auto times = [](const Numbers& matrix, const Numbers& x) {
    Numbers product(matrix.size() / x.size());
    for (size_t i = 0; i < matrix.size(); ++i) product[i / x.size()] += matrix[i] * x[i % x.size()];
    return product;
  };
  for (int layer = 0;; ++layer) {
    const auto o = network.output(layer).as<double>();
    const Numbers u = times(Numbers(o.begin(), o.end()), y);
    if (layer == layers) {
      double loss = 0;
      for (int q = 0; q < kClasses; ++q) loss += std::pow(u[q] - (q == label ? 1 : 0), 2);
      return loss;
    }
    Random random(StreamKey(5, Purpose::kInitialization, 0, layer + 1));
    Numbers r(kNodes * y.size());
    for (double& value : r) value = static_cast<float>(2 * random.Uniform() - 1);
    const Numbers z = times(r, y);
    double square = 0;
    for (const double value : z) square += value * value;
    Numbers next;
    for (const double value : u) next.push_back(std::max(value, 0.0));
    for (const double value : u) next.push_back(std::max(-value, 0.0));
    for (const double value : z) next.push_back(std::max(value / std::sqrt(square), 0.0));
    y = next;
  }
}

TEST(SsfnTest, ComputesItsFormula) {
  const Network network(/*layers=*/2);
  for (int layer = 0; layer <= 2; ++layer) {
    Random random(StreamKey(1, Purpose::kTest, 0, layer));
    for (double& value : network.output(layer).as<double>()) value = random.Normal();
  }
  const Batch batch = MadeUpBatch(network.data, 10, 1);
  const auto x = batch.fields[0].buffer().as<float>();
  const auto labels = batch.fields[1].buffer().as<int64_t>();
  double expected = 0;
  for (int example = 0; example < 10; ++example) {
    const auto own = x.subspan(example * kInputs, kInputs);
    expected += Loss(network, 2, Numbers(own.begin(), own.end()), labels[example]);
  }
  EXPECT_NEAR(network.Evaluate(batch).loss, expected, 1e-12 * expected);
}

TEST(SsfnTest, LayersThatAreNotTrainedPassOnToTheBit) {
  const Network one(/*layers=*/0), many(/*layers=*/6);
  const Batch batch = MadeUpBatch(one.data, 100, 1);
  one.Solve(0, batch);
  many.Solve(0, batch);
  EXPECT_EQ(one.Evaluate(batch).loss, many.Evaluate(batch).loss);
  EXPECT_EQ(one.Evaluate(batch).correct, many.Evaluate(batch).correct);
}

// The best matrix of a layer is at least as good as the one that passes on.
TEST(SsfnTest, EveryLayerLowersTheLossToWhatItsLeastSquaresSay) {
  const Network network(/*layers=*/3);
  const Batch batch = MadeUpBatch(network.data, 200, 1);
  double last = std::numeric_limits<double>::infinity();
  for (int layer = 0; layer <= 3; ++layer) {
    const double cost = network.Solve(layer, batch);
    EXPECT_NEAR(network.Evaluate(batch).loss / 200, cost, 1e-9);
    EXPECT_LT(cost, last);
    last = cost;
  }
}

// With `layers: 0` the model is linear. Its solution must make the gradient of |t - O x|^2 +
// c |O|^2 zero, which the model computes in another way.
TEST(SsfnTest, WithoutHiddenLayersItIsRidgeRegression) {
  const Network network(/*layers=*/0);
  const Batch batch = MadeUpBatch(network.data, 50, 1);
  const auto problem = network.Layer(0, batch).value();
  const auto output = network.output(0).as<double>();
  Numbers v(output.size()), o(v);
  CHECK_OK(problem->Solve(/*c=*/4, Of(&v), Of(&o)));
  std::copy(o.begin(), o.end(), output.begin());
  Pass(network.model.get(), batch);
  for (size_t i = 0; i < o.size(); ++i) {
    EXPECT_NEAR(GetElement(network.arenas->g(), i) + 2 * 4 * o[i] / 50, 0, 1e-14);
  }
}

// The first rows of R_1 do not depend on the number of nodes.
TEST(SsfnTest, WithoutItsUnusedNodesItIsTheNarrowerNetwork) {
  const Network narrow(/*layers=*/1, 0, /*nodes=*/5, /*drops=*/true);
  const Network wide(/*layers=*/3, 0, /*nodes=*/20, /*drops=*/true);
  const Batch batch = MadeUpBatch(narrow.data, 200, 1);
  const double linear = narrow.Solve(0, batch);
  wide.Solve(0, batch);
  wide.output(1).as<double>()[2 * kClasses + 4] = 1;
  const double cost = narrow.Solve(1, batch);
  EXPECT_LT(cost, linear);
  EXPECT_NEAR(wide.Solve(1, batch), cost, 1e-9);
  EXPECT_NEAR(wide.Evaluate(batch).loss / 200, cost, 1e-9);
  EXPECT_LT(wide.Solve(2, batch), cost);
}

TEST(SsfnTest, AllWorkersHaveTheSameRandomLayers) {
  const Network first(/*layers=*/2, /*worker=*/0), other(/*layers=*/2, /*worker=*/3);
  DigestVisitor a(&first.model->layout()), b(&other.model->layout());
  CHECK_OK(first.model->VisitState(&a));
  CHECK_OK(other.model->VisitState(&b));
  EXPECT_EQ(a.digest(), b.digest());
}

TEST(SsfnTest, MistakesAreExplained) {
  const Network network(/*layers=*/1);
  Batch batch = MadeUpBatch(network.data, 4, 1);
  batch.fields[0].buffer().as<float>()[3] = std::nanf("");
  EXPECT_EQ(network.Layer(0, batch).status().message(),
            "model \"ssfn\": the inputs of layer 0 are not all finite, or too large to be squared");
  Model::Context context;
  context.data = &network.data;
  EXPECT_EQ(CreateModel("ssfn", "layers: -1", context).status().message(),
            "model \"ssfn\": layers is -1; it must be at least 0 and at most 1000");
}

}  // namespace
}  // namespace starling
