#include "comm/testing/awkward_gradients.h"

#include <cmath>
#include <cstddef>
#include <limits>

#include "core/ops/ops.h"
#include "core/random/random.h"

namespace starling {
namespace {

constexpr DType kAwkwardTypes[] = {DType::kF32, DType::kBF16, DType::kF16, DType::kF64};
constexpr int kAwkwardWidths[] = {4, 2, 8, 3, 1};

template <typename T, size_t kCount>
T OneOf(const T (&choices)[kCount], Random* random) {
  return choices[random->Below(kCount)];
}

}  // namespace

AwkwardGradients::AwkwardGradients(int seed)
    : seed_(seed), type_(kAwkwardTypes[seed % 4]), bits_(kAwkwardWidths[seed % 5]) {
  Random random(StreamKey(seed, Purpose::kTest, 0, 0));
  const auto side = [&](uint32_t least, uint32_t most) {
    return int64_t{least} + random.Below(most - least + 1);
  };
  AddTensor(1, side(0, 5000));
  AddTensor(side(4, 1200), side(1, 20));
  AddTensor(side(2, 12), side(100, 900));
  AddTensor(side(20, 200), side(20, 200));
  AddTensor(4 * side(16, 40), 4 * side(16, 40));
}

void AwkwardGradients::AddTensor(int64_t rows, int64_t columns) {
  Random random(StreamKey(seed_, Purpose::kTest, 1, static_cast<int64_t>(tensors_.size())));
  tensors_.push_back({static_cast<int64_t>(scales_.size()), rows, columns});
  const bool is_half = type_ == DType::kF16;
  const double size = is_half ? 1 : OneOf({1.0, 1e-18, 1e20}, &random);
  const double spread = is_half ? 30 : 1e4;
  const auto draw_scales = [&](int64_t count) {
    const double share_of_unusual = OneOf({0.0, 0.02, 1.0}, &random);
    std::vector<double> scales(count, 1);
    for (double& scale : scales) {
      if (random.Uniform() < share_of_unusual) scale = std::pow(spread, 2 * random.Uniform() - 1);
      if (random.Uniform() < share_of_unusual / 8) scale = 0;
    }
    return scales;
  };
  const std::vector<double> of_rows = draw_scales(rows);
  const std::vector<double> of_columns = draw_scales(columns);
  const double share_of_zeros = OneOf({0.0, 0.0, 0.004, 0.1, 0.6, 0.95}, &random);
  for (const double of_row : of_rows) {
    for (const double of_column : of_columns) {
      scales_.push_back(size * of_row * of_column);
      is_zero_.push_back(scales_.back() == 0 || random.Uniform() < share_of_zeros);
    }
  }
}

std::vector<double> AwkwardGradients::OfWorker(int worker, bool has_nans) const {
  constexpr double kInfinite = std::numeric_limits<double>::infinity();
  Random random(StreamKey(seed_, Purpose::kTest, 2, worker));
  std::vector<double> values;
  for (const FlatMatrix& tensor : tensors_) {
    const double share_of_nans = has_nans ? OneOf({0.0002, 0.002, 0.05}, &random) : 0;
    for (int64_t i = tensor.offset; i < tensor.offset + tensor.count(); ++i) {
      values.push_back(is_zero_[i] ? 0 : scales_[i] * random.Normal());
      if (random.Uniform() < share_of_nans) {
        values.back() = OneOf({kInfinite, -kInfinite, kInfinite - kInfinite}, &random);
      }
    }
  }
  return DoublesOf(ArenaOf(values, type_).buffer());
}

std::vector<double> SaturatedGradient(int seed, int side) {
  constexpr int kExamples = 16;
  Random random(StreamKey(seed, Purpose::kTest, 3, 0));
  const auto activations = [&] {
    std::vector<double> values(side);
    for (double& value : values) value = random.Uniform() < 0.25 ? random.Normal() : 0;
    return values;
  };
  std::vector<double> gradient(static_cast<size_t>(side) * side);
  for (int example = 0; example < kExamples; ++example) {
    const double weight = std::pow(1e-8, random.Uniform());
    const std::vector<double> outputs = activations();
    const std::vector<double> inputs = activations();
    for (size_t i = 0; i < gradient.size(); ++i) {
      gradient[i] += weight * outputs[i / side] * inputs[i % side];
    }
  }
  return gradient;
}

Arena ArenaOf(std::vector<double> values, DType type) {
  Arena arena(static_cast<int64_t>(values.size()), type);
  ops::Convert(AsBuffer(absl::MakeSpan(values)), arena.buffer());
  return arena;
}

std::vector<double> DoublesOf(Buffer values) {
  std::vector<double> doubles(values.count);
  ops::Convert(values, AsBuffer(absl::MakeSpan(doubles)));
  return doubles;
}

}  // namespace starling
