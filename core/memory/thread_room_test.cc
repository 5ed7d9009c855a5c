#include "core/memory/thread_room.h"

#include <pthread.h>

#include <atomic>
#include <cstddef>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(ThreadRoomTest, EachNumberRunsOnce) {
  std::vector<int> calls(5);
  ASSERT_TRUE(RunOnThreads(5, [&](int i) { ++calls[i]; }).ok());
  EXPECT_THAT(calls, testing::Each(1));
}

// Root ignores ulimit -u, but nobody gets a stack beyond the address space.
TEST(ThreadRoomTest, ARefusalNamesTheLimitsAndRunsNothing) {
  pthread_attr_t usual, huge;
  pthread_getattr_default_np(&usual);
  pthread_attr_init(&huge);
  pthread_attr_setstacksize(&huge, size_t{1} << 60);
  pthread_setattr_default_np(&huge);
  std::atomic<int> calls = 0;
  const absl::Status status = RunOnThreads(3, [&](int) { ++calls; });
  pthread_setattr_default_np(&usual);
  pthread_attr_destroy(&huge);
  pthread_attr_destroy(&usual);
  EXPECT_TRUE(absl::IsResourceExhausted(status));
  EXPECT_THAT(std::string(status.message()), testing::HasSubstr("pids.max"));
  EXPECT_EQ(calls, 0);
}

}  // namespace
}  // namespace starling
