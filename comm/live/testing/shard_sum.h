// A test double for the collectives inside a site, which hang unless all its processes call them.
#ifndef COMM_LIVE_TESTING_SHARD_SUM_H_
#define COMM_LIVE_TESTING_SHARD_SUM_H_

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <vector>

#include "absl/status/statusor.h"

namespace starling {

// A blocking all-reduce of one number among the threads of a simulated site.
class ShardSum {
 public:
  explicit ShardSum(int shards) : values_(shards) {}

  // Waits for the values of all shards, and returns their sum.
  absl::StatusOr<double> Add(int shard, double value);

  // Ends all waiting, now and later, with ABORTED.
  void Abort();

 private:
  std::mutex mutex_;
  std::condition_variable summed_;
  std::vector<double> values_;
  size_t arrived_ = 0;
  int64_t sums_ = 0;
  double sum_ = 0;
  bool is_aborted_ = false;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_SHARD_SUM_H_
