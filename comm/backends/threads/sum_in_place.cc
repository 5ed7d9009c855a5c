#include "comm/backends/threads/sum_in_place.h"

#include <algorithm>

#include "absl/container/inlined_vector.h"
#include "core/ops/ops.h"

namespace starling {
namespace {

// More streams than these at once evict each other from the cache and defeat the prefetcher.
constexpr size_t kTermsPerPass = 8;

// Adds every `stride`-th buffer to the first one, in order.
void AddToFirst(absl::Span<const Buffer> values, size_t stride, const Range& range) {
  const Buffer sum = values[0].Slice(range.offset, range.count);
  // Halves are added in F32 and rounded once, so they need one pass for all terms.
  const size_t most = IsNarrower(sum.type, DType::kF32) ? values.size() : kTermsPerPass;
  absl::InlinedVector<Source, kTermsPerPass> terms = {{1, sum}};
  for (size_t i = stride; i < values.size(); i += stride) {
    terms.push_back({1, values[i].Slice(range.offset, range.count)});
    if (terms.size() < most && i + stride < values.size()) continue;
    ops::WeightedSum(terms, sum);
    terms.resize(1);
  }
}

}  // namespace

int MembersPerMachine(absl::Span<const int> group, int workers_per_node) {
  const auto end_of_machine = [&](const int* first) {
    const int next_machine = (*first / workers_per_node + 1) * workers_per_node;
    return std::find_if(first, group.end(), [=](int rank) { return rank >= next_machine; });
  };
  const auto members = end_of_machine(group.begin()) - group.begin();
  for (const int* first = group.begin(); first != group.end(); first += members) {
    if (end_of_machine(first) - first != members) return static_cast<int>(group.size());
  }
  return static_cast<int>(members);
}

void SumInPlace(absl::Span<const Buffer> values, int per_machine, const Range& range) {
  for (size_t first = 0; per_machine > 1 && first < values.size(); first += per_machine) {
    AddToFirst(values.subspan(first, per_machine), 1, range);
  }
  AddToFirst(values, per_machine, range);
  const Buffer sum = values[0].Slice(range.offset, range.count);
  for (const Buffer& other : values.subspan(1)) {
    ops::Copy(sum, other.Slice(range.offset, range.count));
  }
}

}  // namespace starling
