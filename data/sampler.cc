#include "data/sampler.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <mutex>
#include <numeric>
#include <tuple>
#include <utility>

#include "core/random/random.h"
#include "glog/logging.h"

namespace starling {
namespace {

using Order = std::vector<int64_t>;

std::shared_ptr<const Order> Shuffled(Order order, uint64_t stream) {
  Random(stream).Shuffle(absl::MakeSpan(order));
  return std::make_shared<const Order>(std::move(order));
}

// Workers that take turns at more local steps than an epoch has need each order again after all
// have let go of it. The latest of those are kept, within these limits.
constexpr int64_t kExamplesInKeptOrders = 1 << 21;
constexpr size_t kKeptOrders = 256;

// Returns the order of all examples in an epoch. It is kept at least as long as a sampler of this
// process uses it.
std::shared_ptr<const Order> SharedOrder(int64_t examples, uint64_t seed, int64_t epoch) {
  using Key = std::tuple<int64_t, uint64_t, int64_t>;
  static std::mutex mutex;
  static auto* const orders = new std::map<Key, std::weak_ptr<const Order>>;
  static auto* const kept = new std::deque<std::shared_ptr<const Order>>;
  static int64_t kept_examples = 0;
  std::lock_guard<std::mutex> lock(mutex);
  for (auto known = orders->begin(); known != orders->end();) {
    known = known->second.expired() ? orders->erase(known) : std::next(known);
  }
  const bool is_behind = orders->upper_bound({examples, seed, epoch}) !=
                         orders->upper_bound({examples, seed, INT64_MAX});
  std::weak_ptr<const Order>& known = (*orders)[{examples, seed, epoch}];
  if (std::shared_ptr<const Order> order = known.lock()) return order;
  Order all(examples);
  std::iota(all.begin(), all.end(), 0);
  const auto order =
      Shuffled(std::move(all), StreamKey(seed, Purpose::kSampling, /*worker=*/0, epoch));
  known = order;
  if (!is_behind) return order;
  kept->push_back(order);
  for (kept_examples += examples;
       kept_examples > kExamplesInKeptOrders || kept->size() > kKeptOrders; kept->pop_front()) {
    kept_examples -= static_cast<int64_t>(kept->front()->size());
  }
  return order;
}

}  // namespace

ExampleSampler::ExampleSampler(const Assignment* assignment, int64_t examples, int worker,
                               int workers, int64_t local_batch_size, uint64_t seed)
    : assignment_(assignment),
      examples_(examples),
      worker_(worker),
      workers_(workers),
      local_batch_size_(local_batch_size),
      seed_(seed) {
  CHECK(worker >= 0 && worker < workers) << "worker " << worker << " of " << workers;
  CHECK_GT(local_batch_size, 0);
  const int64_t global_batch_size = local_batch_size * workers;
  if (assignment->shared) {
    CHECK_GE(examples, global_batch_size) << "examples do not fill one global batch";
  } else {
    CHECK_EQ(static_cast<int>(assignment->owned.size()), workers);
    CHECK(!assignment->owned[worker].empty()) << "worker " << worker << " owns no example";
    batch_.resize(local_batch_size);
  }
  steps_per_epoch_ = std::max<int64_t>(1, examples / global_batch_size);
}

void ExampleSampler::Shuffle(int64_t epoch) {
  if (epoch == epoch_) return;
  // Shuffling always starts from the same order, so that the result does not depend on the epochs
  // that were asked for before.
  order_ = assignment_->shared ? SharedOrder(examples_, seed_, epoch)
                               : Shuffled(assignment_->owned[worker_],
                                          StreamKey(seed_, Purpose::kSampling, worker_, epoch));
  epoch_ = epoch;
}

absl::Span<const int64_t> ExampleSampler::Next(int64_t step) {
  CHECK_GE(step, 0);
  if (assignment_->shared) {
    Shuffle(step / steps_per_epoch_);
    const int64_t global_batch = step % steps_per_epoch_;
    const int64_t first = (global_batch * workers_ + worker_) * local_batch_size_;
    return absl::MakeConstSpan(*order_).subspan(first, local_batch_size_);
  }
  const int64_t own = static_cast<int64_t>(assignment_->owned[worker_].size());
  int64_t position = step * local_batch_size_;
  for (int64_t& example : batch_) {
    Shuffle(position / own);
    example = (*order_)[position % own];
    ++position;
  }
  return batch_;
}

absl::Span<const int64_t> StreamSampler::Next(int64_t step) {
  std::iota(batch_.begin(), batch_.end(),
            (step * workers_ + worker_) * static_cast<int64_t>(batch_.size()));
  return batch_;
}

}  // namespace starling
