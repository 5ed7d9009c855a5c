#include "experiments/record/checkpoints/checkpoint_directory.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/safetensors_parts.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/fingerprint_fields.h"
#include "glog/logging.h"

namespace starling {
namespace {

namespace fs = std::filesystem;
constexpr char kLastFile[] = "last_checkpoint";
constexpr absl::string_view kStepPrefix = "step_";
constexpr absl::string_view kOfTheRun = "../";  // begins the name of a file beside the checkpoints

std::string StepName(int64_t step) { return absl::StrFormat("%s%06d", kStepPrefix, step); }

std::string Hex(uint64_t number) { return absl::StrFormat("%016x", number); }

std::optional<uint64_t> ParseHex(absl::string_view text) {
  uint64_t number = 0;
  if (text.size() != 16 || !absl::SimpleHexAtoi(text, &number) || Hex(number) != text) {
    return std::nullopt;
  }
  return number;
}

// Returns a JSON object with a last field that holds the checksum of everything before it.
constexpr absl::string_view kSealBegin = ",\n  \"checksum\": \"", kSealEnd = "\"\n}\n";

std::string Sealed(const Json& json) {
  std::string text = JsonText(json, 2);
  text.resize(text.size() - 2);  // "\n}"
  Crc64 crc;
  crc.Add(text);
  return absl::StrCat(text, kSealBegin, Hex(crc.value()), kSealEnd);
}

// Returns the object if its checksum says that no bit of it has changed.
std::optional<Json> Unseal(absl::string_view text) {
  const size_t seal = kSealBegin.size() + 16 + kSealEnd.size();
  if (text.size() < seal) return std::nullopt;
  const absl::string_view body = text.substr(0, text.size() - seal);
  Crc64 crc;
  crc.Add(body);
  if (text.substr(body.size()) != absl::StrCat(kSealBegin, Hex(crc.value()), kSealEnd)) {
    return std::nullopt;
  }
  Json json = Json::parse(text.begin(), text.end(), nullptr, /*allow_exceptions=*/false);
  if (json.is_discarded()) return std::nullopt;
  return json;
}

absl::Status Missing(const std::string& path) {
  return absl::DataLossError(absl::StrCat(path, " is missing"));
}

}  // namespace

std::string AverageFile(int stage, int stages) {
  return stages == 1 ? kAverageFile : SafetensorsPart("average", stage, stages);
}

std::string WorkerFile(int worker) { return absl::StrCat("worker_", worker, ".safetensors"); }

std::vector<std::string> AverageFiles(const CheckpointManifest& manifest) {
  std::vector<std::string> files;
  for (const auto& [file, checksum] : manifest.checksums) {
    if (absl::StartsWith(file, "average")) files.push_back(file);
  }
  return files;
}

std::string FrozenFile(int stage, int stages) {
  return absl::StrCat(
      kOfTheRun, stages == 1 ? "frozen.safetensors" : SafetensorsPart("frozen", stage, stages));
}

std::map<std::string, uint64_t> FrozenFiles(const CheckpointManifest& manifest) {
  std::map<std::string, uint64_t> files;
  for (const auto& file : manifest.checksums) {
    if (absl::StartsWith(file.first, kOfTheRun)) files.insert(file);
  }
  return files;
}

std::string ManifestText(const CheckpointManifest& manifest) {
  Json json;
  json[kFormatKey] = kFormatVersion;
  json["step"] = manifest.step;
  json["workers"] = manifest.workers;
  AddFingerprints(manifest.fingerprints, &json);
  json["changes"] = manifest.changes;
  json["metrics"] = manifest.metrics;
  Json files = Json::object();
  for (const auto& [file, checksum] : manifest.checksums) files[file] = Hex(checksum);
  json["crc64"] = std::move(files);
  if (!manifest.data_parts.empty()) json["data_parts"] = manifest.data_parts;
  json["config"] = manifest.config;
  return Sealed(json);
}

absl::StatusOr<CheckpointManifest> ParseManifest(const std::string& text, const std::string& path) {
  const absl::Status damaged =
      absl::DataLossError(absl::StrCat(path, " is damaged: its checksum does not fit"));
  auto json = Unseal(text);
  if (!json) {
    const absl::Status newer = FormatOfManifest(ReadJsonObject(path), "it").status();
    if (!absl::IsFailedPrecondition(newer)) return damaged;
    return absl::DataLossError(absl::StrCat(damaged.message(), ", or ", newer.message()));
  }
  CheckpointManifest manifest;
  ASSIGN_OR_RETURN(manifest.format, FormatOfManifest(*json, path));
  try {
    CompleteCheckpointManifest(&*json);
    // get() would cut a fraction or a number that does not fit.
    const auto is_count = [&](const char* key, uint64_t most) {
      return json->at(key).is_number_unsigned() && json->at(key).get<uint64_t>() <= most;
    };
    if (!is_count("step", INT64_MAX) || !is_count("workers", INT32_MAX)) {
      return absl::DataLossError(absl::StrCat(
          path, " is no manifest of a checkpoint: its step or its workers are no count"));
    }
    manifest.step = json->at("step").get<int64_t>();
    manifest.workers = json->at("workers").get<int>();
    manifest.fingerprints = FingerprintsIn(*json);
    manifest.changes = json->at("changes").get<std::vector<std::string>>();
    manifest.metrics = json->at("metrics").get<std::map<std::string, std::string>>();
    manifest.data_parts = json->value("data_parts", "");
    manifest.config = json->at("config").get<std::string>();
    for (const auto& [file, checksum] : json->at("crc64").items()) {
      const auto number = ParseHex(checksum.get<std::string>());
      if (!number) return damaged;
      manifest.checksums[file] = *number;
    }
  } catch (const Json::exception& error) {
    return absl::DataLossError(
        absl::StrCat(path, " is no manifest of a checkpoint: ", error.what()));
  }
  return manifest;
}

CheckpointDirectory::CheckpointDirectory(const std::string& run_directory)
    : run_directory_(run_directory), path_((fs::path(run_directory) / "checkpoints").string()) {}

std::string CheckpointDirectory::Path(int64_t step) const {
  return (fs::path(path_) / StepName(step)).string();
}

std::string CheckpointDirectory::Path(int64_t step, const std::string& file) const {
  if (absl::StartsWith(file, kOfTheRun)) {
    return (fs::path(path_) / file.substr(kOfTheRun.size())).string();
  }
  return (fs::path(Path(step)) / file).string();
}

int64_t CheckpointDirectory::StepOf(const std::string& path) {
  const fs::path trimmed =
      fs::path(path).has_filename() ? fs::path(path) : fs::path(path).parent_path();
  const std::string name = trimmed.filename().string();
  int64_t step = -1;
  if (!absl::StartsWith(name, kStepPrefix) ||
      !absl::SimpleAtoi(name.substr(kStepPrefix.size()), &step) || step < 0 ||
      StepName(step) != name) {
    return -1;
  }
  return step;
}

absl::Status CheckpointDirectory::CheckRoom(double bytes) const {
  std::error_code error;
  const bool is_new = fs::create_directories(path_, error);
  if (error) return FileError(error.value(), "make", path_);
  const std::string probe = (fs::path(path_) / "probe").string();
  RETURN_IF_ERROR(WriteFileAtomically(probe, "Can files be written here?\n", Until::kVisible));
  const fs::space_info space = fs::space(path_, error);
  if (error) return FileError(error.value(), "find the room on the disk of", path_);
  fs::remove(probe, error);
  if (is_new) fs::remove(path_, error);
  const auto room = static_cast<double>(space.available);
  if (bytes > room) {
    LOG(WARNING) << absl::StrFormat(
        "the checkpoints of this run take %.3g GB, and the disk of %s has room for %.3g GB; "
        "the run fails when it is full",
        bytes / 1e9, path_, room / 1e9);
  }
  return absl::OkStatus();
}

absl::Status CheckpointDirectory::Begin(int64_t step) const {
  std::error_code error;
  fs::create_directories(Path(step), error);
  return error ? FileError(error.value(), "make", Path(step)) : absl::OkStatus();
}

absl::Status CheckpointDirectory::Commit(const CheckpointManifest& manifest) const {
  return Commit(manifest.step, ManifestText(manifest));
}

absl::Status CheckpointDirectory::Commit(int64_t step, const std::string& manifest_text) const {
  RETURN_IF_ERROR(WriteFileAtomically(Path(step, kCheckpointManifestFile), manifest_text));
  return WriteFileAtomically((fs::path(path_) / kLastFile).string(),
                             absl::StrCat(StepName(step), "\n"));
}

std::vector<int64_t> CheckpointDirectory::Directories() const {
  std::vector<int64_t> steps;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator(path_, error)) {
    const int64_t step = StepOf(entry.path().string());
    if (step >= 0) steps.push_back(step);
  }
  std::sort(steps.begin(), steps.end(), std::greater<int64_t>());
  return steps;
}

