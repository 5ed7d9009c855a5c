// Tells who took part in a run when, and which workers were lost.
//
// An era is a stretch of a run in which the same workers take part. The file eras.jsonl has one
// line for each, which the era's lead adds when it begins:
//
//   {"step": 40, "workers": [0, 1, 3], "lost": [{"worker": 2, "reason": "killed by signal 9"}],
//    "after_step": 47, "reason": "worker 2 has died: it was killed or crashed",
//    "time": "2026-03-01T12:00:00Z"}
//
// The era goes on after `step` steps. `lost` names those whose process was lost since the era
// before, also if they are back. `after_step` is how far the run had come by then, which is more
// than `step` only if it has gone back to a checkpoint.
//
// Until the next era begins, the reasons lie in files RUN_DIR/workers/<worker>.end. A worker writes
// its own when it notices a loss, and its parent writes it when the worker has been killed.
#ifndef EXPERIMENTS_RECORD_ERA_LOG_H_
#define EXPERIMENTS_RECORD_ERA_LOG_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace starling {

inline constexpr char kEraFile[] = "eras.jsonl";

struct LostWorker {
  int worker = 0;
  std::string reason;
};

struct EraRecord {
  int64_t step = 0;
  std::vector<int> workers;
  std::vector<LostWorker> lost;
  int64_t after_step = 0;  // 0 if nobody knows
  std::string reason;      // why the era before has ended, as its lead has noticed it
  std::string time;        // when it began, in UTC
};

// How a worker's part in an era has ended.
struct WorkerEnd {
  bool killed = false;     // the worker itself was lost, and not somebody else
  std::string reason;      // what happened to it, or by what it has noticed the loss of another one
  int64_t after_step = 0;  // how many steps it had made; 0 if nobody knows
};

// Returns RUN_DIR/workers, where the workers of a run find each other.
std::string WorkersDirectory(const std::string& run_directory);

// Writes down how the part of `worker` has ended.
absl::Status NoteEnd(const std::string& run_directory, int worker, const WorkerEnd& end);

// Returns the notes that have not been forgotten, by worker.
std::map<int, WorkerEnd> ReadEnds(const std::string& run_directory);
void ForgetEnd(const std::string& run_directory, int worker);

// Returns the era of `members`, out of `workers`, that follows `eras` from `step` on. The reasons
// that were noted since the era before go into it. `lead` is the one that calls this.
EraRecord NextEra(const std::vector<EraRecord>& eras, std::map<int, WorkerEnd> ends, int lead,
                  int64_t step, const std::vector<int>& members, int workers);

// The text of eras.jsonl, and back.
std::string EraLines(const std::vector<EraRecord>& eras);
absl::StatusOr<std::vector<EraRecord>> ParseEras(const std::string& text);

// Replaces the log.
absl::Status WriteEras(const std::string& run_directory, const std::vector<EraRecord>& eras);

// Returns all eras of a run in order, and none if it has no log.
absl::StatusOr<std::vector<EraRecord>> ReadEras(const std::string& run_directory);

// Returns the sorted numbers of all workers that were lost in these eras.
std::vector<int> LostWorkers(const std::vector<EraRecord>& eras);

// Returns what a person should know when an era begins, or "" if nobody was lost or came back:
//
//   worker 2 was lost after step 47 (killed by signal 9)
//   workers 0, 1, 3 go on from step 40
std::string EraText(const EraRecord& era, int workers);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_ERA_LOG_H_
