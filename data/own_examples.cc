#include "data/own_examples.h"

#include <algorithm>
#include <map>

#include "absl/types/span.h"
#include "core/random/random.h"

namespace starling {
namespace {

// The examples of one group or class.
struct Stratum {
  std::map<int, int64_t> trained;  // how many each worker has
  std::vector<int64_t> evaluated;
};

// Cuts the shuffled examples at a random offset, so that rounding favours no worker.
void DealStratum(Stratum* stratum, Random* random, DealtExamples* own) {
  int64_t total = 0;
  for (const auto& [worker, count] : stratum->trained) total += count;
  std::vector<int64_t>& examples = stratum->evaluated;
  if (total == 0) return;
  random->Shuffle(absl::MakeSpan(examples));
  const int64_t offset = random->Below(total);
  int64_t sum = 0, begin = 0;
  for (const auto& [worker, count] : stratum->trained) {
    sum += count;
    const int64_t end = (sum * static_cast<int64_t>(examples.size()) + offset) / total;
    std::vector<int64_t>& ids = own->of_worker[worker];
    ids.insert(ids.end(), examples.begin() + begin, examples.begin() + end);
    begin = end;
  }
}

// Returns whether the partition follows the groups, which `split` shares: none has two owners.
bool KeepsGroupsWhole(const Dataset& dataset, Split split, const Assignment& assignment) {
  const absl::Span<const int64_t> trained = dataset.groups(), evaluated = dataset.groups_in(split);
  std::map<int64_t, size_t> owners;
  for (size_t worker = 0; worker < assignment.owned.size(); ++worker) {
    for (const int64_t id : assignment.owned[worker]) {
      if (owners.emplace(trained[id], worker).first->second != worker) return false;
    }
  }
  return std::any_of(evaluated.begin(), evaluated.end(),
                     [&](int64_t group) { return owners.count(group) > 0; });
}

}  // namespace

DealtExamples DealOwnExamples(const Dataset& dataset, Split split, const Assignment& assignment,
                              int workers, bool by_group, uint64_t seed) {
  DealtExamples own;
  own.of_worker.resize(workers);
  if (!assignment.shared && !dataset.groups_in(split).empty() &&
      (by_group || KeepsGroupsWhole(dataset, split, assignment))) {
    own.by = DealtExamples::By::kGroup;
  } else if (!assignment.shared && !dataset.labels(split).empty() &&
             !dataset.labels(Split::kTrain).empty()) {
    own.by = DealtExamples::By::kClass;
  }
  const auto stratum_of = [&](Split in, int64_t id) -> int64_t {
    if (own.by == DealtExamples::By::kGroup) return dataset.groups_in(in)[id];
    return own.by == DealtExamples::By::kClass ? dataset.labels(in)[id] : 0;
  };
  std::map<int64_t, Stratum> strata;
  for (int worker = 0; worker < workers; ++worker) {
    if (assignment.shared) {
      strata[0].trained[worker] = 1;
      continue;
    }
    for (const int64_t id : assignment.owned[worker]) {
      ++strata[stratum_of(Split::kTrain, id)].trained[worker];
    }
  }
  for (int64_t id = 0; id < dataset.size(split); ++id) {
    strata[stratum_of(split, id)].evaluated.push_back(id);
  }
  Random random(StreamKey(seed, Purpose::kPartition, /*worker=*/-1, static_cast<int64_t>(split)));
  for (auto& [key, stratum] : strata) DealStratum(&stratum, &random, &own);
  for (std::vector<int64_t>& ids : own.of_worker) std::sort(ids.begin(), ids.end());
  return own;
}

}  // namespace starling