std::vector<int64_t> CheckpointDirectory::Steps() const {
  std::vector<int64_t> steps;
  for (int64_t step : Directories()) {
    std::error_code error;
    if (fs::exists(Path(step, kCheckpointManifestFile), error)) steps.push_back(step);
  }
  return steps;
}

absl::StatusOr<CheckpointManifest> CheckpointDirectory::ReadManifest(int64_t step) const {
  const std::string path = Path(step, kCheckpointManifestFile);
  const auto text = ReadFile(path);
  if (absl::IsNotFound(text.status())) return Missing(path);
  RETURN_IF_ERROR(text.status());
  ASSIGN_OR_RETURN(CheckpointManifest manifest, ParseManifest(*text, path));
  if (manifest.step != step) {
    return absl::DataLossError(absl::StrCat(path, " is that of step ", manifest.step));
  }
  return manifest;
}

absl::StatusOr<std::unique_ptr<SafetensorsFile>> CheckpointDirectory::OpenFile(
    const CheckpointManifest& manifest, const std::string& file) const {
  const std::string path = Path(manifest.step, file);
  auto opened = SafetensorsFile::Open(path);
  if (absl::IsNotFound(opened.status())) return Missing(path);
  if (absl::IsInvalidArgument(opened.status())) {
    return absl::DataLossError(opened.status().message());
  }
  RETURN_IF_ERROR(opened.status());
  const auto expected = manifest.checksums.find(file);
  const uint64_t checksum = (*opened)->ChecksumAndRelease();
  if (expected == manifest.checksums.end() || expected->second != checksum) {
    return absl::DataLossError(absl::StrCat(
        path, " is damaged: its checksum is ", Hex(checksum), ", but was ",
        expected == manifest.checksums.end() ? "none" : Hex(expected->second), " when written"));
  }
  return opened;
}

