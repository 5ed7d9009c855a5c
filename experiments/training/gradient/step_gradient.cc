#include "experiments/training/gradient/step_gradient.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "absl/memory/memory.h"
#include "comm/streams.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"

namespace starling {
namespace {

// Returns the number under which a micro-batch draws its dropout masks, which are its own. The
// micro-batch's number is in the high bits.
int64_t DrawOf(int64_t step, int part) { return step | static_cast<int64_t>(part) << 48; }

}  // namespace

StepGradient::StepGradient(Parts parts)
    : parts_(std::move(parts)),
      train_(parts_.plan->config.train()),
      layout_(parts_.model->layout()),
      deadline_(absl::Seconds(parts_.plan->config.mixing().timeout_seconds())),
      micro_batches_(train_.micro_batches()),
      numeric_(parts_.x.place != Place::kVirtual),
      weighs_targets_(parts_.model->traits().uneven_targets),
      place_(parts_.plan->PlaceOf(parts_.comm->rank())),
      work_(WorkOf(parts_.plan->config, place_)),
      half_passes_(HalfPasses(work_, place_.stage)),
      next_(half_passes_.size()),
      rescue_(parts_.model, parts_.g, parts_.stop) {
  nothing_.size = parts_.plan->batches.local_examples / micro_batches_;
  const int under_way = PassesUnderWay(work_, place_.stage);
  targets_.resize(under_way);
  telling_.resize(under_way);
  losses_.resize(under_way / micro_batches_ + 2);
  for (std::vector<MicroBatchLoss>& losses : losses_) losses.resize(micro_batches_);
  const auto shared = std::find_if(layout_.tensors.begin(), layout_.tensors.end(),
                                   [](const TensorInfo& tensor) { return !tensor.stages.empty(); });
  for (const Range& bucket : layout_.buckets) {
    if (shared != layout_.tensors.end() && bucket.offset + bucket.count > shared->offset) break;
    ++own_buckets_;
  }
}

absl::StatusOr<std::unique_ptr<StepGradient>> StepGradient::Create(Parts given) {
  auto gradient = absl::WrapUnique(new StepGradient(std::move(given)));
  const Parts& parts = gradient->parts_;
  const Buffer g = parts.g;
  const Layout& layout = gradient->layout_;
  if (gradient->micro_batches_ > 1) {
    ASSIGN_OR_RETURN(gradient->micro_sum_, parts.comm->Allocate(g.count, g.type));
  }
  if (!gradient->numeric_) return gradient;
  if (gradient->work_.steps > 1) {
    for (size_t pass = 0; pass < gradient->targets_.size(); ++pass) {
      ASSIGN_OR_RETURN(gradient->stash_.emplace_back(), MakeArena(g.count, g.type, g.place));
    }
  }
  gradient->target_weights_ =
      TargetWeights(parts.averaging, parts.plan->conditions.sampled_workers);
  const Train& train = gradient->train_;
  if (train.autocast() == Train::F16) {
    ASSIGN_OR_RETURN(gradient->loss_scale_,
                     LossScale::Create(parts.comm, g.type, gradient->deadline_));
  }
  // The engine clips the mean gradient.
  if (train.grad_clip_norm() <= 0 || train.grad_clip_per() == Train::MEAN) return gradient;
  std::vector<Range> ranges = {{0, g.count}};
  if (train.grad_clip_per() == Train::BUCKET) ranges = layout.buckets;
  for (const Range& range : ranges) {
    ASSIGN_OR_RETURN(gradient->clips_.emplace_back(),
                     ops::NormClip::Create(layout, range, g.place));
  }
  return gradient;
}

Buffer StepGradient::GradientOf(int bucket) const {
  const Range& range = layout_.buckets[bucket];
  return parts_.g.Slice(range.offset, range.count);
}

void StepGradient::BeginWork(int64_t step) {
  // The run may end before the next flush is due, or have begun after the last one.
  const int64_t end = std::min(parts_.plan->steps, NextFlush(parts_.plan->config, step));
  const int steps = static_cast<int>(std::max<int64_t>(end - step, 1));
  if (std::exchange(work_.steps, steps) != steps) half_passes_ = HalfPasses(work_, place_.stage);
  next_ = 0;
  first_step_ = step;
}

absl::Status StepGradient::Forward(const HalfPass& half) {
  const int64_t step = first_step_ + half.step;
  Recorder& recorder = parts_.comm->recorder();
  recorder.Enter(Phase::kData);
  const absl::StatusOr<const Batch*> batch =
      parts_.loader != nullptr ? parts_.loader->Next(step, half.part) : &nothing_;
  // The worker may have read this batch together with others, who wait for it if it goes on.
  if (parts_.plan->reads_together()) RETURN_IF_ERROR(batch.status());
  recorder.Enter(Phase::kForward);
  if (!stash_.empty()) {
    const Buffer x = stash_[half.place].buffer();
    ops::Copy(parts_.x, x);
    RETURN_IF_ERROR(parts_.model->Bind(x, parts_.g));
  }
  ASSIGN_OR_RETURN(const Forwarded forwarded,
                   rescue_.Forward(step, batch,
                                   StreamKey(parts_.plan->config.seed(), Purpose::kDropout,
                                             place_.replica, DrawOf(step, half.part)),
                                   half.place));
  MicroBatchLoss& loss = LossesOf(step)[half.part];
  const double weight = forwarded.weight > 0 ? forwarded.weight : forwarded.targets;
  loss.targets = forwarded.targets > 0 ? weight : 0;
  if (forwarded.targets > 0) RETURN_IF_ERROR(loss.mean.Take(forwarded.values));
  // Earlier stages count targets only where the numbers may differ.
  const bool counts =
      place_.stage + 1 == work_.stages || (numeric_ && parts_.plan->dataset->spec().uneven_targets);
  RETURN_IF_ERROR(AwaitTargets(half.place));
  targets_[half.place] = counts ? weight : 1;
  return weighs_targets_ && work_.stages > 1 ? BeginTellingTargets(half) : absl::OkStatus();
}

absl::Status StepGradient::BeginTellingTargets(const HalfPass& half) {
  const std::vector<int>& replica = parts_.plan->replicas[place_.replica];
  const MessageKey key{kTargetCountStream, first_step_ + half.step, half.part, 0};
  const Buffer targets = AsBuffer(absl::MakeSpan(&targets_[half.place], 1));
  std::vector<Send> sends;
  std::vector<Receive> receives;
  if (place_.stage + 1 < work_.stages) {
    receives.push_back({replica.back(), key, targets});
  } else {
    for (int stage = 0; stage < place_.stage; ++stage)
      sends.push_back({replica[stage], key, targets});
  }
  ExchangeOptions options;
  options.traffic = Traffic::kMeasurement;
  // Later stages first make their passes of this micro-batch, and of those before it.
  options.deadline = deadline_ * (2 * (work_.stages + micro_batches_));
  ASSIGN_OR_RETURN(telling_[half.place], parts_.comm->Exchange(sends, receives, options));
  return absl::OkStatus();
}

absl::Status StepGradient::AwaitTargets(size_t place) {
  return telling_[place] == nullptr ? absl::OkStatus()
                                    : std::exchange(telling_[place], nullptr)->Wait();
}

void StepGradient::Complete(int bucket) {
  const Buffer g = GradientOf(bucket);
  if (micro_batches_ > 1) {
    const Range& range = layout_.buckets[bucket];
    ops::WeightedSum(
        {{1, micro_sum_.Slice(range.offset, range.count)}, {target_weights_.WeightInSum(), g}}, g);
  }
  if (loss_scale_ != nullptr) loss_scale_->Unscale(g);
  if (micro_batches_ > 1) ops::Scale(target_weights_.FactorOfSum(), g);
}

absl::Status StepGradient::WeighAndHandOver(int bucket, HandOverBucket hand_over) {
  RETURN_IF_ERROR(target_weights_.WeighWorker(GradientOf(bucket)));
  return hand_over(bucket);
}

absl::Status StepGradient::Backward(const HalfPass& half, HandOverBucket hand_over) {
  const int64_t step = first_step_ + half.step;
  const bool last = half.part == micro_batches_ - 1;
  const bool clips_all = clips_.size() == 1 && train_.grad_clip_per() == Train::GLOBAL;
  Recorder& recorder = parts_.comm->recorder();
  const auto ready = [&](int bucket) -> absl::Status {
    if (!last) return absl::OkStatus();
    Complete(bucket);
    // These buckets wait for what comes after all of them.
    if (clips_all || bucket >= own_buckets_) return absl::OkStatus();
    if (!clips_.empty()) clips_[bucket]->Run(train_.grad_clip_norm(), parts_.g);
    const Phase before = recorder.Enter(Phase::kUpdate);
    const absl::Status status = WeighAndHandOver(bucket, hand_over);
    recorder.Enter(before);
    return status;
  };
  recorder.Enter(Phase::kBackward);
  if (place_.stage + 1 < work_.stages) RETURN_IF_ERROR(AwaitTargets(half.place));
  target_weights_.Add(targets_[half.place]);
  if (!stash_.empty()) {
    RETURN_IF_ERROR(parts_.model->Bind(stash_[half.place].buffer(), parts_.g));
  }
  double scale = loss_scale_ == nullptr ? 1 : loss_scale_->value();
  RETURN_IF_ERROR(rescue_.Backward(
      step, half.place, scale == 1 ? Buffer() : AsBuffer(absl::MakeSpan(&scale, 1)), ready));
  if (!last) {
    ops::Axpy(target_weights_.WeightInSum(), parts_.g, micro_sum_);
    return absl::OkStatus();
  }
  recorder.Enter(Phase::kUpdate);
  const int buckets = static_cast<int>(layout_.buckets.size());
  if (own_buckets_ < buckets) RETURN_IF_ERROR(SumOverStages(step));
  if (clips_all) RETURN_IF_ERROR(ClipAll(step));
  for (int bucket = clips_all ? 0 : own_buckets_; bucket < buckets; ++bucket) {
    if (!clips_all && !clips_.empty()) clips_[bucket]->Run(train_.grad_clip_norm(), parts_.g);
    RETURN_IF_ERROR(WeighAndHandOver(bucket, hand_over));
  }
  return absl::OkStatus();
}

absl::Status StepGradient::SumOverStages(int64_t step) {
  const std::vector<int>& replica = parts_.plan->replicas[place_.replica];
  ExchangeOptions options;
  options.deadline = deadline_;
  std::vector<std::unique_ptr<Work>> sums;
  for (const TensorInfo& tensor : layout_.tensors) {
    if (tensor.stages.empty()) continue;
    std::vector<int> group;
    for (const int stage : tensor.stages) group.push_back(replica[stage]);
    std::sort(group.begin(), group.end());
    ASSIGN_OR_RETURN(
        sums.emplace_back(),
        parts_.comm->AllReduceSum(group, {kSharedTensorStream, step, tensor.number, 0},
                                  parts_.g.Slice(tensor.offset, tensor.count), options));
  }
  for (const auto& sum : sums) RETURN_IF_ERROR(sum->Wait());
  return absl::OkStatus();
}

absl::Status StepGradient::ClipAll(int64_t step) {
  const double limit = train_.grad_clip_norm();
  if (work_.stages == 1) {
    clips_[0]->Run(limit, parts_.g);
    return absl::OkStatus();
  }
  // The norm is that of the whole replica's gradient. Each shared tensor counts once.
  double squares = 0;
  for (const TensorInfo& tensor : layout_.tensors) {
    if (!layout_.Counts(tensor)) continue;
    const Buffer g = parts_.g.Slice(tensor.offset, tensor.count);
    squares += ops::Dot(g, g);
  }
  std::vector<int> group = parts_.plan->replicas[place_.replica];
  std::sort(group.begin(), group.end());
  ExchangeOptions options;
  options.deadline = deadline_;
  ASSIGN_OR_RETURN(auto sum,
                   parts_.comm->AllReduceSum(group, {kGradientNormStream, step, 0, 0},
                                             AsBuffer(absl::MakeSpan(&squares, 1)), options));
  RETURN_IF_ERROR(sum->Wait());
  if (std::sqrt(squares) > limit) ops::Scale(limit / std::sqrt(squares), parts_.g);
  return absl::OkStatus();
}

absl::Status StepGradient::Compute(int64_t step, HandOverBucket hand_over) {
  target_weights_.BeginStep();
  if (micro_batches_ > 1) ops::Zero(micro_sum_);
  if (next_ == half_passes_.size()) BeginWork(step);
  for (bool ends = false; !ends;) {
    const HalfPass& half = half_passes_[next_++];
    RETURN_IF_ERROR(half.forward ? Forward(half) : Backward(half, hand_over));
    ends = !half.forward && half.part == micro_batches_ - 1;
  }
  if (next_ == half_passes_.size()) {
    for (size_t place = 0; place < telling_.size(); ++place) RETURN_IF_ERROR(AwaitTargets(place));
    if (!stash_.empty()) RETURN_IF_ERROR(parts_.model->Bind(parts_.x, parts_.g));
  }
  return EndStep(step);
}

absl::Status StepGradient::SitOut(int64_t step, HandOverBucket hand_over) {
  target_weights_.BeginStep();
  for (MicroBatchLoss& loss : LossesOf(step)) loss.targets = 0;
  ops::Zero(parts_.g);
  for (size_t bucket = 0; bucket < layout_.buckets.size(); ++bucket) {
    RETURN_IF_ERROR(WeighAndHandOver(static_cast<int>(bucket), hand_over));
  }
  return EndStep(step);
}

absl::Status StepGradient::EndStep(int64_t step) {
  if (loss_scale_ == nullptr) return absl::OkStatus();
  return loss_scale_->EndStep(step, EraOf(parts_.plan->eras, step).membership.living());
}

int64_t StepGradient::Targets(int64_t step) const {
  constexpr double kFractions = 1 << 24;
  return static_cast<int64_t>(std::ceil(WeightOf(step) * (weighs_targets_ ? kFractions : 1)));
}

double StepGradient::WeightOf(int64_t step) const {
  double targets = 0;
  for (const MicroBatchLoss& loss : LossesOf(step)) targets += loss.targets;
  return targets;
}

absl::StatusOr<double> StepGradient::Loss(int64_t step) const {
  const double all = WeightOf(step);
  double mean = 0;
  for (const MicroBatchLoss& loss : LossesOf(step)) {
    if (loss.targets == 0) continue;
    ASSIGN_OR_RETURN(const double value, loss.mean.Read());
    mean += value / (all / loss.targets);
  }
  return mean;
}

absl::Status StepGradient::Quiesce() {
  return loss_scale_ == nullptr ? absl::OkStatus() : loss_scale_->Quiesce();
}

absl::Status StepGradient::VisitState(StateVisitor* visitor) {
  if (loss_scale_ == nullptr) return absl::OkStatus();
  PrefixVisitor of_scale("loss_scale/", visitor);
  return loss_scale_->VisitState(&of_scale);
}

}  // namespace starling
