// Quantity skew: workers own different numbers of examples from the same distribution. README.md
// defines the sizes.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "data/partition.h"
#include "data/partitions/size_skew/size_skew.pb.h"

namespace starling {
namespace {

using built_in::SizeSkewConfig;

class SizeSkew final : public Partition {
 public:
  static absl::StatusOr<std::unique_ptr<Partition>> Create(const SizeSkewConfig& config,
                                                           const Partition::Context& context) {
    return std::make_unique<SizeSkew>(config, context);
  }

  SizeSkew(const SizeSkewConfig& config, const Partition::Context& context)
      : alpha_(config.alpha()), least_(config.min_examples()), context_(context) {}

  absl::StatusOr<Assignment> Assign() const override {
    const int64_t examples = context_.examples, workers = context_.workers;
    if (least_ > examples / workers) {
      return absl::InvalidArgumentError(absl::StrCat(
          "partition \"size_skew\": ", examples, " examples are too few to give each of ", workers,
          " workers ", least_, "; ",
          examples < workers ? absl::StrCat("workers can be ", examples)
                             : absl::StrCat("min_examples can be ", examples / workers),
          " at most"));
    }
    Random random(StreamKey(context_.seed, Purpose::kPartition, 0, 0));
    std::vector<int64_t> order(examples);
    std::iota(order.begin(), order.end(), 0);
    random.Shuffle(absl::MakeSpan(order));
    const std::vector<double> sums = CumulativeWeights(&random);
    const auto rest = static_cast<double>(examples - workers * least_);
    Assignment assignment;
    int64_t begin = 0;
    for (int64_t r = 0; r < workers; ++r) {
      const int64_t end = (r + 1) * least_ + std::llround(sums[r] / sums.back() * rest);
      auto& owned = assignment.owned.emplace_back(order.begin() + begin, order.begin() + end);
      std::sort(owned.begin(), owned.end());
      begin = end;
    }
    return assignment;
  }

 private:
  // Gamma(alpha) is Gamma(alpha + 1) U^(1 / alpha), which underflows for a small alpha unless it is
  // formed in logarithms.
  std::vector<double> CumulativeWeights(Random* random) const {
    std::vector<double> weights(context_.workers);
    for (double& weight : weights) {
      weight = std::log(random->Gamma(alpha_ + 1));
      weight += std::log1p(-random->Uniform()) / alpha_;
    }
    const double largest = *std::max_element(weights.begin(), weights.end());
    for (double& weight : weights) weight = std::exp(weight - largest);
    std::partial_sum(weights.begin(), weights.end(), weights.begin());
    return weights;
  }

  const double alpha_;
  const int64_t least_;
  const Partition::Context context_;
};

STARLING_REGISTER_PLUGIN(
    Partition, SizeSkew, SizeSkewConfig,
    PluginFacts{"size_skew",
                "quantity skew: IID examples, with sizes drawn from Dirichlet(alpha)"});

}  // namespace
}  // namespace starling
