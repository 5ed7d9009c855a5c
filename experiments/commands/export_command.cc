// `starling export` writes the model of a run as one file for PyTorch and other programs.
#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "core/files/file_io.h"
#include "core/files/safetensors.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/find_weights.h"
#include "models/model.h"

namespace starling {
namespace {

struct ExportOptions {
  std::string run_dir, out;
  int worker = -1;  // -1 for the average of all workers

  void AddTo(Flags* flags) {
    flags->Add("run_dir", &run_dir, "the run's directory");
    flags->Add("out", &out, "the .safetensors to write");
    flags->Add("worker", &worker, "export this worker's own model; default: the average of all");
  }
};

// Returns what PyTorch's state_dict() has of the model in a checkpoint's file: its parameters and
// its own state, under all of their names. In a worker's file, which also holds other state, their
// names have prefixes.
TensorMap ModelIn(const SafetensorsFile& file, bool is_worker) {
  TensorMap model;
  for (const auto& [name, tensor] : file.tensors()) {
    absl::string_view own = name;
    const bool belongs = !is_worker || absl::ConsumePrefix(&own, "parameters/") ||
                         absl::ConsumePrefix(&own, "model/");
    if (belongs && !absl::StartsWith(own, Model::kUnexported)) model[std::string(own)] = tensor;
  }
  for (const auto& [key, name] : file.metadata()) {
    absl::string_view other = key;
    if (absl::ConsumePrefix(&other, kOtherName)) model[std::string(other)] = model.at(name);
  }
  return model;
}

// Says whose model is exported. `metadata` is that of the files that it comes from.
std::string WhatIs(const ExportOptions& options, const CheckpointManifest& manifest,
                   const Metadata& metadata) {
  if (options.worker >= 0) {
    const auto place = metadata.find(kPlace);
    if (place == metadata.end()) return absl::StrCat("the model of worker ", options.worker);
    return absl::StrCat("only ", place->second, ", which worker ", options.worker, " has,");
  }
  const int stages = static_cast<int>(AverageFiles(manifest).size());
  if (stages == 1) return "the average of all workers";
  return absl::StrCat("all ", stages, " stages of the average model");
}

absl::Status ExportFrom(const ExportOptions& options, const CheckpointDirectory& directory,
                        const CheckpointManifest& manifest) {
  const bool own = options.worker >= 0;
  if (options.worker >= manifest.workers) {
    return absl::InvalidArgumentError(absl::StrCat("--worker=", options.worker, ": the run has ",
                                                   manifest.workers, " workers, counted from 0"));
  }
  const std::vector<std::string> parts =
      own ? std::vector<std::string>{WorkerFile(options.worker)} : AverageFiles(manifest);
  std::vector<std::unique_ptr<SafetensorsFile>> files;  // `model` refers to what they hold
  TensorMap model;
  Metadata metadata;
  for (const std::string& part : parts) {
    ASSIGN_OR_RETURN(auto file, directory.OpenFile(manifest, part));
    model.merge(ModelIn(*file, own));
    metadata.insert(file->metadata().begin(), file->metadata().end());
    files.push_back(std::move(file));
  }
  const std::string out = UserPath(options.out);
  RETURN_IF_ERROR(WriteSafetensors(out, model, metadata).status());
  std::printf("%s: %d tensors, %s after step %d\n", out.c_str(), static_cast<int>(model.size()),
              WhatIs(options, manifest, metadata).c_str(), static_cast<int>(manifest.step));
  return absl::OkStatus();
}

// Writes a model of the run's newest checkpoint that is not damaged. It is the average of all
// workers' models, or the model of one worker. The file has the format safetensors, with PyTorch's
// names and shapes, and includes the statistics of batch norm.
absl::StatusOr<int> Export(const ExportOptions& options, const Call&) {
  for (const auto& [flag, value] : {std::pair("run_dir", options.run_dir), {"out", options.out}}) {
    if (value.empty()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--", flag, " is missing; export needs --run_dir=DIR --out=FILE.safetensors"));
    }
  }
  const CheckpointDirectory directory(UserPath(options.run_dir));
  RETURN_IF_ERROR(FirstFormatOfRun(directory.run_directory()).status());
  absl::Status newest;
  for (int64_t step : directory.Steps()) {
    const auto manifest = directory.ReadManifest(step);
    const absl::Status status =
        manifest.ok() ? ExportFrom(options, directory, *manifest) : manifest.status();
    if (status.ok()) return 0;
    if (!absl::IsDataLoss(status)) return status;
    std::fprintf(stderr, "note: checkpoint %s is passed over: %s\n", directory.Path(step).c_str(),
                 std::string(status.message()).c_str());
    newest.Update(status);
  }
  return newest.ok() ? NoCheckpointIn(directory.run_directory(), "export") : newest;
}

const bool registered =
    RegisterVerb({"export", "export --run_dir=DIR --out=FILE.safetensors [--worker=R]",
                  "write a run's averaged model for PyTorch", "the run is --run_dir=DIR"},
                 Export);

}  // namespace
}  // namespace starling
