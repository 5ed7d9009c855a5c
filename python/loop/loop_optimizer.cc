#include "python/loop/loop_optimizer.h"

#include <algorithm>

#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {

absl::Status LoopOptimizer::SetGroups(absl::Span<const ParamGroup> groups) {
  // Apply gives each group its rate, so that schedulers need not keep their ratios.
  std::vector<ParamGroup> without_rates(groups.begin(), groups.end());
  for (ParamGroup& group : without_rates) group.lr_factor.reset();
  return own_->SetGroups(without_rates);
}

absl::Status LoopOptimizer::Start(const Layout& layout, DType type, Place place) {
  if (plan_.has_inner) return absl::OkStatus();
  runs_.clear();
  for (const TensorInfo& tensor : layout.tensors) {
    const int group = plan_.group_of[tensor.number];
    if (!runs_.empty() && runs_.back().group == group) continue;
    if (!runs_.empty()) runs_.back().end = tensor.offset;
    runs_.push_back({tensor.offset, layout.size, group});
  }
  return own_->Start(layout, type, place);
}

void LoopOptimizer::CountStep() {
  if (!uncounted_) return;
  uncounted_ = false;
  if (!plan_.has_inner) own_->BeginStep();
}

absl::Status LoopOptimizer::Update(const UpdateArgs& args) {
  if (plan_.defers_update) return absl::OkStatus();
  if (!joins_updates_ || args.copy_to.count > 0) return Apply(args);
  if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
  if (args.offset != plan_.layout.buckets.back().offset) return absl::OkStatus();
  UpdateArgs whole = args;
  whole.offset = 0;
  whole.x = x_;
  whole.gradient = g_;
  whole.mix = {};
  return Apply(whole);
}

// An algorithm may scale the rate that it is told, as qg_dsgdm does.
double LoopOptimizer::LrScaleOf(const UpdateArgs& args) const {
  const double told = lrs_[plan_.reference];
  return args.lr == told || told == 0 ? 1 : args.lr / told;
}

absl::Status LoopOptimizer::ApplyInner(const UpdateArgs& args) {
  if (args.lr != lrs_[plan_.reference] && !plan_.has_overlap_control) {
    return absl::InvalidArgumentError(
        "the algorithm changes the learning rate, which it cannot do to a torch optimizer");
  }
  if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
  RETURN_IF_ERROR(inner_(args.offset, args.x, args.gradient, LrScaleOf(args), args.decay_scale));
  if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
  return absl::OkStatus();
}

absl::Status LoopOptimizer::Apply(const UpdateArgs& args) {
  if (plan_.has_inner) return ApplyInner(args);
  CountStep();
  const double factor = LrScaleOf(args);
  const int64_t begin = args.offset;
  const int64_t end = begin + args.x.count;
  auto run = std::partition_point(runs_.begin(), runs_.end(),
                                  [begin](const Run& one) { return one.end <= begin; });
  for (; run != runs_.end() && run->begin < end; ++run) {
    const int64_t from = std::max(begin, run->begin);
    const int64_t to = std::min(end, run->end);
    const auto cut = [&](Buffer all) {
      return all.count == 0 ? all : all.Slice(from - begin, to - from);
    };
    mix_.clear();
    for (const Source& source : args.mix) mix_.push_back({source.weight, cut(source.values)});
    const double lr = run->group == plan_.reference ? args.lr : factor * lrs_[run->group];
    UpdateArgs part{from, cut(args.x), cut(args.gradient), mix_, cut(args.copy_to), lr};
    part.decay_scale = args.decay_scale;
    RETURN_IF_ERROR(own_->Update(part));
  }
  return absl::OkStatus();
}

absl::Status LoopOptimizer::VisitState(StateVisitor* visitor) {
  return plan_.has_inner ? absl::OkStatus() : own_->VisitState(visitor);
}

}  // namespace starling
