#include "core/cpu_level.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "core/events.h"

namespace starling {
namespace {

constexpr char kMarker[] = "STARLING_CPU_LEVEL";  // set in the process that was executed again
// The MKL_CBWR that we have set, which child processes must not take for the user's.
constexpr char kMklMarker[] = "STARLING_MKL_CBWR";

struct KeptBranch {
  std::string level, branch;
};

KeptBranch& Kept() {
  static auto* const kept = new KeptBranch;
  return *kept;
}

std::string MklBranchFor(const std::string& level) {
  const bool is_kept = Kept().level == level;
  if (is_kept && !Kept().branch.empty()) return Kept().branch;
  const char* ours = std::getenv(kMklMarker);
  const bool is_set = std::getenv("MKL_CBWR") != nullptr;  // MKL takes an empty one for none
  if (is_set && (ours == nullptr || MklBranch() != ours)) return MklBranch();
  if (is_kept || level == "baseline") return "";
  return level == "avx512" ? "AVX512" : "AVX2";
}

bool HasAvx2() { return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma"); }

bool HasAvx512() {
  return HasAvx2() && __builtin_cpu_supports("avx512f") && __builtin_cpu_supports("avx512bw") &&
         __builtin_cpu_supports("avx512dq") && __builtin_cpu_supports("avx512vl");
}

}  // namespace

absl::Status FixCpuLevel(absl::string_view level, char** argv) {
  std::string chosen(level);
  if (level == "native") chosen = HasAvx512() ? "avx512" : HasAvx2() ? "avx2" : "baseline";
  const bool avx512 = chosen == "avx512";
  if (level != "native" && !avx512 && chosen != "avx2") {
    return absl::InvalidArgumentError(
        absl::StrCat("--cpu=", level, ": it must be native, avx512 or avx2"));
  }
  if ((avx512 && !HasAvx512()) || (chosen == "avx2" && !HasAvx2())) {
    return absl::FailedPreconditionError(
        absl::StrCat("--cpu=", level, ": this processor has no ",
                     avx512 ? "AVX-512; use avx2 or native" : "AVX2; use native"));
  }
  const char* fixed = std::getenv(kMarker);
  const std::string branch = MklBranchFor(chosen);
  if (fixed != nullptr && chosen == fixed && branch == MklBranch()) return absl::OkStatus();
  if (branch != MklBranch()) {
    setenv("MKL_CBWR", branch.c_str(), 1);
    setenv(kMklMarker, branch.c_str(), 1);
  }
  setenv(kMarker, chosen.c_str(), 1);
  setenv("OPENBLAS_NUM_THREADS", "1", 1);
  setenv("OMP_NUM_THREADS", "1", 1);
  if (chosen != "baseline") {
    setenv("OPENBLAS_CORETYPE", avx512 ? "SkylakeX" : "Haswell", 1);
    setenv("ATEN_CPU_CAPABILITY", avx512 ? "avx512" : "avx2", 1);
    setenv("DNNL_MAX_CPU_ISA", avx512 ? "AVX512_CORE" : "AVX2", 1);
  }
  KeepEventsAcrossExec();
  execv(OwnProgram(), argv);
  return absl::InternalError(
      absl::StrCat("cannot execute this program again to fix --cpu: ", std::strerror(errno)));
}

void KeepMklBranch(absl::string_view level, absl::string_view branch) {
  Kept() = {std::string(level), std::string(branch)};
}

std::string MklBranch() {
  const char* branch = std::getenv("MKL_CBWR");
  return branch == nullptr ? "" : branch;
}

const char* OwnProgram() {
  const char* launcher = std::getenv("STARLING_LAUNCHER");
  return launcher == nullptr ? "/proc/self/exe" : launcher;
}

std::string CpuLevel() {
  const char* fixed = std::getenv(kMarker);
  return fixed == nullptr ? "baseline" : fixed;
}

}  // namespace starling
