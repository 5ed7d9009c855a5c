#include "experiments/training/measure/average_parameters.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/base/casts.h"
#include "absl/types/span.h"
#include "core/ops/ops.h"
#include "core/state.h"
#include "core/status.h"
#include "experiments/training/measure/consensus_sketch.h"
#include "experiments/training/measure/on_host.h"
#include "optim/param_groups.h"

namespace starling {
namespace {

// Up to this many parameters a model costs little more to send than its sketch.
constexpr int64_t kSmallModel = 16 * kSketchSize;

Buffer ScalarBuffer(double* value) { return AsBuffer(absl::MakeSpan(value, 1)); }

}  // namespace

AverageParameters::AverageParameters(const Parts& parts) : parts_(parts), memory_(parts.spare) {
  int64_t end = 0;  // of the last local tensor
  for (size_t t = 0; !parts.local.empty() && t < parts.layout->tensors.size(); ++t) {
    const TensorInfo& tensor = parts.layout->tensors[t];
    if (!MatchesAny(parts.local, tensor.name)) continue;
    if (tensor.offset - end >= kTensorPadding) shared_.push_back({end, tensor.offset - end});
    local_.push_back({tensor.offset, tensor.count});
    end = tensor.offset + tensor.count;
  }
  if (end == 0 || parts.x.count - end >= kTensorPadding)
    shared_.push_back({end, parts.x.count - end});
}

std::vector<int> AverageParameters::Honest() const {
  std::vector<int> honest;
  absl::c_set_difference(replicas()->members(), parts_.attackers, std::back_inserter(honest));
  return honest;
}

bool AverageParameters::is_honest() const {
  return !absl::c_binary_search(parts_.attackers, replicas()->comm()->rank());
}

absl::Status AverageParameters::SumShared() {
  for (const Range& range : shared_) {
    RETURN_IF_ERROR(replicas()->Sum(memory_.Slice(range.offset, range.count)));
  }
  return absl::OkStatus();
}

absl::Status AverageParameters::Provide(Buffer* memory) {
  const Buffer& x = parts_.x;
  if (memory->count == x.count) return absl::OkStatus();
  ASSIGN_OR_RETURN(*memory, all()->comm()->Allocate(x.count, x.type, x.place));
  return absl::OkStatus();
}

absl::StatusOr<AverageParameters::Share> AverageParameters::OwnShare() {
  RETURN_IF_ERROR(Provide(&memory_));
  is_used_ = true;
  is_current_ = false;
  Share share{memory_};
  RETURN_IF_ERROR(parts_.algorithm->Estimate(memory_, &share.weight));
  for (const Range& range : local_) ops::Zero(memory_.Slice(range.offset, range.count));
  if (!is_honest()) {
    ops::Zero(memory_);
    share.weight = 0;
  }
  share.is_x = share.weight == 1 && ops::SquaredDistance(memory_, parts_.x) == 0;
  return share;
}

absl::StatusOr<Buffer> AverageParameters::OwnModel(bool keep_average) {
  Buffer* const own = keep_average ? &own_ : &memory_;
  RETURN_IF_ERROR(Provide(own));
  is_used_ = true;
  is_current_ = is_current_ && keep_average;
  double weight = 0;
  RETURN_IF_ERROR(parts_.algorithm->Estimate(*own, &weight));
  ops::Scale(1.0 / weight, *own);
  return *own;
}

void AverageParameters::Release() {
  // A model need not write the gradients that are always zero.
  if (is_used_ && parts_.spare.count > 0) ops::Zero(parts_.spare);
  is_used_ = is_current_ = false;
}

absl::StatusOr<bool> AverageParameters::AreEqual(const Share& own) {
  if (parts_.exact || !parts_.same_layout) return false;
  if (replicas()->members().size() == 1) return true;
  ASSIGN_OR_RETURN(const uint64_t digest, DigestOnHost(own.numerator));
  ASSIGN_OR_RETURN(
      const std::vector<bool> equal,
      replicas()->AllEqual({CombineDigests({digest, absl::bit_cast<uint64_t>(own.weight)})}));
  double unequal = equal[0] ? 0 : 1;
  if (in_stages()) RETURN_IF_ERROR(all()->Sum(ScalarBuffer(&unequal)));
  return unequal == 0;
}

absl::StatusOr<bool> AverageParameters::WorkersAreEqual() {
  ASSIGN_OR_RETURN(const Share own, OwnShare());
  return AreEqual(own);
}

absl::Status AverageParameters::Update() {
  if (is_current_) return absl::OkStatus();
  ASSIGN_OR_RETURN(const Share own, OwnShare());
  ASSIGN_OR_RETURN(const bool equal, AreEqual(own));
  double total = own.weight;
  if (!equal) {
    if (in_stages()) {
      RETURN_IF_ERROR(replicas()->SumBuckets(*parts_.layout, memory_));
      // All stages of a replica have the same weight, so that of the first one counts.
      if (parts_.layout->stage > 0) total = 0;
    } else {
      RETURN_IF_ERROR(SumShared());
    }
    RETURN_IF_ERROR(all()->Sum(ScalarBuffer(&total)));
  }
  if (total == 0 && !parts_.attackers.empty()) {
    return absl::FailedPreconditionError("only Byzantine workers are left, so there is no model");
  }
  ops::Scale(1.0 / total, memory_);
  for (const Range& range : local_) {
    ops::Copy(parts_.x.Slice(range.offset, range.count), memory_.Slice(range.offset, range.count));
  }
  own_is_x_ = own.is_x;
  is_current_ = true;
  return absl::OkStatus();
}

absl::Status AverageParameters::ContinueFromAverage() {
  ops::Copy(memory_, parts_.x);
  return parts_.algorithm->OnNewParameters();
}

absl::StatusOr<double> AverageParameters::RootOfMean(double squares) {
  if (!is_honest()) squares = 0;
  RETURN_IF_ERROR(all()->Sum(ScalarBuffer(&squares)));
  return std::sqrt(squares / static_cast<double>(Honest().size()));
}

absl::StatusOr<double> AverageParameters::ConsensusDistance() {
  RETURN_IF_ERROR(Update());
  Buffer own = parts_.x;
  if (!own_is_x_) {
    ASSIGN_OR_RETURN(own, OwnModel(/*keep_average=*/true));
  }
  double squares = ops::SquaredDistance(own, memory_);
  if (in_stages()) {
    for (const TensorInfo& tensor : parts_.layout->tensors) {
      if (parts_.layout->Counts(tensor)) continue;
      squares -= ops::SquaredDistance(own.Slice(tensor.offset, tensor.count),
                                      memory_.Slice(tensor.offset, tensor.count));
    }
    squares = std::max(squares, 0.0);  // rounding
  }
  return RootOfMean(squares);
}

absl::StatusOr<double> AverageParameters::EstimateConsensusDistance() {
  // Replicas that are cut in different ways can exchange nothing but whole tensors.
  if (parts_.exact || !parts_.same_layout ||
      (in_stages() ? parts_.layout->whole_size : parts_.layout->size) <= kSmallModel) {
    return ConsensusDistance();
  }
  ASSIGN_OR_RETURN(const Share share, OwnShare());
  ASSIGN_OR_RETURN(const bool equal, AreEqual(share));
  if (equal) return 0.0;
  ASSIGN_OR_RETURN(const std::vector<double> own,
                   Sketch(*parts_.layout, share.numerator, parts_.seed));
  std::vector<double> sum = own;
  sum.push_back(share.weight);
  RETURN_IF_ERROR(replicas()->Sum(AsBuffer(absl::MakeSpan(sum))));
  double squares = 0;
  for (size_t i = 0; i < own.size(); ++i) {
    const double difference = own[i] / share.weight - sum[i] / sum.back();
    squares += difference * difference;
  }
  return RootOfMean(squares);
}

}  // namespace starling
