#include "experiments/sweep/queue/process_title.h"

#include <sys/prctl.h>
#include <unistd.h>

#include <cstdint>
#include <fstream>

#include "absl/strings/str_split.h"

namespace starling {

void SetProcessTitle(const std::vector<std::string>& command) {
  static auto* const title = new std::string;
  title->clear();
  for (const std::string& word : command) title->append(word).push_back('\0');
  std::string line;
  if (!std::getline(std::ifstream("/proc/self/stat"), line)) return;
  // The program's name is field 2 of proc(5), and may have spaces.
  const std::vector<std::string> fields = absl::StrSplit(line.substr(line.rfind(") ") + 2), ' ');
  if (fields.size() + 2 < 51) return;
  const auto field = [&](int number) { return std::stoull(fields[number - 3]); };
  // Only this form of the call needs no privilege, and it sets all addresses of the process.
  prctl_mm_map map{};
  map.start_code = field(26);
  map.end_code = field(27);
  map.start_stack = field(28);
  map.start_data = field(45);
  map.end_data = field(46);
  map.start_brk = field(47);
  map.env_start = field(50);
  map.env_end = field(51);
  map.arg_start = reinterpret_cast<uintptr_t>(title->data());
  map.arg_end = map.arg_start + title->size();
  map.brk = reinterpret_cast<uintptr_t>(sbrk(0));
  map.exe_fd = static_cast<uint32_t>(-1);
  prctl(PR_SET_MM, PR_SET_MM_MAP, &map, sizeof(map), 0);
}

}  // namespace starling
