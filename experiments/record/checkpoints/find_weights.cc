#include "experiments/record/checkpoints/find_weights.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/files/safetensors_parts.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

absl::StatusOr<std::string> AverageOf(const CheckpointDirectory& directory, int64_t step) {
  ASSIGN_OR_RETURN(const CheckpointManifest manifest, directory.ReadManifest(step));
  return ProvideAverageFile(directory, manifest);
}

// Returns the files of weights that lie in the folder itself, sorted.
std::vector<std::string> WeightsIn(const std::string& folder) {
  std::vector<std::string> files;
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    if (entry->path().extension() == ".safetensors") files.push_back(entry->path().string());
  }
  std::sort(files.begin(), files.end());
  return files;
}

}  // namespace

absl::StatusOr<std::string> FindWeights(const std::string& path) {
  std::error_code error;
  const std::string real = fs::canonical(path, error).string();
  if (error) return absl::NotFoundError(absl::StrCat("there is no file or directory ", path));
  if (!fs::is_directory(real, error)) {
    // The names of parts count, and only the links to them have these in Hugging Face's cache.
    const fs::path given = fs::absolute(path, error);
    return (fs::canonical(given.parent_path(), error) / given.filename()).string();
  }
  if (const int64_t step = CheckpointDirectory::StepOf(real); step >= 0) {
    return AverageOf(CheckpointDirectory(fs::path(real).parent_path().parent_path().string()),
                     step);
  }
  RETURN_IF_ERROR(FirstFormatOfRun(real).status());
  const CheckpointDirectory directory(real);
  absl::Status newest;
  for (const int64_t step : directory.Steps()) {
    auto average = AverageOf(directory, step);
    if (average.ok() || absl::IsFailedPrecondition(average.status())) return average;
    newest.Update(average.status());
  }
  if (!newest.ok()) return newest;
  const std::vector<std::string> published = WeightsIn(real);
  if (published.empty()) return NoCheckpointIn(real, "start from");
  if (published == AllSafetensorsParts(published[0])) return published[0];
  return absl::NotFoundError(absl::StrCat(
      real, " holds several models; name one of them: ", absl::StrJoin(published, ", ")));
}

absl::StatusOr<StoredModel> ReadRunModel(const std::string& run_directory, int worker,
                                         std::vector<std::string>* notes) {
  const CheckpointDirectory directory(run_directory);
  RETURN_IF_ERROR(FirstFormatOfRun(run_directory).status());
  absl::Status newest;
  for (const int64_t step : directory.Steps()) {
    const auto manifest = directory.ReadManifest(step);
    absl::StatusOr<StoredModel> model =
        manifest.ok() ? ReadModel(directory, *manifest, worker) : manifest.status();
    if (!absl::IsDataLoss(model.status())) return model;
    notes->push_back(absl::StrCat("checkpoint ", directory.Path(step),
                                  " is passed over: ", model.status().message()));
    newest.Update(model.status());
  }
  return newest.ok() ? NoCheckpointIn(run_directory, "export") : newest;
}

absl::Status NoCheckpointIn(const std::string& run_directory, absl::string_view purpose) {
  std::vector<std::string> arms;
  std::error_code error;
  for (fs::directory_iterator entry(run_directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string path = entry->path().string();
    if (!CheckpointDirectory(path).Steps().empty()) arms.push_back(path);
  }
  std::sort(arms.begin(), arms.end());
  return absl::NotFoundError(
      arms.empty()
          ? absl::StrCat("there is no checkpoint in ", run_directory, "/checkpoints to ", purpose)
          : absl::StrCat(run_directory,
                         " holds several runs; name one of them: ", absl::StrJoin(arms, ", ")));
}

}  // namespace starling
