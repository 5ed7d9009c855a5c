#include "comm/live/members.h"

#include "absl/algorithm/container.h"
#include "core/ops/ops.h"

namespace starling {

absl::StatusOr<std::unique_ptr<Work>> Collective::Start(Communicator* comm, int stride, int offset,
                                                        absl::Span<const int> without,
                                                        MessageKey key,
                                                        const ExchangeOptions& options) {
  std::vector<int> ranks;
  std::vector<Buffer> parts;
  lost.clear();
  for (size_t i = 0; i < group.size(); ++i) {
    if (absl::c_linear_search(without, group[i])) {
      lost.push_back(group[i]);
      continue;
    }
    ranks.push_back(group[i] * stride + offset);
    if (!gathers) continue;
    const Buffer part = result.Slice(static_cast<int64_t>(i) * own.count, own.count);
    parts.push_back(ranks.back() == comm->rank() ? own : part);
  }
  if (gathers) return comm->AllGather(ranks, key, parts, options);
  ops::Copy(own, result);
  return comm->AllReduceSum(ranks, key, result, options);
}

void Collective::EndAlone(int worker) {
  lost = group;
  lost.erase(absl::c_find(lost, worker));
  if (!gathers) ops::Copy(own, result);
}

}  // namespace starling
