// Plans a run with private data (data/parts) in a process that may open only its own worker's part.
//
// Classes, epochs and the model depend on all parts. So the processes describe theirs to each other
// once they are connected, and only then is the plan complete. Until then it has no `dataset`,
// unless a checkpoint has kept the descriptions. These also stand for the workers that are absent.
// With pipeline stages there is a part per replica, which all its workers open.
#ifndef EXPERIMENTS_LAUNCH_PRIVATE_DATA_H_
#define EXPERIMENTS_LAUNCH_PRIVATE_DATA_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/processes/process_group.h"
#include "data/parts/open.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/memory_check.h"

namespace starling {

class PrivateData {
 public:
  struct Options {
    std::string resumed_run;  // empty if the run begins
    bool accept_changes = false;
    MemoryOption memory;
  };
  explicit PrivateData(Options options) : options_(std::move(options)) {}

  // A Planner for a process that trains. Other jobs than those described above get their whole
  // plan.
  absl::Status Prepare(Job* job);

  // Completes the plan of such a job in place. All processes of `group` call this together.
  absl::Status Complete(const Job& job, ProcessGroup* group);

  // The same for processes without a group, which pass on each other's greetings, by worker.
  std::string GreetingOf(const Job& job);
  absl::Status Complete(const Job& job, const std::map<int, std::string>& greetings);

  // Returns the fingerprints that this worker shows to those that it meets.
  Fingerprints Shown(const Job& job) const;

 private:
  struct Pending {
    std::vector<int> part_of;  // by worker
    OpenedPart own;
    std::string record;  // of the newest checkpoint, which is after `step`
    int64_t step = 0;
    Fingerprints fingerprints;  // of the plan, if it could be made from the record
    bool is_complete = false;
  };

  absl::Status OpenOwnPart(Job* job);
  void Recall(const Job& job, Pending* pending) const;
  absl::Status PlanAnew(const Job& job, std::shared_ptr<const Dataset> data) const;

  const Options options_;
  std::map<std::string, Pending> pending_;  // by the job's name
};

// A Planner for a process that only starts the workers, and so opens no private data.
absl::Status PlanWithoutPrivateData(Job* job);

// Returns a Planner that takes the data of `worker` for those of every worker.
Planner PlanWithDataOf(int worker);

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_PRIVATE_DATA_H_
