#include "core/memory/limits.h"

#include <sys/resource.h>

#include <algorithm>
#include <fstream>
#include <map>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"

namespace starling {
namespace {

// Reads lines such as "MemTotal: 16 kB" and "active_file 4096" into bytes by name.
std::map<std::string, int64_t> ReadCounters(const std::string& path) {
  std::map<std::string, int64_t> counters;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string> words =
        absl::StrSplit(line, absl::ByAnyChar(": \t"), absl::SkipEmpty());
    int64_t value = 0;
    if (words.size() < 2 || !absl::SimpleAtoi(words[1], &value)) continue;
    counters[words[0]] = words.back() == "kB" ? value * 1024 : value;
  }
  return counters;
}

// Returns nothing for a missing file, and for "max".
std::optional<int64_t> ReadNumber(const std::string& path) {
  int64_t value = 0;
  if (std::ifstream(path) >> value) return value;
  return std::nullopt;
}

// Adds the limit of one cgroup, if it is below the machine's. `swap` is the machine's.
void AddCgroup(const std::string& directory, bool v2, const MemoryLimit& swap,
               std::vector<MemoryLimit>* limits) {
  const auto limit = ReadNumber(directory + (v2 ? "/memory.max" : "/memory.limit_in_bytes"));
  if (!limit || *limit >= limits->front().bytes) return;
  auto stat = ReadCounters(directory + "/memory.stat");
  const std::string prefix = v2 ? "" : "total_";
  const int64_t cache =
      stat[prefix + "active_file"] + stat[prefix + "inactive_file"] + stat["slab_reclaimable"];
  const int64_t used =
      ReadNumber(directory + (v2 ? "/memory.current" : "/memory.usage_in_bytes")).value_or(0);
  const auto most =
      ReadNumber(directory + (v2 ? "/memory.swap.max" : "/memory.memsw.limit_in_bytes"));
  const int64_t may_swap = most ? std::min(swap.bytes, *most - (v2 ? 0 : *limit)) : swap.bytes;
  limits->push_back({"the cgroup", *limit + may_swap,
                     *limit - used + cache + std::min(may_swap, swap.free_bytes)});
}

}  // namespace

std::vector<MemoryLimit> MemoryLimits(const std::string& root) {
  auto info = ReadCounters(root + "/proc/meminfo");
  if (info.count("MemTotal") == 0 || info.count("MemAvailable") == 0) return {};
  const MemoryLimit swap{"", info["SwapTotal"], info["SwapFree"]};
  std::vector<MemoryLimit> limits = {
      {"this machine", info["MemTotal"] + swap.bytes, info["MemAvailable"] + swap.free_bytes}};
  std::ifstream cgroups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(cgroups, line);) {
    const std::vector<std::string> parts = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (parts.size() != 3) continue;
    const bool v2 = parts[1].empty();
    if (!v2 && !absl::StrContains(parts[1], "memory")) continue;
    // Slurm limits a parent of the task's cgroup, and a container sees its own as the root.
    const std::string mount = root + (v2 ? "/sys/fs/cgroup" : "/sys/fs/cgroup/memory");
    for (std::string path = parts[2] == "/" ? "" : parts[2];; path.erase(path.rfind('/'))) {
      AddCgroup(mount + path, v2, swap, &limits);
      if (!absl::StrContains(path, '/')) break;
    }
  }
  std::stable_sort(limits.begin(), limits.end(),
                   [](const MemoryLimit& a, const MemoryLimit& b) { return a.bytes < b.bytes; });
  return limits;
}

std::optional<int64_t> AddressSpaceLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur > INT64_MAX) return std::nullopt;
  return static_cast<int64_t>(limit.rlim_cur);
}

ProcessMemory MemoryOfProcess(const std::string& root) {
  auto status = ReadCounters(root + "/proc/self/status");
  // Sandboxes such as gVisor report the total only.
  const int64_t resident = status.count("RssAnon") > 0 ? status["RssAnon"] : status["VmRSS"];
  return {resident + status["VmSwap"], status["RssFile"], status["VmSize"]};
}

std::string MemoryText(double bytes) {
  if (bytes < 0.9995e9) return absl::StrFormat("%.3g MB", bytes / 1e6);
  if (bytes < 0.9995e12) return absl::StrFormat("%.3g GB", bytes / 1e9);
  return absl::StrFormat("%.4g TB", bytes / 1e12);
}

}  // namespace starling
