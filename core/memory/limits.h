// How much host memory this process has, and how much it can get, as Linux tells it.
#ifndef CORE_MEMORY_LIMITS_H_
#define CORE_MEMORY_LIMITS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace starling {

// A bound on the memory of all processes under it. Swap counts, and file caches count as free.
struct MemoryLimit {
  std::string name;  // "this machine", "the cgroup"
  int64_t bytes = 0;
  int64_t free_bytes = 0;
};

// Returns the limits of the machine and of this process's cgroups (v1 or v2), smallest first, or
// nothing if they cannot be read. `root` is put before /proc and /sys, for tests.
std::vector<MemoryLimit> MemoryLimits(const std::string& root = "");

// Returns what `ulimit -v` allows each process, if it is set.
std::optional<int64_t> AddressSpaceLimit();

struct ProcessMemory {
  int64_t own_bytes = 0;   // resident or swapped, and backed by no file
  int64_t file_bytes = 0;  // resident pages of files, such as libraries, which processes share
  int64_t address_space = 0;
};
ProcessMemory MemoryOfProcess(const std::string& root = "");

// Returns "850 MB", "2.41 GB" or "1.5 TB".
std::string MemoryText(double bytes);

}  // namespace starling

#endif  // CORE_MEMORY_LIMITS_H_
