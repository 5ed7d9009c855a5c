// Fixes which vector instructions this process uses, before any library chooses for itself.
//
// LibTorch's results depend on the vector instructions that its libraries choose. Debian's OpenBLAS
// also mistakes newer processors for an old one and then runs at a quarter of its speed. So every
// program fixes one level for all libraries when it starts. It does so through OPENBLAS_CORETYPE,
// ATEN_CPU_CAPABILITY, DNNL_MAX_CPU_ISA and MKL_CBWR, gives each worker one BLAS thread, and tells
// our own kernels. An MKL_CBWR that the user has set is kept.
#ifndef CORE_CPU_LEVEL_H_
#define CORE_CPU_LEVEL_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace starling {

// Fixes the level for this process: "avx512", "avx2", or "native" for the best that the processor
// has. Libraries read their environment variables when they are loaded, so this function sets the
// variables and then executes the program once more. Call it first in main. INVALID_ARGUMENT for
// any other word, FAILED_PRECONDITION for a level that the processor lacks.
absl::Status FixCpuLevel(absl::string_view level, char** argv);

// Has a later FixCpuLevel for `level` use the code branch of MKL that a run has recorded. An empty
// `branch` stands for a run that left the choice to MKL.
void KeepMklBranch(absl::string_view level, absl::string_view branch);

// Returns the value of MKL_CBWR, or "" if MKL chooses its code branch by itself.
std::string MklBranch();

// Returns the level that FixCpuLevel fixed, "avx512" or "avx2". Returns "baseline" if it was not
// called, or if the processor has neither.
std::string CpuLevel();

// Returns the path to execute in order to start this program again. Usually that is /proc/self/exe.
// A bundle is started by a script that calls the bundle's own dynamic loader, so /proc/self/exe
// would be the loader. Such a script names itself in the environment variable STARLING_LAUNCHER,
// which is returned instead.
const char* OwnProgram();

}  // namespace starling

#endif  // CORE_CPU_LEVEL_H_
