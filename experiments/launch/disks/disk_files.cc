#include "experiments/launch/disks/disk_files.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/digest_trail.h"
#include "experiments/record/era_log.h"
#include "experiments/record/lap_log.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

bool IsLike(absl::string_view name, absl::string_view prefix, absl::string_view suffix) {
  return absl::ConsumePrefix(&name, prefix) && absl::EndsWith(name, suffix) &&
         std::none_of(name.begin(), name.end(), [](char c) { return c == '/' || c == '\0'; });
}

bool IsLog(const std::string& name) {
  return name == "metrics.jsonl" || name == "metrics.csv" || name == kDigestTrailFile ||
         name == kLapFile || name == kEraFile || IsLike(name, "events.out.tfevents.", ".starling");
}

bool IsModel(const std::string& name) {
  return IsLike(name, "average", ".safetensors") || IsLike(name, "../frozen", ".safetensors");
}

absl::Status NotCopied(const std::string& name) {
  return absl::InvalidArgumentError(
      absl::StrCat("\"", name, "\" is no file that the processes of a run copy"));
}

// Returns at most `bytes` from where the stream stands.
std::string ReadUpTo(std::istream* in, int64_t bytes) {
  std::string data(bytes, '\0');
  in->read(data.data(), bytes);
  data.resize(in->gcount());
  return data;
}

uint64_t ChecksumOf(const std::string& block) {
  Crc64 crc;
  crc.Add(block);
  return crc.value();
}

// Returns how many leading bytes the file has in common with `other`, in its blocks.
int64_t CommonBytes(const std::string& path, const FileBlocks& other) {
  std::ifstream in(path, std::ios::binary);
  int64_t common = 0;
  for (const uint64_t checksum : other.checksums()) {
    const int64_t bytes = std::clamp<int64_t>(other.size() - common, 0, kBlockBytes);
    const std::string block = ReadUpTo(&in, bytes);
    if (static_cast<int64_t>(block.size()) != bytes || ChecksumOf(block) != checksum) break;
    common += bytes;
  }
  return common;
}

std::string MarkPrefix(std::string word) {
  word.erase(
      std::remove_if(word.begin(), word.end(), [](char c) { return !absl::ascii_isalnum(c); }),
      word.end());
  return absl::StrCat("disk-", word, "-");
}

}  // namespace

DiskFile DiskFileOf(const std::string& name, int64_t step) {
  DiskFile file;
  file.set_name(name);
  file.set_step(step);
  return file;
}

SavedStepFiles FilesOf(const SavedStep& saved) {
  SavedStepFiles files;
  files.set_manifest(saved.text);
  files.set_record(saved.record);
  return files;
}

absl::StatusOr<SavedStep> StepOf(const SavedStepFiles& files) {
  return ParseSavedStep(files.manifest(), files.record(), "a peer's manifest");
}

DiskFiles::DiskFiles(std::string run_directory, bool has_eras)
    : directory_(std::move(run_directory)), has_eras_(has_eras) {}

absl::StatusOr<std::string> DiskFiles::PathOf(const DiskFile& file) const {
  if (IsLog(file.name())) return absl::StrCat(directory_, "/", file.name());
  if (IsModel(file.name())) return CheckpointDirectory(directory_).Path(file.step(), file.name());
  return NotCopied(file.name());
}

