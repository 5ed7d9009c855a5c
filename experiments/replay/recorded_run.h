// What the directory of a run says about the run, as far as a replay needs it.
#ifndef EXPERIMENTS_REPLAY_RECORDED_RUN_H_
#define EXPERIMENTS_REPLAY_RECORDED_RUN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/plan/migration/format_version.h"
#include "experiments/record/run_directory.h"

namespace starling {

struct RecordedRun {
  std::string path;
  std::string config;  // the text of config.textproto
  std::string status;  // the word in STATUS
  std::string backend;
  Experiment experiment;              // `config`, with the defaults of its format
  int first_format = kFormatVersion;  // in which the run was begun

  // From manifest.json. What is unknown is empty.
  std::string commit, version;
  bool dirty = false;         // whether the source had changes, which are then in source.patch
  std::string cpu;            // the vector level that it computed with
  Fingerprints fingerprints;  // of what it has read from files
  std::vector<std::string> changes;  // of its settings and files while it was trained
  bool resumed = false;              // whether the run was made in several parts
  bool uses_kept_python = false;     // whether `config` names the run's own copies (kept_python.h)
  int64_t steps = 0;                 // how many steps it made, as far as it has recorded them
  std::optional<uint64_t> digest;    // of the state after the last step; absent if the run failed
  bool ended_as_planned = false;     // whether it ended by itself, with its last evaluation
  bool diverged = false;             // whether its loss exploded, whatever its status says

  std::string File(const std::string& name) const { return path + "/" + name; }
  bool Has(const std::string& name) const;  // whether there is such a file
};

// Reads the record of the run at `path`. Returns NOT_FOUND if there is no run, and DATA_LOSS with
// the file that no run has written. Returns INVALID_ARGUMENT if the directory holds several arms,
// each of which is a run of its own, or if this program cannot read the config, for instance
// because it does not link a plug-in. Returns FAILED_PRECONDITION for a newer format.
absl::StatusOr<RecordedRun> ReadRecordedRun(const std::string& path);

}  // namespace starling

#endif  // EXPERIMENTS_REPLAY_RECORDED_RUN_H_
