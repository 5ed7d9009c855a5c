#include "optim/algorithms/diloco/screening.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/status.h"

namespace starling {
namespace {

using Contributions = std::map<int, Contribution>;  // by rank

std::vector<int> RejectedRanks(const Contributions& all, const Screening& rules) {
  std::vector<double> norms;
  std::vector<GradedNorm> progress;
  std::vector<GradedNorm> gradients;
  for (const auto& [rank, one] : all) {
    if (one.tokens > 0) norms.push_back(one.norm);
    progress.push_back(one.progress);
    gradients.push_back(one.gradients);
  }
  const double limit = NormLimit(norms, rules.reject_above);
  const std::vector<bool> by_progress = FindSpikes(progress, rules.spike_factor);
  const std::vector<bool> by_gradients = FindSpikes(gradients, rules.spike_factor);
  std::vector<int> rejected;
  size_t index = 0;
  for (const auto& [rank, one] : all) {
    if (!(one.norm <= limit) || by_progress[index] || by_gradients[index]) rejected.push_back(rank);
    ++index;
  }
  return rejected;
}

void CountRejections(const Screened& screened, const Contributions& all, AverageOutcome* outcome) {
  const auto workers = static_cast<int>(screened.weights.size());
  outcome->rejections_by_rank.resize(workers);
  outcome->rejections_in_a_row.resize(workers);
  for (int rank = 0; rank < workers; ++rank) {
    if (screened.weights[rank] > 0 || all.count(rank) == 0) outcome->rejections_in_a_row[rank] = 0;
  }
  for (const int rank : screened.rejected) {
    ++outcome->rejections_by_rank[rank];
    ++outcome->rejections_in_a_row[rank];
  }
}

}  // namespace

absl::StatusOr<Screened> Screen(const Worker& worker, absl::Span<const int> members,
                                uint16_t stream, int64_t round, Contribution own,
                                const Screening& rules) {
  PendingScreen pending;
  RETURN_IF_ERROR(pending.Begin(worker, members, stream, round, own));
  return pending.End(worker, rules);
}

absl::Status PendingScreen::Begin(const Worker& worker, absl::Span<const int> members,
                                  uint16_t stream, int64_t round, Contribution own) {
  own_ = own;
  all_.clear();
  int64_t fields = own.anchor < 0 ? 2 : 3;
  if (own.steps >= 0) fields = 4;
  if (own.momentum >= 0) fields = 5;
  if (own.sends_all) fields = offsetof(Contribution, sends_all) / sizeof(double);
  std::vector<Buffer> parts;
  for (const int rank : members) {
    all_[rank] = own;
    parts.push_back({&all_[rank], fields, DType::kF64});
  }
  if (members.size() == 1) return absl::OkStatus();
  ExchangeOptions options;
  options.deadline = worker.mixing.deadline;
  options.traffic = Traffic::kMeasurement;
  options.may_be_packed = true;
  ASSIGN_OR_RETURN(work_, worker.comm->AllGather(members, {stream, round}, parts, options));
  return absl::OkStatus();
}

absl::StatusOr<Screened> PendingScreen::End(const Worker& worker, const Screening& rules) {
  if (work_ != nullptr) {
    RETURN_IF_ERROR(work_->Wait());
    for (const int rank : work_->lost()) all_.erase(rank);
    work_.reset();
  }
  Contributions all = std::move(all_);
  if (worker.outcome != nullptr) {
    worker.outcome->norms.assign(worker.count, -1);
    worker.outcome->do_anchors_differ = false;
    for (const auto& [rank, one] : all) {
      worker.outcome->norms[rank] = one.norm;
      worker.outcome->do_anchors_differ |=
          std::min(one.anchor, own_.anchor) > 0 && one.anchor != own_.anchor;
    }
  }
  if (std::none_of(all.begin(), all.end(), [](const auto& one) { return one.second.tokens > 0; })) {
    for (auto& [rank, one] : all) one.tokens = one.steps == 0 ? 0 : 1;
  }
  Screened screened{std::vector<double>(worker.count)};
  for (const auto& [rank, one] : all) {
    if (rank == worker.comm->rank() || one.steps == 0 || !std::isfinite(one.norm)) continue;
    screened.largest_other_norm = std::max(screened.largest_other_norm, one.norm);
  }
  screened.rejected = RejectedRanks(all, rules);
  screened.is_rejected = absl::c_linear_search(screened.rejected, worker.comm->rank());
  for (const int rank : screened.rejected) all[rank].tokens = 0;
  double norms = 0, count = 0, total = 0;
  for (auto& [rank, one] : all) {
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
  screened.steps.resize(worker.count);
  for (const auto& [rank, one] : all) screened.steps[rank] = one.steps;
  screened.momentum = own_.momentum;
  for (const auto& [rank, one] : all) screened.momentum = std::min(screened.momentum, one.momentum);
  for (const auto& [rank, one] : all) screened.reports[rank] = one.report;
  if (worker.outcome != nullptr) CountRejections(screened, all, worker.outcome);
  return screened;
}

}  // namespace starling
