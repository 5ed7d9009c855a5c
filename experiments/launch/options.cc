#include "experiments/launch/options.h"

#include <algorithm>
#include <thread>

#include "absl/strings/str_cat.h"
#include "core/cpu_level.h"
#include "core/ops/cpu.h"
#include "core/status.h"

namespace starling {

void ConfigOptions::AddTo(Flags* flags, const std::string& help) {
  flags->Add("config", &config, help);
  flags->Add("set", &set, "override a config field; repeatable");
}

void WorkerOptions::AddTo(Flags* flags) {
  flags->Add("cores", &cores, "workers computing at once; default: one per core");
  flags->Add("np", &np,
             "start this many worker processes, on backend mpi (the default), nccl, or tcp (no MPI "
             "needed)");
  flags->Add("hosts", &hosts, "hosts for --np: host:slots,...; default: this one");
}

absl::Status WorkerOptions::Check() const {
  if (cores >= 0) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("--cores=", cores, ": it must be at least 1"));
}

int WorkerOptions::Cores() const {
  return cores > 0 ? cores : static_cast<int>(std::max(1u, std::thread::hardware_concurrency()));
}

absl::StatusOr<ProcessStart> WorkerOptions::StartOf(
    const std::vector<std::string>& command_line) const {
  return MpirunCommand(np, hosts, ProgramFile(), {command_line.begin() + 1, command_line.end()});
}

void CpuOption::AddTo(Flags* flags) {
  flags->Add("cpu", &level, "SIMD instruction set: native, avx512 or avx2");
}

absl::Status CpuOption::Fix(char** argv) const {
  RETURN_IF_ERROR(FixCpuLevel(level, argv));
  if (CpuLevel() == "avx2") return ops::SetCpuLevel(ops::CpuLevel::kAvx2);
  return absl::OkStatus();
}

}  // namespace starling