std::vector<DiskFile> DiskFiles::Logs() const {
  std::vector<DiskFile> logs;
  std::error_code error;
  for (fs::directory_iterator entry(directory_, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename().string();
    if (IsLog(name) && (has_eras_ || name != kEraFile)) logs.push_back(DiskFileOf(name));
  }
  return logs;
}

LogCopy DiskFiles::DescribeLogs() const {
  LogCopy copy;
  for (const DiskFile& log : Logs()) {
    FileBlocks& blocks = (*copy.mutable_logs())[log.name()];
    for (std::ifstream in(*PathOf(log), std::ios::binary); in;) {
      const std::string block = ReadUpTo(&in, kBlockBytes);
      if (block.empty()) break;
      blocks.add_checksums(ChecksumOf(block));
      blocks.set_size(blocks.size() + static_cast<int64_t>(block.size()));
    }
  }
  return copy;
}

absl::StatusOr<LogUpdate> DiskFiles::UpdateOf(const std::vector<LogCopy>& copies) const {
  LogUpdate update;
  update.mutable_result()->set_is_current(true);
  for (const DiskFile& log : Logs()) {
    std::error_code ignored;  // Read says why.
    auto offset = static_cast<int64_t>(fs::file_size(*PathOf(log), ignored));
    for (const LogCopy& copy : copies) {
      const auto theirs = copy.logs().find(log.name());
      offset = std::min(offset, theirs == copy.logs().end() ? 0
                                : copy.is_current()         ? theirs->second.size()
                                                    : CommonBytes(*PathOf(log), theirs->second));
    }
    for (bool last = false; !last;) {
      FilePiece& piece = *update.add_pieces();
      ASSIGN_OR_RETURN(piece, Read(log, offset));
      offset += static_cast<int64_t>(piece.data().size());
      last = piece.last();
    }
    (*update.mutable_result()->mutable_logs())[log.name()].set_size(offset);
  }
  return update;
}

absl::Status DiskFiles::Apply(const LogUpdate& update) const {
  for (const DiskFile& log : Logs()) {
    std::error_code error;
    if (update.result().logs().count(log.name()) == 0) fs::remove(*PathOf(log), error);
    if (error) return FileError(error.value(), "remove", *PathOf(log));
  }
  for (const FilePiece& piece : update.pieces()) RETURN_IF_ERROR(Write(piece));
  return absl::OkStatus();
}

absl::StatusOr<FilePiece> DiskFiles::Read(const DiskFile& file, int64_t offset) const {
  ASSIGN_OR_RETURN(const std::string path, PathOf(file));
  std::ifstream in(path, std::ios::binary);
  if (!in.seekg(offset)) return FileError(errno, "read", path);
  FilePiece piece;
  *piece.mutable_file() = file;
  piece.set_offset(offset);
  piece.set_data(ReadUpTo(&in, kPieceBytes));
  if (in.bad()) return FileError(errno, "read", path);
  piece.set_last(static_cast<int64_t>(piece.data().size()) < kPieceBytes);
  return piece;
}

absl::Status DiskFiles::Write(const FilePiece& piece) const {
  ASSIGN_OR_RETURN(const std::string path, PathOf(piece.file()));
  std::error_code ignored;  // `open` says why
  fs::create_directories(fs::path(path).parent_path(), ignored);
  const int descriptor = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
  if (descriptor < 0) return FileError(errno, "write", path);
  int error = 0;
  int64_t offset = piece.offset();
  for (absl::string_view rest = piece.data(); !rest.empty() && error == 0;) {
    const ssize_t written = pwrite(descriptor, rest.data(), rest.size(), offset);
    if (written < 0) {
      error = errno == EINTR ? 0 : errno;
      continue;
    }
    rest.remove_prefix(written);
    offset += written;
  }
  if (error == 0 && piece.last() &&
      (ftruncate(descriptor, offset) != 0 || fsync(descriptor) != 0)) {
    error = errno;
  }
  if (close(descriptor) != 0 && error == 0) error = errno;
  return error == 0 ? absl::OkStatus() : FileError(error, "write", path);
}

absl::Status DiskFiles::Check(const DiskFile& file, uint64_t checksum) const {
  if (!IsModel(file.name()) && !IsLike(file.name(), "", ".safetensors")) {
    return NotCopied(file.name());
  }
  CheckpointManifest manifest;
  manifest.step = file.step();
  manifest.checksums[file.name()] = checksum;
  return CheckpointDirectory(directory_).OpenFile(manifest, file.name()).status();
}

DiskMark::DiskMark(const std::string& run_directory, const std::string& word, int process) {
  std::error_code error;
  const fs::path folder = fs::absolute(WorkersDirectory(run_directory), error).lexically_normal();
  made_ = {folder / absl::StrCat(MarkPrefix(word), process), folder};
  for (fs::path above = folder.parent_path();
       above.has_relative_path() && !fs::exists(above, error); above = above.parent_path()) {
    made_.push_back(above);
  }
  fs::create_directories(folder, error);
  exists_ = std::ofstream(made_[0]).is_open();
}

DiskMark::~DiskMark() {
  std::error_code not_empty;
  for (const fs::path& path : made_) fs::remove(path, not_empty);
}

int DiskMark::Lowest(const std::string& run_directory, const std::string& word) {
  std::error_code error;
  // NFS shows a new directory only to who opens its parent first.
  fs::path folder;
  for (const fs::path& part : fs::absolute(WorkersDirectory(run_directory), error)) {
    folder /= part;
    const fs::directory_iterator opened(folder, error);
  }
  const std::string prefix = MarkPrefix(word);
  int lowest = -1;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename().string();
    absl::string_view rest = name;
    int process = 0;
    if (!absl::ConsumePrefix(&rest, prefix) || !absl::SimpleAtoi(rest, &process)) continue;
    if (lowest < 0 || process < lowest) lowest = process;
  }
  return lowest;
}

}  // namespace starling
