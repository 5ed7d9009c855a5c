// The part of the conformance suite that checks numbers: gradients and losses.
#include <algorithm>
#include <cmath>
#include <cstring>
#include <memory>
#include <vector>

#include "absl/types/span.h"
#include "core/layout.h"
#include "core/random/random.h"
#include "core/status.h"
#include "core/test_sample.h"
#include "glog/logging.h"
#include "models/testing/model_conformance.h"
#include "models/testing/model_testutil.h"

namespace starling {
namespace {

constexpr int kCoordinatesPerTensor = 5;

// Returns the difference quotient of the loss at element i of x that is nearest to `gradient`. It
// tries several step widths. A kink (of ReLU or a maximum) within a step spoils that step, and
// rounding spoils narrow ones. A wrong gradient is near none of the quotients.
double NearestQuotient(Model* model, const Batch& batch, Buffer x, int64_t i, double gradient,
                       double tolerance) {
  const double value = GetElement(x, i);
  double nearest = std::nan("");
  for (double width : {1e-4, 1e-5, 1e-6}) {
    SetElement(x, i, value + width);
    const double above = Pass(model, batch);
    SetElement(x, i, value - width);
    const double below = Pass(model, batch);
    SetElement(x, i, value);
    const double quotient = (above - below) / (2 * width);
    if (!(std::abs(quotient - gradient) >= std::abs(nearest - gradient))) nearest = quotient;
    if (std::abs(nearest - gradient) <= tolerance) break;
  }
  return nearest;
}

TEST_P(ModelConformance, GradientsAgreeWithFiniteDifferences) {
  const auto model = Make(DType::kF64);
  const Layout& layout = model->layout();
  const Arenas arenas(layout, DType::kF64), scratch(layout, DType::kF64);
  CHECK_OK(model->Initialize(1, arenas.x()));
  CHECK_OK(model->Bind(arenas.x(), arenas.g()));
  Pass(model.get(), batch_);
  CHECK_OK(model->Bind(arenas.x(), scratch.g()));
  Random random(StreamKey(1, Purpose::kTest, 0, 0));
  for (const TensorInfo& tensor : layout.tensors) {
    const Buffer g = arenas.g().Slice(tensor.offset, tensor.count);
    double largest = 0;
    for (int64_t i = 0; i < g.count; ++i) largest = std::max(largest, std::abs(GetElement(g, i)));
    EXPECT_GT(largest, 0) << tensor.name << ": the gradient is zero";
    for (int n = 0; n < Repetitions(kCoordinatesPerTensor); ++n) {
      const int64_t i = random.Below(tensor.count);
      const double gradient = GetElement(g, i);
      const double tolerance = 1e-5 * std::max(std::abs(gradient), 0.01 * largest);
      EXPECT_NEAR(
          gradient,
          NearestQuotient(model.get(), batch_, arenas.x(), tensor.offset + i, gradient, tolerance),
          tolerance)
          << tensor.name << ", element " << i;
    }
  }
}

TEST_P(ModelConformance, FloatGradientsAreNearThoseInDouble) {
  const auto floats = Make(DType::kF32), doubles = Make(DType::kF64);
  // Tensors are found by name, because LibTorch may complete gradients in another order for another
  // type.
  const Layout &float_layout = floats->layout(), &layout = doubles->layout();
  const Arenas f(float_layout, DType::kF32), d(layout, DType::kF64);
  CHECK_OK(floats->Initialize(1, f.x()));
  for (const TensorInfo& tensor : layout.tensors) {
    const Buffer from = TensorIn(f.x(), float_layout, tensor.name);
    for (int64_t i = 0; i < tensor.count; ++i) {
      SetElement(d.x(), tensor.offset + i, GetElement(from, i));
    }
  }
  CHECK_OK(floats->Bind(f.x(), f.g()));
  CHECK_OK(doubles->Bind(d.x(), d.g()));
  const double loss = Pass(doubles.get(), batch_);
  EXPECT_NEAR(Pass(floats.get(), batch_), loss, 1e-5 * std::abs(loss));
  for (const TensorInfo& tensor : layout.tensors) {
    const Buffer gradient = TensorIn(f.g(), float_layout, tensor.name);
    double difference = 0, norm = 0;
    for (int64_t i = 0; i < tensor.count; ++i) {
      const double expected = GetElement(d.g(), tensor.offset + i);
      difference += std::pow(GetElement(gradient, i) - expected, 2);
      norm += std::pow(expected, 2);
    }
    EXPECT_LE(std::sqrt(difference), 1e-4 * std::sqrt(norm)) << tensor.name;
  }
}

TEST_P(ModelConformance, EvaluationAgreesWithTheLossOfTraining) {
  if (GetParam().couples_examples) GTEST_SKIP() << "evaluates with running statistics";
  const auto model = Make(DType::kF64);
  const Arenas arenas(model->layout(), DType::kF64);
  CHECK_OK(model->Initialize(1, arenas.x()));
  CHECK_OK(model->Bind(arenas.x(), arenas.g()));
  const double loss = Pass(model.get(), batch_);
  MetricSums sums;
  CHECK_OK(model->Evaluate(batch_, &sums));
  EXPECT_NEAR(sums.loss / static_cast<double>(sums.targets), loss, 1e-12 * std::abs(loss));
}

// The gradient is the mean over the batch's targets, so every target counts as much as it would
// alone. In sequences some places have no target, and the last example has none at all.
TEST_P(ModelConformance, GradientIsTheMeanOverTheTargets) {
  DataSpec data = GetParam().data;
  if (data.fields.empty()) GTEST_SKIP() << "reads no examples";
  if (GetParam().couples_examples || data.hops > 0) {
    GTEST_SKIP() << "an example alone is another batch";
  }
  const FieldSpec& last = data.fields.back();
  data.uneven_targets = last.type == DType::kI64 && !last.shape.empty();
  if (data.uneven_targets) {
    const auto targets = batch_.fields.back().buffer().as<int64_t>();
    const size_t places = targets.size() / batch_.size;
    for (size_t i = 0; i < targets.size(); ++i) {
      if (i / places + 1 == static_cast<size_t>(batch_.size) || i % places < i / places) {
        targets[i] = kNoTarget;
      }
    }
  }
  Model::Context context;
  context.data = &data;
  context.dtype = DType::kF64;
  const auto model = CreateModel(GetParam().plugin, GetParam().config, context).value();
  const Layout& layout = model->layout();
  const Arenas whole(layout, DType::kF64), single(layout, DType::kF64);
  CHECK_OK(model->Initialize(1, whole.x()));
  CHECK_OK(model->Bind(whole.x(), whole.g()));
  int64_t targets = 0;  // of the last pass
  const auto pass = [&](const Batch& batch) {
    const auto ignore = [](int) { return absl::OkStatus(); };
    const Forwarded forwarded = model->ForwardBackward(batch, /*stream=*/1, ignore).value();
    targets = forwarded.targets;
    return LossOf(forwarded);
  };
  const double loss = pass(batch_);
  MetricSums sums;
  CHECK_OK(model->Evaluate(batch_, &sums));
  EXPECT_EQ(sums.targets, targets);
  EXPECT_NEAR(sums.loss / static_cast<double>(sums.targets), loss, 1e-12 * std::abs(loss));
  const auto all_targets = static_cast<double>(targets);
  CHECK_OK(model->Bind(whole.x(), single.g()));
  for (int64_t example = 0; example < batch_.size; ++example) {
    Batch one;
    one.size = 1;
    for (size_t field = 0; field < batch_.fields.size(); ++field) {
      const FieldSpec& spec = GetParam().data.fields[field];
      const std::vector<int64_t>& all = batch_.fields[field].shape;
      const Buffer to = ReserveField(&one, static_cast<int>(field), 1,
                                     absl::MakeConstSpan(all).subspan(1), spec.type);
      const Buffer from = batch_.fields[field].buffer().Slice(example * to.count, to.count);
      std::memcpy(to.data, from.data, to.bytes());
    }
    const double own_loss = pass(one);
    EXPECT_EQ(std::isnan(own_loss), targets == 0);
    const double share = static_cast<double>(targets) / all_targets;
    for (int64_t i = 0; i < layout.size; ++i) {
      const double part = GetElement(single.g(), i) * share;
      SetElement(whole.g(), i, GetElement(whole.g(), i) - part);
    }
  }
  for (int64_t i = 0; i < layout.size; ++i) {
    ASSERT_NEAR(GetElement(whole.g(), i), 0, 1e-12) << "element " << i;
  }
}

}  // namespace
}  // namespace starling
