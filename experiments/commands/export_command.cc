// `starling export` writes the model of a run as one file for PyTorch and other programs.
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/files/safetensors.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/find_weights.h"
#include "experiments/record/checkpoints/stored_model.h"

namespace starling {
namespace {

struct ExportOptions {
  std::string run_dir, out;
  int worker = kAverageOfWorkers;

  void AddTo(Flags* flags) {
    flags->Add("run_dir", &run_dir, "the run's directory");
    flags->Add("out", &out, "the .safetensors to write");
    flags->Add("worker", &worker, "export this worker's own model; default: the average of all");
  }
};

// Says whose model is exported.
std::string WhatIs(const ExportOptions& options, const StoredModel& model) {
  if (options.worker >= 0) {
    const auto place = model.metadata.find(kPlace);
    if (place == model.metadata.end()) return absl::StrCat("the model of worker ", options.worker);
    return absl::StrCat("only ", place->second, ", which worker ", options.worker, " has,");
  }
  if (model.stages == 1) return "the average of all workers";
  return absl::StrCat("all ", model.stages, " stages of the average model");
}

// Writes a model of the run's newest checkpoint that is not damaged. It is the average of all
// workers' models, or the model of one worker. The file has the format safetensors, with PyTorch's
// names and shapes, and includes frozen weights and the statistics of batch norm.
absl::StatusOr<int> Export(const ExportOptions& options, const Call&) {
  for (const auto& [flag, value] : {std::pair("run_dir", options.run_dir), {"out", options.out}}) {
    if (value.empty()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--", flag, " is missing; export needs --run_dir=DIR --out=FILE.safetensors"));
    }
  }
  std::vector<std::string> notes;
  const auto model = ReadRunModel(UserPath(options.run_dir), options.worker, &notes);
  for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
  RETURN_IF_ERROR(model.status());
  const std::string out = UserPath(options.out);
  RETURN_IF_ERROR(WriteSafetensors(out, model->tensors, model->metadata).status());
  std::printf("%s: %d tensors, %s after step %d\n", out.c_str(),
              static_cast<int>(model->tensors.size()), WhatIs(options, *model).c_str(),
              static_cast<int>(model->manifest.step));
  return 0;
}

const bool registered =
    RegisterVerb({"export", "export --run_dir=DIR --out=FILE.safetensors [--worker=R]",
                  "write a run's averaged model for PyTorch", "the run is --run_dir=DIR"},
                 Export);

}  // namespace
}  // namespace starling
