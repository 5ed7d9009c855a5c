#include "core/python/find_python.h"

#include <dlfcn.h>
#include <link.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <set>
#include <system_error>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "core/installed.h"
#include "core/python/sources.h"
#include "core/subprocess.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

// Returns the version of the libpython in this process, "3.11". It is empty without one.
std::string LinkedPython() {
  void* const function = dlsym(RTLD_DEFAULT, "Py_GetVersion");
  if (function == nullptr) return "";
  const absl::string_view version = reinterpret_cast<const char* (*)()>(function)();
  const std::vector<std::string> parts = absl::StrSplit(version, absl::MaxSplits('.', 2));
  return absl::StrCat(parts[0], ".", parts[1]);
}

// Returns the file of the LibTorch in this process. It is empty without one.
std::string LinkedTorch() {
  std::string path;
  dl_iterate_phdr(
      [](dl_phdr_info* info, size_t, void* found) {
        const std::string name = info->dlpi_name;
        if (name.find("/libtorch_cpu.so") == std::string::npos) return 0;
        std::error_code absent;
        *static_cast<std::string*>(found) = fs::canonical(name, absent).string();
        return 1;
      },
      &path);
  return path;
}

}  // namespace

absl::StatusOr<FoundPython> FindPython() {
  if (std::getenv("STARLING_BUNDLE") != nullptr) {
    return absl::FailedPreconditionError(
        "a bundle has libraries of its own, which do not fit a machine's Python; build Starling on "
        "such a machine, or train a model and data from files (docs/models.md)");
  }
  const std::string version = LinkedPython(), torch = LinkedTorch();
  if (version.empty()) {
    return absl::FailedPreconditionError("this program was built without Python");
  }
  std::vector<std::string> unfit;
  std::set<fs::path> seen;
  const char* const path = std::getenv("PATH");
  for (const absl::string_view folder : absl::StrSplit(path == nullptr ? "" : path, ':')) {
    const std::string candidate = absl::StrCat(folder, "/python3");
    std::error_code absent;
    if (access(candidate.c_str(), X_OK) != 0 ||
        !seen.insert(fs::canonical(fs::path(std::string(folder)), absent)).second) {
      continue;
    }
    const auto probe = Subprocess::Run({candidate, "-c", InterpreterSource("probe.py")});
    const std::vector<std::string> found = absl::StrSplit(probe.ok() ? probe->output : "", '\n');
    if (found.size() < 3) {
      unfit.push_back(absl::StrCat(candidate, " does not run"));
    } else if (found[0] != version) {
      unfit.push_back(absl::StrCat(found[1], " is Python ", found[0]));
    } else if (found[2].empty()) {
      unfit.push_back(absl::StrCat(found[1], " has no module torch"));
    } else if (!torch.empty() && found[2] != torch) {
      unfit.push_back(absl::StrCat(found[1], " has another torch, with ", found[2]));
    } else {
      return FoundPython{found[1], absl::StrJoin(unfit, ", ")};
    }
  }
  const bool from_pip = IsInstalled() || absl::StrContains(torch, "-packages/");
  return absl::FailedPreconditionError(absl::StrCat(
      "no python3 in PATH fits this program, which needs Python ", version, " with the torch of ",
      torch.empty() ? "any LibTorch" : torch,
      from_pip ? " (put the Python that has it first in PATH, or activate its environment)"
               : " (Debian: apt-get install python3-torch)",
      unfit.empty() ? "" : ": ", absl::StrJoin(unfit, ", ")));
}

}  // namespace starling
