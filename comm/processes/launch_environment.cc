#include "comm/processes/launch_environment.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace starling {
namespace {

// The variables of one launcher.
struct Launcher {
  const char* name;
  const char* rank;
  const char* size;        // empty if the launcher sets none
  const char* local_rank;  // empty if the launcher sets none
  const char* local_size;  // the same
};

// Of launchers that seem to have come at the same time the first one counts. Slurm and PMIx come
// last, because mpirun may use them to start its processes.
constexpr Launcher kLaunchers[] = {
    {"starling --np", "STARLING_RANK", "STARLING_WORLD_SIZE", "STARLING_RANK",
     "STARLING_WORLD_SIZE"},
    {"torchrun", "RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE"},
    {"Open MPI", "OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", "OMPI_COMM_WORLD_LOCAL_RANK",
     "OMPI_COMM_WORLD_LOCAL_SIZE"},
    {"MPICH", "PMI_RANK", "PMI_SIZE", "MPI_LOCALRANKID", "MPI_LOCALNRANKS"},
    {"MVAPICH", "MV2_COMM_WORLD_RANK", "MV2_COMM_WORLD_SIZE", "MV2_COMM_WORLD_LOCAL_RANK",
     "MV2_COMM_WORLD_LOCAL_SIZE"},
    {"Slurm", "SLURM_PROCID", "SLURM_STEP_NUM_TASKS", "SLURM_LOCALID", ""},
    {"PMIx", "PMIX_RANK", "", "PMIX_LOCAL_RANK", ""},
};

// Returns whether the variables of `launcher` may be about this process, and not only about the
// shell or the job in which it was started.
bool IsAboutThisProcess(const Launcher& launcher, const ProcessOrigin& origin) {
  const absl::string_view name = launcher.name;
  if (name == "Slurm") {
    // A shell in an allocation also knows the number of tasks, and a batch script even has a rank.
    // But neither of them is a task. Only tasks have the number of a step.
    if (origin.get("SLURM_STEP_ID") == nullptr) return false;
    // `srun --pty -n 8 bash` starts eight shells, of which only the first has a terminal. The
    // others end at once, and what the user types into the first one is alone.
    return origin.get("SLURM_PTY_PORT") == nullptr || !origin.is_from_terminal();
  }
  if (name == "PMIx") {
    // Without a server nobody could tell this process about others. Slurm's own variables say more
    // than those of its server.
    const char* space = origin.get("PMIX_NAMESPACE");
    return origin.get("PMIX_SERVER_URI2") != nullptr &&
           !(space != nullptr && absl::StartsWith(space, "slurm."));
  }
  return true;
}

absl::StatusOr<int> Number(const char* name, const char* value) {
  int number = 0;
  if (absl::SimpleAtoi(value, &number) && number >= 0) return number;
  return absl::InvalidArgumentError(
      absl::StrCat("the launcher's variable ", name, " is \"", value, "\", which is no number"));
}

// Reads the variables of a launcher whose rank is `rank`, and whose size is `size` or null if the
// launcher sets none.
absl::StatusOr<LaunchEnvironment> Read(const Launcher& launcher, const char* rank, const char* size,
                                       const ProcessOrigin& origin) {
  LaunchEnvironment found;
  found.launcher = launcher.name;
  auto number = Number(launcher.rank, rank);
  if (!number.ok()) return number.status();
  found.rank = *number;
  found.size = -1;
  if (size != nullptr) {
    number = Number(launcher.size, size);
    if (!number.ok()) return number.status();
    found.size = *number;
    if (found.rank >= found.size) {
      return absl::InvalidArgumentError(absl::StrCat(launcher.name, " says ", launcher.rank, "=",
                                                     rank, " and ", launcher.size, "=", size,
                                                     "; ranks are smaller than the size"));
    }
  }
  for (const auto& [name, value] : {std::pair(launcher.local_rank, &found.local_rank),
                                    std::pair(launcher.local_size, &found.local_size)}) {
    const char* local = name[0] != '\0' ? origin.get(name) : nullptr;
    if (local == nullptr) continue;
    number = Number(name, local);
    if (!number.ok()) return number.status();
    *value = *number;
  }
  return found;
}

std::string FileOf(pid_t process, absl::string_view name) {
  std::ifstream file(absl::StrCat("/proc/", process, "/", name), std::ios::binary);
  return std::string(std::istreambuf_iterator<char>(file), {});
}

// Returns 0 if `process` has no parent that can be seen.
pid_t ParentOf(pid_t process) {
  // "PID (NAME) STATE PARENT ...", where the name may itself contain spaces and parentheses.
  const std::string facts = FileOf(process, "stat");
  std::istringstream rest(facts.substr(std::min(facts.size(), facts.rfind(')') + 1)));
  char state = 0;
  pid_t parent = 0;
  rest >> state >> parent;
  return parent;
}

int GenerationsWith(const char* name) {
  const char* value = std::getenv(name);
  if (value == nullptr) return 0;
  const std::string entry = absl::StrCat(name, "=", value);
  int generations = 0;
  for (pid_t process = getppid(); process > 0; process = ParentOf(process)) {
    const std::string variables = FileOf(process, "environ");  // empty if it is another user's
    const std::vector<absl::string_view> entries = absl::StrSplit(variables, '\0');
    if (std::find(entries.begin(), entries.end(), entry) == entries.end()) break;
    ++generations;
  }
  return generations;
}

bool IsFromTerminal() {
  const int terminal = open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC);
  if (terminal < 0) return false;
  close(terminal);
  return getsid(0) != getpid();
}

}  // namespace

const ProcessOrigin& OwnOrigin() {
  static const auto* const own = new ProcessOrigin{getenv, GenerationsWith, IsFromTerminal};
  return *own;
}

absl::StatusOr<LaunchEnvironment> ReadLaunchEnvironment(const ProcessOrigin& origin) {
  std::string incomplete;
  std::optional<LaunchEnvironment> last;
  int last_generations = 0;
  bool is_alone = false;  // whether a launcher says that it has started one process
  for (const Launcher& launcher : kLaunchers) {
    const char* rank = origin.get(launcher.rank);
    const char* size = launcher.size[0] != '\0' ? origin.get(launcher.size) : nullptr;
    if (rank == nullptr && size == nullptr) continue;
    if (!IsAboutThisProcess(launcher, origin)) continue;
    if (size != nullptr && absl::string_view(size) == "1") {
      is_alone = true;
    } else if (rank != nullptr && (size != nullptr || launcher.size[0] == '\0')) {
      auto found = Read(launcher, rank, size, origin);
      if (!found.ok()) return found.status();
      const int age = origin.generations(launcher.rank);
      if (last && age >= last_generations) continue;
      last = *std::move(found);
      last_generations = age;
    } else {
      const char* present = rank != nullptr ? launcher.rank : launcher.size;
      const char* absent = rank != nullptr ? launcher.size : launcher.rank;
      absl::StrAppend(&incomplete, incomplete.empty() ? "" : "; ", launcher.name, ": ", present,
                      "=", rank != nullptr ? rank : size, " but no ", absent);
    }
  }
  if (last) return *std::move(last);
  if (is_alone || incomplete.empty()) return LaunchEnvironment();
  return absl::InvalidArgumentError(absl::StrCat("the launcher's variables are incomplete (",
                                                 incomplete, "); set both or none of them"));
}

}  // namespace starling
