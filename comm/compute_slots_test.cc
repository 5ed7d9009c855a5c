#include "comm/compute_slots.h"

#include <atomic>
#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(ComputeSlots, LetsNoMoreWorkersCompute) {
  ComputeSlots slots(2);
  std::atomic<int> computing{0}, most{0};
  std::vector<std::thread> threads;
  for (int i = 0; i < 6; ++i) {
    threads.emplace_back([&] {
      for (int repeat = 0; repeat < 200; ++repeat) {
        slots.Acquire();
        const int now = ++computing;
        int seen = most;
        while (seen < now && !most.compare_exchange_weak(seen, now)) {
        }
        --computing;
        slots.Release();
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_LE(most, 2);
}

// Two threads share one slot. From the moment when both are there they take turns.
TEST(ComputeSlots, WhoLetsOthersGetsTheSlotBackAfterThem) {
  ComputeSlots::LetOthers();  // This thread has no slot.
  ComputeSlots slots(1);
  std::string turns;
  bool both = false;
  const auto take_turns = [&](char name) {
    slots.Acquire();
    while (!both) {
      both = !turns.empty() && turns.back() != name;
      turns = name;
      ComputeSlots::LetOthers();  // Returns at once as long as the other is not there.
    }
    for (int i = 0; i < 100; ++i) {
      turns += name;
      ComputeSlots::LetOthers();
    }
    slots.Release();
  };
  std::thread other(take_turns, 'b');
  take_turns('a');
  other.join();
  ASSERT_GE(turns.size(), 200u);
  for (size_t i = 1; i < 200; ++i) EXPECT_NE(turns[i], turns[i - 1]) << i;
}

constexpr auto kNever = std::chrono::steady_clock::time_point::max();

TEST(ComputeSlots, ParkedThreadsRunInTheOrderOfUnpark) {
  ComputeSlots slots(1);
  std::vector<ComputeSlots::Waiter> waiters(3);
  std::string parked, ran;  // The one slot guards both.
  std::vector<std::thread> threads;
  for (const int i : {0, 1, 2}) {
    threads.emplace_back([&, i] {
      slots.Acquire();
      parked += 'x';
      slots.Park(&waiters[i], kNever);
      ran += std::to_string(i);
      slots.Release();
    });
  }
  slots.Acquire();
  while (parked.size() < 3) ComputeSlots::LetOthers();
  for (const int i : {2, 0, 1}) slots.Unpark(&waiters[i]);
  EXPECT_EQ(ran, "");
  slots.Release();
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(ran, "201");
}

TEST(ComputeSlots, ParkEndsByAnEarlierUnparkOrByItsDeadline) {
  ComputeSlots slots(1);
  ComputeSlots::Waiter waiter;
  slots.Acquire();
  slots.Unpark(&waiter);
  slots.Park(&waiter, kNever);
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(5);
  slots.Park(&waiter, deadline);
  EXPECT_TRUE(std::chrono::steady_clock::now() >= deadline);
  slots.Release();
}

TEST(ComputeSlots, ParkUntilAllWaitEndsByUnparkOrWhenNobodyHasASlot) {
  ComputeSlots slots(1);
  ComputeSlots::Waiter waiter;
  std::string seen;  // The one slot guards it.
  slots.Acquire();
  std::thread other([&] {
    slots.Acquire();
    seen += "parks, ";
    seen += slots.ParkUntilAllWait(&waiter) ? "all wait, " : "unparked, ";
    seen += slots.ParkUntilAllWait(&waiter) ? "all wait" : "unparked";
    slots.Release();
  });
  while (seen.empty()) ComputeSlots::LetOthers();
  slots.Unpark(&waiter);
  slots.Release();
  other.join();
  EXPECT_EQ(seen, "parks, unparked, all wait");
}

TEST(ComputeSlots, AWorkerThatWasHandedASlotMayUseAllItsCpus) {
  cpu_set_t all, own;
  ASSERT_EQ(sched_getaffinity(0, sizeof(all), &all), 0);
  ComputeSlots slots(1);
  bool has_run = false;  // The slot guards it.
  slots.Acquire();
  std::thread other([&] {
    slots.Acquire();
    has_run = sched_getaffinity(0, sizeof(own), &own) == 0;
    slots.Release();
  });
  while (!has_run) ComputeSlots::LetOthers();
  slots.Release();
  other.join();
  EXPECT_TRUE(CPU_EQUAL(&own, &all));
}

}  // namespace
}  // namespace starling
