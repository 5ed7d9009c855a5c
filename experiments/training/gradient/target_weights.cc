#include "experiments/training/gradient/target_weights.h"

#include <algorithm>

#include "absl/types/span.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {

void TargetWeights::BeginStep() {
  first_ = all_ = 0;
  last_ = -1;
  share_ = -1;
}

void TargetWeights::Add(double targets) {
  if (first_ == 0) first_ = targets;
  last_ = targets;
  all_ += targets;
}

double TargetWeights::WeightInSum() const { return first_ == 0 ? 0 : last_ / first_; }

double TargetWeights::FactorOfSum() const { return all_ == 0 ? 0 : first_ / all_; }

absl::Status TargetWeights::WeighWorker(Buffer gradient) {
  if (workers_ == nullptr) return absl::OkStatus();
  if (share_ < 0) {
    double total = all_;
    RETURN_IF_ERROR(workers_->Sum(AsBuffer(absl::MakeSpan(&total, 1))));
    const auto workers = static_cast<double>(sampled_ > 0 ? std::min(sampled_, workers_->counted())
                                                          : workers_->counted());
    share_ = total == 0 ? 1 : all_ * workers / total;
  }
  if (share_ != 1) ops::Scale(share_, gradient);
  return absl::OkStatus();
}

}  // namespace starling
