#include "comm/live/testing/shard_sum.h"

#include "absl/algorithm/container.h"
#include "absl/status/status.h"

namespace starling {

absl::StatusOr<double> ShardSum::Add(int shard, double value) {
  std::unique_lock<std::mutex> lock(mutex_);
  const int64_t before = sums_;
  values_[shard] = value;
  if (!is_aborted_) ++arrived_;
  if (!is_aborted_ && arrived_ == values_.size()) {
    sum_ = absl::c_accumulate(values_, 0.0);
    arrived_ = 0;
    ++sums_;
    summed_.notify_all();
  }
  summed_.wait(lock, [&] { return sums_ > before || is_aborted_; });
  if (sums_ == before) return absl::AbortedError("killed");
  return sum_;
}

void ShardSum::Abort() {
  const std::lock_guard<std::mutex> lock(mutex_);
  is_aborted_ = true;
  summed_.notify_all();
}

}  // namespace starling
