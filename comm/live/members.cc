#include "comm/live/members.h"

#include "absl/algorithm/container.h"
#include "core/ops/ops.h"

namespace starling {

std::vector<int> Collective::Ranks(int stride, int offset, absl::Span<const int> without) {
  std::vector<int> ranks;
  lost.clear();
  for (const int worker : group) {
    if (absl::c_linear_search(without, worker)) {
      lost.push_back(worker);
    } else {
      ranks.push_back(worker * stride + offset);
    }
  }
  return ranks;
}

absl::StatusOr<std::unique_ptr<Work>> Collective::Start(Communicator* comm, int stride, int offset,
                                                        absl::Span<const int> without,
                                                        MessageKey key,
                                                        const ExchangeOptions& options) {
  const std::vector<int> ranks = Ranks(stride, offset, without);
  if (!gathers) {
    ops::Copy(own, result);
    return comm->AllReduceSum(ranks, key, result, options);
  }
  std::vector<Buffer> parts;
  for (size_t i = 0; i < group.size(); ++i) {
    if (absl::c_linear_search(lost, group[i])) continue;
    const Buffer part = result.Slice(static_cast<int64_t>(i) * own.count, own.count);
    parts.push_back(group[i] * stride + offset == comm->rank() ? own : part);
  }
  return comm->AllGather(ranks, key, parts, options);
}

void Collective::EndAlone(int worker) {
  lost = group;
  lost.erase(absl::c_find(lost, worker));
  if (!gathers) ops::Copy(own, result);
}

}  // namespace starling
