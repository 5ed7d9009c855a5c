// `starling export` writes the model of a run as one file for PyTorch and other programs, or as a
// folder for Hugging Face's libraries.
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
#include "experiments/record/checkpoints/average_of_files.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/find_weights.h"
#include "experiments/record/checkpoints/stored_model.h"
#include "experiments/record/record_files.h"
#include "experiments/replay/recorded_run.h"
#include "models/exported_types.h"
#include "models/plain_module.h"

namespace starling {
namespace {

struct ExportOptions {
  std::string run_dir, out, format = "safetensors";
  int worker = kAverageOfWorkers;

  void AddTo(Flags* flags) {
    flags->Add("run_dir", &run_dir, "the run's directory, in place of RUN_DIR");
    flags->Add("out", &out, "the .safetensors file to write, or the folder");
    flags->Add("format", &format,
               "safetensors: the state_dict() in one file; peft: a folder with the adapter; "
               "transformers: a folder for from_pretrained. Folders run the model's Python file");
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
  if (const auto local = model.metadata.find(kLocalParameters); local != model.metadata.end()) {
    return absl::StrCat("the average of all workers without their local parameters (",
                        local->second, "), which --worker=R includes,");
  }
  if (model.stages == 1) return "the average of all workers";
  return absl::StrCat("all ", model.stages, " stages of the average model");
}

absl::Status WriteStateDict(const std::string& out, StoredModel* model) {
  const auto others = ToExportedTypes(model->exported_types, &model->tensors, &model->computed);
  return WriteSafetensorsWithOthers(out, model->tensors, others, model->metadata).status();
}

// Only the module knows its config and its adapters, so it is made once more and saves itself.
absl::Status WriteFolder(const ExportOptions& options, const std::string& out,
                         const StoredModel& model) {
  ASSIGN_OR_RETURN(const RecordedRun run, ReadRecordedRun(UserPath(options.run_dir)));
  Model::Context context;
  context.seed = run.experiment.seed();
  ASSIGN_OR_RETURN(const auto module, PlainModule::Create(run.experiment.model(), context));
  return module->SavePretrained(model.tensors, /*adapter=*/options.format == "peft", out);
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
  const bool is_folder = options.format == "peft" || options.format == "transformers";
  if (!is_folder && options.format != "safetensors") {
    return absl::InvalidArgumentError(absl::StrCat(
        "--format=", options.format, ": it must be safetensors, peft or transformers"));
  }
  RETURN_IF_ERROR(CheckMayReplace("--out", options.out));
  std::vector<std::string> notes;
  auto model = ReadRunModel(UserPath(options.run_dir), options.worker, &notes);
  for (const std::string& note : notes) std::fprintf(stderr, "note: %s\n", note.c_str());
  RETURN_IF_ERROR(model.status());
  const std::string out = UserPath(options.out);
  const std::string what = is_folder ? absl::StrCat("a folder for ", options.format)
                                     : absl::StrCat(model->tensors.size(), " tensors");
  RETURN_IF_ERROR(is_folder ? WithContext(WriteFolder(options, out, *model),
                                          absl::StrCat("--format=", options.format))
                            : WriteStateDict(out, &*model));
  std::printf("%s: %s, %s after step %d\n", out.c_str(), what.c_str(),
              WhatIs(options, *model).c_str(), static_cast<int>(model->manifest.step));
  return 0;
}

const bool registered =
    RegisterVerb({"export", "export RUN_DIR --out=FILE.safetensors [--worker=R] [--format=F]",
                  "write a run's averaged model for PyTorch", "the file to write is --out=FILE"},
                 Export);

}  // namespace
}  // namespace starling
