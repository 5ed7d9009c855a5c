// `starling doctor` shows what this program contains and what it finds on this machine. For
// whatever is missing it says why.
#include <dlfcn.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "core/cpu_level.h"
#include "core/files/file_io.h"
#include "core/installed.h"
#include "core/ops/cpu.h"
#include "core/part_loader.h"
#include "core/plugin_table.h"
#include "core/python/find_python.h"
#include "core/status.h"
#include "data/data_directory.h"
#include "experiments/commands/commands.h"
#include "experiments/commands/inspection/gpu_report.h"
#include "experiments/commands/inspection/site_doctor.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/options.h"
#include "experiments/output/columns.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/record/origin/host.h"
#include "models/versions.h"

namespace starling {
namespace {

void Row(const std::string& what, const std::string& found) {
  std::printf("%s", RowText(what, found, 20).c_str());
}

// Returns the file of the loaded library that defines `symbol`. It is empty if no such library is
// loaded.
std::string LoadedLibrary(const char* symbol) {
  void* address = dlsym(RTLD_DEFAULT, symbol);
  Dl_info where;
  if (address == nullptr || dladdr(address, &where) == 0) return "";
  char* real = realpath(where.dli_fname, nullptr);
  std::string path = real != nullptr ? real : where.dli_fname;
  std::free(real);
  return path;
}

// Returns the path at which a shell would find `program`. It is empty if there is none.
std::string InPath(absl::string_view program) {
  if (const std::string file(program); file.find('/') != std::string::npos) {
    return access(file.c_str(), X_OK) == 0 ? file : "";
  }
  const char* path = std::getenv("PATH");
  for (const absl::string_view folder : absl::StrSplit(path == nullptr ? "" : path, ':')) {
    const std::string candidate = absl::StrCat(folder, "/", program);
    if (access(candidate.c_str(), X_OK) == 0) return candidate;
  }
  return "";
}

void PrintBlas() {
  const std::string blas = LoadedLibrary("cblas_sgemm");
  const bool is_fine =
      blas.find("openmp") != std::string::npos || blas.find("libtorch") != std::string::npos;
  Row("BLAS", blas.empty() ? "not loaded: no model needs it"
              : is_fine    ? blas
              : blas.find("openblas") != std::string::npos
                  ? blas + " (the openmp variant of OpenBLAS is better: libopenblas0-openmp)"
                  : blas + " (slow; install libopenblas0-openmp)");
}

void PrintParts() {
  if (DescribePart("torch").empty()) return;
  std::printf("optional parts\n");
  // Only the part cuda can look at the GPUs. Its row says why it does not load.
  LoadPart("cuda", /*may_build=*/false).IgnoreError();
  for (const char* part : {"torch", "sim", "cuda"}) Row(part, DescribePart(part));
}

struct DoctorOptions {
  CpuOption cpu;
  std::string site, out;
  double wait_seconds = 60;
  bool gpu = false;
  int processes = 0;

