// A few threads that compute on behalf of the workers of a process.
#ifndef COMM_COMPUTE_POOL_H_
#define COMM_COMPUTE_POOL_H_

#include <condition_variable>
#include <deque>
#include <future>
#include <mutex>
#include <thread>
#include <vector>

namespace starling {

// Tasks begin in the order in which they are given. A thread is started only when all are busy,
// because each keeps the memory of its largest task.
class ComputePool {
 public:
  explicit ComputePool(int threads) : most_threads_(threads) {}
  ~ComputePool();  // finishes all tasks

  int threads() const { return most_threads_; }

  // Any thread may call this. The result is ready when `task` has returned.
  std::shared_future<void> Start(std::packaged_task<void()> task);

 private:
  void Serve();

  const int most_threads_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::packaged_task<void()>> tasks_;
  std::vector<std::thread> threads_;
  size_t idle_ = 0;
  bool ends_ = false;
};

}  // namespace starling

#endif  // COMM_COMPUTE_POOL_H_
