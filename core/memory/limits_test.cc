#include "core/memory/limits.h"

#include <filesystem>
#include <fstream>
#include <map>
#include <string>

#include "gtest/gtest.h"

namespace starling {
namespace {

// Returns the root of a file tree with these files, on a machine of 1000 kB with 200 kB of swap.
std::string Machine(const std::string& name, std::map<std::string, std::string> files) {
  files["proc/meminfo"] =
      "MemTotal: 1000 kB\nMemAvailable:  700 kB\nSwapTotal: 200 kB\nSwapFree: 100 kB\n";
  const std::filesystem::path root = std::filesystem::path(testing::TempDir()) / name;
  for (const auto& [path, text] : files) {
    std::filesystem::create_directories((root / path).parent_path());
    std::ofstream(root / path) << text;
  }
  return root;
}

TEST(LimitsTest, TheMachineHasItsMemoryAndSwap) {
  const auto limits = MemoryLimits(Machine("plain", {{"proc/self/cgroup", "0::/\n"}}));
  ASSERT_EQ(limits.size(), 1);
  EXPECT_EQ(limits[0].bytes, 1200 * 1024);
  EXPECT_EQ(limits[0].free_bytes, 800 * 1024);
  EXPECT_TRUE(MemoryLimits("/nowhere").empty());
}

TEST(LimitsTest, AParentCgroupLimitsItsTasks) {
  const auto limits = MemoryLimits(
      Machine("v2", {{"proc/self/cgroup", "0::/job/task\n"},
                     {"sys/fs/cgroup/job/task/memory.max", "max\n"},
                     {"sys/fs/cgroup/job/memory.max", "5000\n"},
                     {"sys/fs/cgroup/job/memory.swap.max", "0\n"},
                     {"sys/fs/cgroup/job/memory.current", "4900\n"},
                     {"sys/fs/cgroup/job/memory.stat", "active_file 30\ninactive_file 70\n"}}));
  ASSERT_EQ(limits.size(), 2);
  EXPECT_EQ(limits[0].name, "the cgroup");
  EXPECT_EQ(limits[0].bytes, 5000);
  EXPECT_EQ(limits[0].free_bytes, 200);
}

TEST(LimitsTest, AContainerSeesItsCgroupAsTheRoot) {
  const auto limits = MemoryLimits(
      Machine("v1", {{"proc/self/cgroup", "5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n"},
                     {"sys/fs/cgroup/memory/memory.limit_in_bytes", "5000\n"},
                     {"sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", "6000\n"}}));
  ASSERT_EQ(limits.size(), 2);
  EXPECT_EQ(limits[0].bytes, 6000);
}

TEST(LimitsTest, WritesSizesWithThreeDigits) {
  EXPECT_EQ(MemoryText(850.4e6), "850 MB");
  EXPECT_EQ(MemoryText(999.9e6), "1 GB");
  EXPECT_EQ(MemoryText(1.5e12), "1.5 TB");
}

}  // namespace
}  // namespace starling
