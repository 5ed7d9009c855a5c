#include "optim/optimizers/fused_optimizer.h"

#include <algorithm>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {

absl::Status FusedOptimizer::SetGroups(absl::Span<const ParamGroup> groups) {
  RETURN_IF_ERROR(CheckGroupValues(groups, lr()));
  for (const ParamGroup& group : groups) {
    if (group.weight_decay > 0.0 && !settings_.has_weight_decay && settings_.weight_decay == 0) {
      return absl::InvalidArgumentError(
          "a parameter group has weight_decay, and the optimizer has none; if its RunPass applies "
          "weight decay, set Settings::has_weight_decay");
    }
  }
  groups_.assign(groups.begin(), groups.end());
  return absl::OkStatus();
}

absl::Status FusedOptimizer::Start(const Layout& layout, DType type, Place place) {
  if (type != DType::kF32 && type != DType::kF64) {
    return absl::InvalidArgumentError(
        absl::StrCat("optimizers work in F32 and F64, not in ", DTypeName(type)));
  }
  step_ = 0;
  size_ = layout.size;
  state_.clear();
  for (size_t k = 0; k < state_names_.size(); ++k) {
    ASSIGN_OR_RETURN(Arena arena, MakeArena(layout.size, type, place));
    state_.push_back(std::move(arena));
  }
  segments_.clear();
  for (const TensorInfo& tensor : layout.tensors) {
    const bool decays = tensor.decay || settings_.decay_all;
    const ParamGroup* group = GroupOf(groups_, tensor.name);
    double weight_decay = decays ? settings_.weight_decay : 0;
    if (group != nullptr) weight_decay = group->weight_decay.value_or(weight_decay);
    const double lr_factor = LrFactor(group, lr());
    if (!segments_.empty()) {
      Segment& last = segments_.back();
      if (last.weight_decay == weight_decay && last.lr_factor == lr_factor) continue;
      last.range.count = tensor.offset - last.range.offset;
    }
    segments_.push_back({{tensor.offset, layout.size - tensor.offset}, weight_decay, lr_factor});
  }
  return absl::OkStatus();
}

void FusedOptimizer::RunNamedRules(const UpdateArgs& args, RunsNamedRules* device) const {
  if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
  for (const Segment& segment : segments_) {
    const int64_t from = std::max(args.offset, segment.range.offset);
    const int64_t count =
        std::min(args.offset + args.x.count, segment.range.offset + segment.range.count) - from;
    if (count <= 0) continue;
    std::vector<Buffer> buffers = {args.x.Slice(from - args.offset, count),
                                   args.gradient.Slice(from - args.offset, count)};
    for (const Arena& arena : state_) buffers.push_back(arena.buffer().Slice(from, count));
    device->RunRule(*RuleOf(args.lr * segment.lr_factor, WeightDecayOf(segment, args)), buffers);
  }
  if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
}

absl::Status FusedOptimizer::Update(const UpdateArgs& args) {
  const int64_t begin = args.offset;
  const int64_t end = begin + args.x.count;
  CHECK_GT(step_, 0) << "Update before BeginStep";
  CHECK(begin >= 0 && end <= size_)
      << "[" << begin << ", " << end << ") in a layout of " << size_ << " elements";
  RunsNamedRules* const device =
      args.x.place == Place::kDevice ? DeviceAs<RunsNamedRules>() : nullptr;
  if (device != nullptr && needs_no_kernels()) {
    RunNamedRules(args, device);
    return absl::OkStatus();
  }
  absl::InlinedVector<Buffer, 4> state;
  for (const Arena& arena : state_) state.push_back(arena.buffer().Slice(begin, args.x.count));
  ops::FusedPass pass{args.x, args.gradient, args.mix, args.copy_to, state, {}};

  const auto first = std::partition_point(
      segments_.begin(), segments_.end(),
      [begin](const Segment& s) { return s.range.offset + s.range.count <= begin; });
  for (auto s = first; s != segments_.end() && s->range.offset < end; ++s) {
    const int64_t from = std::max(begin, s->range.offset);
    const int64_t to = std::min(end, s->range.offset + s->range.count);
    pass.range = {from - begin, to - from};
    RunPass(pass, args.lr * s->lr_factor, WeightDecayOf(*s, args));
  }
  return absl::OkStatus();
}

absl::Status FusedOptimizer::VisitState(StateVisitor* visitor) {
  for (size_t k = 0; k < state_.size(); ++k) {
    RETURN_IF_ERROR(visitor->Visit(state_names_[k], state_[k].buffer()));
  }
  return visitor->Visit("step", AsBuffer(absl::MakeSpan(&step_, 1)));
}

}  // namespace starling
