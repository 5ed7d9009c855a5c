#include "experiments/training/measure/mean_statistics.h"

#include <cstdint>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "experiments/training/measure/on_host.h"
#include "models/fixed_state.h"
#include "optim/param_groups.h"

namespace starling {
namespace {

using Access = BrieflyOnHost::Access;

}  // namespace

bool IsStatistic(absl::string_view name, const Buffer& state) {
  const bool real = state.type == DType::kF64 || IsNarrower(state.type, DType::kF64);
  return real && !absl::StartsWith(name, kFixedState);
}

absl::Status ForEachStatistic(Model* model, const std::vector<bool>& skipped, Access access,
                              absl::FunctionRef<void(Buffer)> body) {
  EachArray use([&](absl::string_view, Buffer state) {
    body(state);
    return absl::OkStatus();
  });
  BrieflyOnHost on_host(&use, access);
  size_t number = 0;
  EachArray choose([&](absl::string_view name, Buffer state) {
    if (!IsStatistic(name, state) || skipped[number++]) return absl::OkStatus();
    return on_host.Visit(name, state);
  });
  return model->VisitState(&choose);
}

absl::Status WithMeanStatistics(Collectives* replicas, bool skip_equal, Model* model,
                                absl::FunctionRef<absl::Status()> use,
                                const CountedStatistics& counted) {
  std::vector<uint64_t> digests;
  std::vector<bool> skipped;
  EachArray digest([&](absl::string_view name, Buffer state) -> absl::Status {
    if (!IsStatistic(name, state)) return absl::OkStatus();
    skipped.push_back(MatchesAny(counted.local, std::string(name)));
    digests.push_back(0);
    if (skipped.back()) return absl::OkStatus();
    ASSIGN_OR_RETURN(digests.back(), DigestOnHost(state));
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(model->VisitState(&digest));
  if (digests.empty()) return use();
  if (skip_equal) {  // Local ones count as equal.
    ASSIGN_OR_RETURN(skipped, replicas->AllEqual(digests));
  }

  std::vector<double> own;
  RETURN_IF_ERROR(ForEachStatistic(model, skipped, Access::kRead, [&](Buffer state) {
    own.resize(own.size() + state.count);
    ops::Convert(state, AsBuffer(absl::MakeSpan(own).last(state.count)));
  }));
  if (own.empty()) return use();
  const auto set = [&](std::vector<double>* values) {
    int64_t next = 0;
    return ForEachStatistic(model, skipped, Access::kWrite, [&](Buffer state) {
      ops::Convert(AsBuffer(absl::MakeSpan(*values)).Slice(next, state.count), state);
      next += state.count;
    });
  };
  std::vector<double> mean = own;
  const Buffer sums = AsBuffer(absl::MakeSpan(mean));
  if (!counted.own) ops::Zero(sums);
  RETURN_IF_ERROR(replicas->Sum(sums));
  const auto members = static_cast<int64_t>(replicas->members().size());
  ops::Scale(1.0 / static_cast<double>(counted.workers > 0 ? counted.workers : members), sums);
  RETURN_IF_ERROR(set(&mean));
  absl::Status status = use();
  status.Update(set(&own));
  return status;
}

}  // namespace starling
