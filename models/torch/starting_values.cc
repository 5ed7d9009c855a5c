#include "models/torch/starting_values.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <map>
#include <string>
#include <type_traits>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/random/normal_values.h"
#include "core/random/random.h"
#include "glog/logging.h"

namespace starling {
namespace {

// Fills a tensor whose first extent is `rows`.
template <typename T>
void Draw(const StartingDistribution& distribution, int64_t rows, uint64_t stream,
          absl::Span<T> out) {
  if (distribution.passes_on) {
    const int64_t columns = static_cast<int64_t>(out.size()) / rows;
    CHECK_GE(columns, 2 * rows);
    for (int64_t row = 0; row < rows; ++row) {
      out[row * columns + row] = 1;
      out[row * columns + rows + row] = -1;
    }
    return;
  }
  if constexpr (std::is_same_v<T, float>) {
    if (distribution.deviation != 0) {
      FillNormalValues(stream, distribution.constant, distribution.deviation, out);
      return;
    }
  }
  Random random(stream);
  const auto draw = [&] {
    if (distribution.deviation != 0) return distribution.deviation * random.Normal();
    return distribution.bound * (2.0 * random.Uniform() - 1.0);
  };
  for (T& value : out) value = static_cast<T>(distribution.constant + draw());
}

}  // namespace

absl::StatusOr<std::vector<StartingDistribution>> StartingDistributions(
    const Layout& layout, const StartingChoice& choice) {
  std::map<std::string, const TensorInfo*> tensors;
  for (const TensorInfo& tensor : layout.tensors) tensors[tensor.name] = &tensor;
  std::vector<StartingDistribution> distributions;
  for (const TensorInfo& tensor : layout.tensors) {
    if (choice) {
      if (const auto chosen = choice(tensor)) {
        distributions.push_back(*chosen);
        continue;
      }
    }
    const size_t dot = tensor.name.rfind('.');
    const std::string layer = dot == std::string::npos ? "" : tensor.name.substr(0, dot + 1);
    const auto found = tensors.find(layer + "weight");
    if (found == tensors.end() ||
        (tensor.name != layer + "weight" && tensor.name != layer + "bias")) {
      return absl::InvalidArgumentError(
          absl::StrCat("tensor \"", tensor.name,
                       "\" has no rule for its starting values; layers have tensors \"weight\" and "
                       "\"bias\""));
    }
    const TensorInfo& weight = *found->second;
    StartingDistribution distribution;
    if (weight.shape.size() >= 2) {
      const int64_t fan_in = weight.count / std::max<int64_t>(weight.shape[0], 1);
      distribution.bound = 1.0 / std::sqrt(static_cast<double>(fan_in));
    } else if (&tensor == &weight) {
      distribution.constant = 1;
    }
    distributions.push_back(distribution);
  }
  return distributions;
}

void DrawStartingValues(const Layout& layout,
                        const std::vector<StartingDistribution>& distributions,
                        const std::vector<std::string>& names, uint64_t stream, Buffer x) {
  std::memset(x.data, 0, static_cast<size_t>(x.bytes()));
  for (size_t i = 0; i < layout.tensors.size(); ++i) {
    const TensorInfo& tensor = layout.tensors[i];
    const Buffer values = x.Slice(tensor.offset, tensor.count);
    const int64_t rows = tensor.shape.empty() ? 1 : tensor.shape[0];
    const auto name = std::lower_bound(names.begin(), names.end(), tensor.name);
    CHECK(name != names.end() && *name == tensor.name) << tensor.name;
    const uint64_t key =
        StreamKey(stream, Purpose::kInitialization, /*worker=*/0, name - names.begin());
    if (x.type == DType::kF32) {
      Draw(distributions[i], rows, key, values.as<float>());
    } else {
      Draw(distributions[i], rows, key, values.as<double>());
    }
  }
}

}  // namespace starling
