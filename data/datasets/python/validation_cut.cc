#include "data/datasets/python/validation_cut.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "core/random/random.h"

namespace starling {
namespace {

int64_t ShareOf(int64_t size, double share) {
  return static_cast<int64_t>(share * static_cast<double>(size));
}

// Returns whether the stride takes the example at `place`, when it takes `count` of `size`.
bool Takes(int64_t place, int64_t count, int64_t size) {
  return (place + 1) * count / size > place * count / size;
}

ValidationCut Sorted(ValidationCut cut) {
  std::sort(cut.train.begin(), cut.train.end());
  std::sort(cut.validation.begin(), cut.validation.end());
  return cut;
}

}  // namespace

ValidationCut CutAtStride(int64_t size, double share) {
  ValidationCut cut;
  const int64_t count = ShareOf(size, share);
  for (int64_t i = 0; i < size; ++i) {
    (Takes(i, count, size) ? cut.validation : cut.train).push_back(i);
  }
  return cut;
}

ValidationCut CutAtRandom(int64_t size, double share, absl::Span<const int32_t> labels,
                          absl::Span<const int64_t> groups) {
  const auto stratum = [&](int64_t i) {
    return std::pair<int64_t, int64_t>(groups.empty() ? 0 : groups[i],
                                       labels.empty() ? 0 : labels[i]);
  };
  std::vector<int64_t> order(size);
  std::iota(order.begin(), order.end(), 0);
  Random(StreamKey(/*seed=*/0, Purpose::kPartition, /*worker=*/0, /*step=*/0))
      .Shuffle(absl::MakeSpan(order));
  // Strata of equal size would let the stride meet the same class in every group. So within a
  // group the classes come in the order in which the shuffle has their first examples.
  std::map<std::pair<int64_t, int64_t>, int64_t> rank;
  std::map<int64_t, int64_t> in_group, in_class;  // training examples
  std::vector<std::pair<int64_t, int64_t>> keys(size);
  for (const int64_t i : order) {
    const auto [group, label] = stratum(i);
    keys[i] = {group, rank.emplace(stratum(i), rank.size()).first->second};
    ++in_group[group];
    ++in_class[label];
  }
  std::stable_sort(order.begin(), order.end(),
                   [&](int64_t a, int64_t b) { return keys[a] < keys[b]; });
  ValidationCut cut;
  const int64_t count = ShareOf(size, share);
  int64_t due = 0;
  for (int64_t place = 0; place < size; ++place) {
    const auto [group, label] = stratum(order[place]);
    due += Takes(place, count, size) ? 1 : 0;
    const bool taken = due > 0 && in_group[group] > 1 && in_class[label] > 1;
    (taken ? cut.validation : cut.train).push_back(order[place]);
    if (!taken) continue;
    --due;
    --in_group[group];
    --in_class[label];
  }
  return Sorted(std::move(cut));
}

ValidationCut CutAtEnd(int64_t size, double share, int64_t gap, absl::Span<const int64_t> groups) {
  std::map<int64_t, std::vector<int64_t>> series;
  for (int64_t i = 0; i < size; ++i) series[groups.empty() ? 0 : groups[i]].push_back(i);
  ValidationCut cut;
  for (const auto& [group, examples] : series) {
    const auto all = static_cast<int64_t>(examples.size());
    const int64_t count = ShareOf(all, share) + gap < all ? ShareOf(all, share) : 0;
    cut.train.insert(cut.train.end(), examples.begin(),
                     examples.end() - (count > 0 ? count + gap : 0));
    cut.validation.insert(cut.validation.end(), examples.end() - count, examples.end());
  }
  return Sorted(std::move(cut));
}

}  // namespace starling
