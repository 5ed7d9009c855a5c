// The files that the processes of a run copy between their disks, and the marks by which they find
// out who shares one.
#ifndef EXPERIMENTS_LAUNCH_DISKS_DISK_FILES_H_
#define EXPERIMENTS_LAUNCH_DISKS_DISK_FILES_H_

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/launch/disks/disk_message.pb.h"
#include "experiments/record/checkpoints/saved_step.h"

namespace starling {

inline constexpr int64_t kBlockBytes = 64 << 10, kPieceBytes = 2 << 20;

DiskFile DiskFileOf(const std::string& name, int64_t step = 0);

SavedStepFiles FilesOf(const SavedStep& saved);
absl::StatusOr<SavedStep> StepOf(const SavedStepFiles& files);

// The files of one run directory. Only logs, averages and frozen weights can be read or written, so
// a name from the network reaches neither a worker's state nor anything outside: any other name is
// INVALID_ARGUMENT.
class DiskFiles {
 public:
  // Without `has_eras`, eras.jsonl is not among the logs.
  explicit DiskFiles(std::string run_directory, bool has_eras = true);

  // Returns the built-in sinks' files, digests.jsonl, laps.jsonl and eras.jsonl, as far as they
  // exist.
  std::vector<DiskFile> Logs() const;

  // UpdateOf returns what makes all of `copies` equal to the logs here, from the first block that
  // one of them lacks.
  LogCopy DescribeLogs() const;
  absl::StatusOr<LogUpdate> UpdateOf(const std::vector<LogCopy>& copies) const;
  absl::Status Apply(const LogUpdate& update) const;

  absl::StatusOr<FilePiece> Read(const DiskFile& file, int64_t offset) const;

  // Overwrites in place, so a crash never removes bytes that were right. A last piece also cuts the
  // file and waits for the disk.
  absl::Status Write(const FilePiece& piece) const;

  // Returns DATA_LOSS if any file of a checkpoint is missing or has another checksum.
  absl::Status Check(const DiskFile& file, uint64_t checksum) const;

 private:
  absl::StatusOr<std::string> PathOf(const DiskFile& file) const;

  const std::string directory_;
  const bool has_eras_;
};

// An empty file in RUN_DIR/workers, which goes with this object, as do the directories made for it.
class DiskMark {
 public:
  DiskMark(const std::string& run_directory, const std::string& word, int process);
  DiskMark(const DiskMark&) = delete;
  DiskMark& operator=(const DiskMark&) = delete;
  ~DiskMark();

  bool exists() const { return exists_; }

  // Returns the lowest process whose mark with `word` can be seen there, or -1.
  static int Lowest(const std::string& run_directory, const std::string& word);

 private:
  std::vector<std::filesystem::path> made_;  // innermost first
  bool exists_ = false;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_DISKS_DISK_FILES_H_