  void AddTo(Flags* flags) {
    cpu.AddTo(flags);
    flags->Add("gpu", &gpu,
               "check every method on the GPU against the CPU; --gpu --help lists the flags that "
               "time the kernels or predict a job");
    flags->Add("site", &site, "a site's folder: check and measure the links to the other sites");
    flags->Add("out", &out,
               "with --site: the cluster file to write; default: in the folder. With --gpu: the "
               "report to write");
    flags->Add("wait_seconds", &wait_seconds, "with --site: how long to wait for the other sites");
    flags->Add("processes", &processes,
               "with --site: also check the ports of a script with so many processes per site");
  }
};

absl::StatusOr<int> Doctor(const DoctorOptions& options, const Call& call) {
  if (options.gpu) {  // The package's launcher handles it.
    return absl::InvalidArgumentError(
        "--gpu needs the Python package: `pip install` Starling, and run its command `starling`");
  }
  if (!options.site.empty()) {
    if (!(options.wait_seconds >= 0)) {
      return absl::InvalidArgumentError(
          absl::StrCat("--wait_seconds is ", options.wait_seconds, "; it must be at least 0"));
    }
    return DoctorSites(UserPath(options.site), options.out.empty() ? "" : UserPath(options.out),
                       absl::Seconds(options.wait_seconds), options.processes);
  }
  if (options.processes != 0) {
    return absl::InvalidArgumentError("--processes needs --site");
  }
  if (!options.out.empty()) return absl::InvalidArgumentError("--out needs --site or --gpu");
  RETURN_IF_ERROR(options.cpu.Fix(call.argv));
  const HostFacts host = ThisHost();
  std::printf("this machine\n");
  Row("system", absl::StrCat(host.os, ", ", host.kernel));
  Row("processor",
      absl::StrCat(host.cpu.model, ", ", host.usable_cores, " of ", host.cores, " cores usable"));
  Row("memory", absl::StrFormat("%.1f GB", static_cast<double>(host.memory_bytes) / 1e9));
  Row("vector level", absl::StrCat(CpuLevel(), " (--cpu); our kernels use ", ops::VectorUnit()));
  std::printf("this binary\n");
  Row("commit", BuildCommit().empty()
                    ? "unknown (not built in a git repository)"
                    : absl::StrCat(BuildCommit(), BuildIsDirty() ? ", dirty" : ""));
  for (const auto& [name, version] : ModelLibraryVersions()) Row(name, version);
  if (!IsInstalled()) PrintBlas();  // pip's torch brings its own, MKL.
  // The installed command runs in a Python already, and says in which.
  const char* const own = IsInstalled() ? std::getenv("STARLING_PYTHON") : nullptr;
  const auto python =
      own != nullptr ? absl::StatusOr<FoundPython>(FoundPython{own, ""}) : FindPython();
  if (python.ok()) {
    Row("python3", absl::StrCat(python->path, " (for your own modules and data",
                                python->passed_over.empty() ? "" : "; ", python->passed_over, ")"));
  } else {
    Row("python3", std::string(python.status().message()));
  }
  for (const std::string& kind : PluginTable::Global().Kinds()) {
    std::vector<std::string> names;
    for (const PluginInfo* info : PluginTable::Global().List(kind)) {
      names.push_back(info->facts.name);
    }
    Row(kind, absl::StrJoin(names, " "));
  }
  bool complete = true;
  for (const char* backend : {"mpi", "sim", "nccl"}) {
    if (PluginTable::Global().Find("backend", backend) != nullptr) continue;
    if (complete) std::printf("not in this binary\n");
    complete = false;
    const std::string why = PluginTable::Global().WhyAbsent("backend", backend);
    Row(absl::StrCat("backend ", backend), why.empty() ? "no such plug-in is linked" : why);
  }
  PrintParts();
  std::printf("GPU\n");
  for (const auto& [what, said] : GpuReport(FindGpus())) Row(what, said);
  std::printf("launching\n");
  const std::string mpirun = InPath(MpirunProgram()), srun = InPath("srun");
  Row("mpirun", mpirun.empty() ? "not found; --np needs it unless the backend is tcp: " +
                                     Remedy("apt-get install openmpi-bin", kInstallMpi)
                               : mpirun);
  Row("srun", srun.empty() ? "not found" : srun + " (srun --mpi=pmix starts workers)");
  const auto& launch = Launch();
  Row("started by", !launch.ok() ? std::string(launch.status().message())
                    : launch->launcher.empty()
                        ? "hand"
                        : absl::StrCat(launch->launcher, ", as process ", launch->rank));
  std::printf("data\n");
  const char* data = std::getenv("STARLING_DATA");
  Row("STARLING_DATA", data == nullptr ? "not set" : data);
  if (!FetchedPath("").empty()) Row("cached datasets", FetchedPath(""));
  const auto fashion = FindDataDirectory(
      "fashion_mnist", "",
      {{"fashion_mnist", "fashion-mnist"}, "/usr/share/datasets/fashion-mnist", ""});
  Row("fashion_mnist", fashion.value_or("missing; starling fetch fashion_mnist"));
  const std::string pieces = InPath("spm_train");
  Row("sentencepiece",
      !pieces.empty()
          ? pieces
          : Remedy("missing; apt-get install sentencepiece",
                   "no spm_train; the module of `pip install sentencepiece` is used in its place"));
  return 0;
}

const bool registered = RegisterVerb(
    {"doctor", "doctor [--site=FOLDER]", "print what is compiled in and what this machine offers",
     "it looks at everything"},
    Doctor);

}  // namespace
}  // namespace starling
