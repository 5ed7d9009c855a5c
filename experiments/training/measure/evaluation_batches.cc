#include "experiments/training/measure/evaluation_batches.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "core/buffer.h"
#include "core/random/random.h"

namespace starling {
namespace {

// Sequences need more memory than other examples, since there is a logit for every token and every
// entry of the vocabulary. Nodes of a graph need less, because they share their neighbourhoods.
constexpr int64_t kExamples = 250, kTokens = 2048, kGraphNodes = 10000;

// Returns the bytes of the inputs and logits of an example that is padded to `length`.
double BytesOfExample(const DataSpec& spec, int64_t length) {
  double bytes = sizeof(float) * static_cast<double>(spec.classes + spec.vocabulary * length);
  for (const FieldSpec& field : spec.fields) {
    auto of_field = static_cast<double>(SizeOf(field.type));
    for (const int64_t extent : field.shape) {
      of_field *= static_cast<double>(extent < 0 ? length : extent);
    }
    bytes += of_field;
  }
  return bytes;
}

// Returns `count` of the numbers below `size`, one from each stratum. A fixed stride would miss
// classes that take turns.
std::vector<int64_t> Stratified(int64_t size, int64_t count, uint64_t stream) {
  Random random(stream);
  std::vector<int64_t> chosen(count);
  for (int64_t k = 0; k < count; ++k) {
    const int64_t begin = size * k / count, end = size * (k + 1) / count;
    chosen[k] = begin + random.Below(end - begin);
  }
  return chosen;
}

}  // namespace

int64_t EvaluationBatches::SizeOfNext(const Dataset& dataset, Split split,
                                      absl::Span<const int64_t> examples) const {
  const DataSpec& spec = dataset.spec();
  const auto left = static_cast<int64_t>(examples.size());
  if (size.value_or(0) > 0) return std::min(*size, left);
  const int64_t most = std::min(left, spec.hops > 0 && spec.classes > 0 ? kGraphNodes : kExamples);
  const bool follows_training = !size && spec.hops == 0;
  int64_t fixed_length = -1;
  if (spec.vocabulary > 0) {
    // An example may be a single token, such as the id of a user.
    fixed_length = spec.fields[0].shape.empty() ? 1 : spec.fields[0].shape[0];
  }
  const bool has_lengths = spec.vocabulary > 0 || training_tokens > 0;
  int64_t longest = 1;
  for (int64_t count = 1; count <= most; ++count) {
    if (has_lengths) {
      longest = std::max(
          longest, fixed_length > 0 ? fixed_length : dataset.cost(split, examples[count - 1]));
    }
    if (count == 1) continue;
    if (spec.vocabulary > 0 && count * longest > kTokens) return count - 1;
    if (!follows_training || count <= training_examples || count * longest <= training_tokens ||
        (!users_own && static_cast<double>(count) * BytesOfExample(spec, longest) <= kSmallBytes)) {
      continue;
    }
    // Some nets fail on a single example, as after squeeze(), so none is left over.
    if (count < left || count == 2) return count - 1;
    return count == 3 ? 3 : count - 2;
  }
  return most;
}

absl::Span<const int64_t> EvaluationBatches::ShareOf(const Dataset& dataset, Split split,
                                                     absl::Span<const int64_t> examples,
                                                     int64_t worker, int64_t workers) const {
  std::vector<size_t> bounds = {0};
  while (bounds.back() < examples.size()) {
    bounds.push_back(bounds.back() + SizeOfNext(dataset, split, examples.subspan(bounds.back())));
  }
  const auto batches = static_cast<int64_t>(bounds.size()) - 1;
  const size_t begin = bounds[batches * worker / workers];
  return examples.subspan(begin, bounds[batches * (worker + 1) / workers] - begin);
}

std::vector<int64_t> ShareOfSplit(int64_t size, int64_t worker, int64_t workers) {
  const int64_t begin = size * worker / workers;
  std::vector<int64_t> ids(size * (worker + 1) / workers - begin);
  std::iota(ids.begin(), ids.end(), begin);
  return ids;
}

WorkerSample WholeSample(int64_t size, int64_t workers) {
  return {ShareOfSplit(workers, 0, 1), ShareOfSplit(size, 0, 1)};
}

WorkerSample BudgetedSample(int64_t size, int64_t workers, uint64_t seed) {
  constexpr int64_t kLeastBudget = 2048, kLeastExamples = 256;
  const int64_t budget = std::max(2 * size, kLeastBudget);
  const int64_t examples = std::min(size, std::max(budget / workers, kLeastExamples));
  const int64_t chosen = std::min(workers, budget / std::max<int64_t>(examples, 1));
  const auto stream = [seed](int64_t number) {
    return StreamKey(seed, Purpose::kMeasurement, /*worker=*/0, number);
  };
  return {Stratified(workers, chosen, stream(1)), Stratified(size, examples, stream(2))};
}

double WithoutSamplingError(double own, double on_sample, double on_split, double most) {
  if (!std::isfinite(own + on_sample + on_split)) return own;
  // Sums in another order differ by so much.
  if (std::abs(own - on_sample) <= 1e-12 * std::abs(on_sample)) return on_split;
  const bool below = own < on_sample;
  const bool bounded =
      below ? own >= 0 && on_split >= 0 : std::isfinite(most) && own <= most && on_split <= most;
  if (!bounded) return on_split + (own - on_sample);
  const double limit = below ? 0 : most;
  return limit + (on_split - limit) * (own - limit) / (on_sample - limit);
}

}  // namespace starling
