#include "core/memory/exhaustion.h"

#include <dlfcn.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <new>
#include <stdexcept>
#include <string>
#include <system_error>
#include <thread>

#include "core/buffer.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ExitedWithCode;
using ::testing::StartsWith;

void Record(const absl::Status& reason) {
  std::fprintf(stderr, "recorded %d\n", absl::IsResourceExhausted(reason) ? 1 : 0);
}

// Returns the root of a machine of 1 GB with 1 MB left, of which this process has so much.
std::string FullMachine(int own_mb) {
  const std::string root = testing::TempDir() + "/full" + std::to_string(own_mb);
  std::filesystem::create_directories(root + "/proc/self");
  std::ofstream(root + "/proc/meminfo") << "MemTotal: 976563 kB\nMemAvailable: 1000 kB\n";
  std::ofstream(root + "/proc/self/status") << "RssAnon:\t" << own_mb * 1000000 / 1024 << " kB\n";
  return root;
}

TEST(ExhaustionTest, RewordsWhatAllocatorsSay) {
  const auto explained = [](const char* text) {
    return std::string(ExplainOutOfMemory(absl::InvalidArgumentError(text)).message());
  };
  EXPECT_THAT(explained("model \"mlp\": [enforce fail at alloc_cpu.cpp:75] err == 0. "
                        "DefaultCPUAllocator: can't allocate memory: you tried to allocate "
                        "268435456 bytes. Error code 12 (Cannot allocate memory)"),
              StartsWith("model \"mlp\": out of memory for another 268 MB; "));
  EXPECT_THAT(explained("worker 1: std::bad_alloc"), StartsWith("worker 1: out of memory; "));
  EXPECT_EQ(explained("no such file"), "no such file");
}

TEST(ExhaustionDeathTest, AFailedAllocationOnAnyThreadEndsInOneSentence) {
  const auto allocate = [] {
    ExitCleanlyWhenOutOfMemory();
    const OnOutOfMemory record(Record);
    std::thread([] {
      // AddressSanitizer aborts where an allocator would fail.
      if (dlsym(RTLD_DEFAULT, "__asan_init") != nullptr) throw std::bad_alloc();
      const Arena arena(int64_t{1} << 58, DType::kF32);
    }).join();
  };
  EXPECT_EXIT(allocate(), ExitedWithCode(1), "^starling: out of memory; [^\n]*\nrecorded 1\n$");
}

TEST(ExhaustionDeathTest, ARefusedThreadEndsWithTheLimits) {
  const auto start = [] {
    ExitCleanlyWhenOutOfMemory();
    const OnOutOfMemory record(Record);
    // Sanitizers cannot run under ulimit -v, and root ignores ulimit -u.
    std::thread([] {
      throw std::system_error(std::make_error_code(std::errc::resource_unavailable_try_again));
    }).join();
  };
  EXPECT_EXIT(start(), ExitedWithCode(1), "refuses another thread; .*pids.max.*recorded 1");
}

TEST(ExhaustionDeathTest, OtherExceptionsStillAbort) {
  const auto fail = [] {
    ExitCleanlyWhenOutOfMemory();
    std::thread([] { throw std::runtime_error("a bug"); }).join();
  };
  EXPECT_EXIT(fail(), testing::KilledBySignal(SIGABRT), "a bug");
}

TEST(ExhaustionDeathTest, OnlyTheProcessThatFillsTheMachineEndsItself) {
  const auto watch = [](int own_mb, int milliseconds) {
    const OnOutOfMemory record(Record);
    const MemoryWatch watching(FullMachine(own_mb));
    usleep(1000 * milliseconds);
    _exit(0);
  };
  EXPECT_EXIT(watch(900, 20000), ExitedWithCode(1),
              "out of memory with 900 MB in this process; this machine has 1 GB.*recorded 1");
  EXPECT_EXIT(watch(300, 100), ExitedWithCode(0), "");
}

}  // namespace
}  // namespace starling