absl::Status CheckpointDirectory::CheckFiles(const CheckpointManifest& manifest) const {
  std::vector<std::string> files;
  for (const auto& [file, checksum] : manifest.checksums) files.push_back(file);
  std::vector<absl::Status> found(files.size());
  std::atomic<size_t> next{0};
  const auto check = [&] {
    for (size_t i = next++; i < files.size(); i = next++) {
      found[i] = OpenFile(manifest, files[i]).status();
    }
  };
  std::vector<std::thread> threads;
  const size_t count = std::min<size_t>(files.size(), std::thread::hardware_concurrency());
  for (size_t i = 1; i < count; ++i) threads.emplace_back(check);
  check();
  for (std::thread& thread : threads) thread.join();
  for (const absl::Status& status : found) RETURN_IF_ERROR(status);
  return absl::OkStatus();
}

// The manifest goes first, so that a half-removed checkpoint is not complete.
absl::Status CheckpointDirectory::Remove(int64_t step) const {
  std::error_code error;
  fs::remove(Path(step, kCheckpointManifestFile), error);
  if (!error) fs::remove_all(Path(step), error);
  return error ? FileError(error.value(), "remove", Path(step)) : absl::OkStatus();
}

absl::Status CheckpointDirectory::Prune(int keep) const {
  const std::vector<int64_t> steps = Steps();
  const size_t kept = std::min<size_t>(keep, steps.size());
  if (kept == 0) return absl::OkStatus();
  absl::Status status;
  // This includes what an earlier call has left without a manifest.
  for (const int64_t found : Directories()) {
    if (found < steps[kept - 1]) status.Update(Remove(found));
  }
  return status;
}

absl::Status CheckpointDirectory::RemoveAfter(int64_t step) const {
  const std::vector<int64_t> committed = Steps();
  for (int64_t found : Directories()) {
    if (found > step) {
      RETURN_IF_ERROR(Remove(found));
    } else if (std::find(committed.begin(), committed.end(), found) == committed.end()) {
      Remove(found).IgnoreError();  // Nothing reads it, and Prune tries again.
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
