#include "optim/algorithms/diloco/screening.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>

#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/status.h"

namespace starling {
namespace {

using Contributions = std::map<int, Contribution>;  // by rank

absl::StatusOr<Contributions> GatherContributions(const Worker& worker,
                                                  absl::Span<const int> members, MessageKey key,
                                                  Contribution own) {
  Contributions all;
  std::vector<Buffer> parts;
  const int64_t fields = own.anchor < 0 ? 2 : 3;
  for (const int rank : members) parts.push_back({&(all[rank] = own), fields, DType::kF64});
  if (members.size() == 1) return all;
  ExchangeOptions options;
  options.deadline = worker.mixing.deadline;
  options.traffic = Traffic::kMeasurement;
  ASSIGN_OR_RETURN(const auto work, worker.comm->AllGather(members, key, parts, options));
  RETURN_IF_ERROR(work->Wait());
  for (const int rank : work->lost()) all.erase(rank);
  return all;
}

double LargestNorm(const Contributions& all, double reject_above) {
  std::vector<double> norms;
  for (const auto& [rank, one] : all) {
    if (std::isfinite(one.norm) && one.tokens > 0) norms.push_back(one.norm);
  }
  std::sort(norms.begin(), norms.end());
  const double limit = norms.empty() ? 0 : reject_above * norms[(norms.size() - 1) / 2];
  return limit > 0 ? limit : std::numeric_limits<double>::max();
}

}  // namespace

absl::StatusOr<Screened> Screen(const Worker& worker, absl::Span<const int> members,
                                uint16_t stream, int64_t round, Contribution own,
                                const Screening& rules) {
  ASSIGN_OR_RETURN(Contributions all, GatherContributions(worker, members, {stream, round}, own));
  if (worker.outcome != nullptr) {
    worker.outcome->norms.assign(worker.count, -1);
    worker.outcome->do_anchors_differ = false;
    for (const auto& [rank, one] : all) {
      worker.outcome->norms[rank] = one.norm;
      worker.outcome->do_anchors_differ |=
          std::min(one.anchor, own.anchor) > 0 && one.anchor != own.anchor;
    }
  }
  if (std::none_of(all.begin(), all.end(), [](const auto& one) { return one.second.tokens > 0; })) {
    for (auto& [rank, one] : all) one.tokens = 1;
  }
  const double limit = LargestNorm(all, rules.reject_above);
  Screened screened{std::vector<double>(worker.count), !(own.norm <= limit)};
  double norms = 0, count = 0, total = 0;
  for (auto& [rank, one] : all) {
    if (!(one.norm <= limit)) one.tokens = 0;
    if (one.tokens == 0) continue;
    norms += one.norm;
    ++count;
  }
  for (const auto& [rank, one] : all) {
    if (one.tokens == 0) continue;
    const double excess = norms > 0 ? one.norm * count / norms - 1 : 0;
    total += screened.weights[rank] = one.tokens * std::exp(-rules.norm_penalty * excess);
  }
  for (double& weight : screened.weights) weight = weight > 0 ? weight * count / total : 0;
  return screened;
}

}  // namespace starling
