#include "comm/compute_pool.h"

#include <future>
#include <set>
#include <thread>
#include <vector>

#include "gtest/gtest.h"

namespace starling {
namespace {

using PoolTask = std::packaged_task<void()>;

TEST(ComputePoolTest, TasksRunAtTheSameTime) {
  ComputePool pool(2);
  std::promise<void> first_runs, second_runs;
  std::thread::id first, second;
  const auto one = pool.Start(PoolTask([&] {
    first = std::this_thread::get_id();
    first_runs.set_value();
    second_runs.get_future().wait();
  }));
  const auto other = pool.Start(PoolTask([&] {
    second = std::this_thread::get_id();
    first_runs.get_future().wait();
    second_runs.set_value();
  }));
  one.get();
  other.get();
  EXPECT_NE(first, second);
}

TEST(ComputePoolTest, OneThreadFinishesAllTasksInOrder) {
  std::vector<int> order;
  std::set<std::thread::id> threads;
  {
    ComputePool pool(1);
    for (int i = 0; i < 4; ++i) {
      pool.Start(PoolTask([&, i] {
        order.push_back(i);
        threads.insert(std::this_thread::get_id());
      }));
    }
  }
  EXPECT_EQ(order, std::vector<int>({0, 1, 2, 3}));
  EXPECT_EQ(threads.size(), 1u);
}

}  // namespace
}  // namespace starling
