#include "experiments/launch/recorded_cpu.h"

#include <filesystem>
#include <set>
#include <system_error>

#include "core/cpu_level.h"
#include "core/files/file_io.h"
#include "core/files/json.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

bool KeepFrom(const fs::path& directory) {
  const auto text = ReadFile((directory / "manifest.json").string());
  if (!text.ok()) return false;
  try {
    const Json run = ParseJson(*text).at("run");
    KeepMklBranch(run.value("cpu", ""), run.value("mkl_cbwr", ""));
    return true;
  } catch (const Json::exception&) {
    return false;
  }
}

}  // namespace

void KeepMklBranchOf(const std::string& run_directory) {
  if (run_directory.empty() || KeepFrom(run_directory)) return;
  std::set<fs::path> arms;
  std::error_code error;
  for (fs::directory_iterator entry(run_directory, error), end; !error && entry != end;
       entry.increment(error)) {
    arms.insert(entry->path());
  }
  for (const fs::path& arm : arms) {
    if (KeepFrom(arm)) return;
  }
}

}  // namespace starling
