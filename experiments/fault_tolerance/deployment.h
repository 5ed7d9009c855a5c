// The two deployments of `starling train`: separate sites, or workers that share a run directory.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_DEPLOYMENT_H_
#define EXPERIMENTS_FAULT_TOLERANCE_DEPLOYMENT_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "comm/live/tcp_links.h"
#include "comm/live/write_once_store.h"
#include "experiments/fault_tolerance/run_notes.pb.h"
#include "experiments/launch/run_place.h"
#include "experiments/plan/plan.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"

namespace starling {

// The interface to storage, networking and supervision, which differ between deployments.
// `directory` is always the run directory.
class Deployment {
 public:
  // The store client and network settings with which a worker reaches its peers.
  struct Access {
    std::unique_ptr<WriteOnceStore> store;
    Network network;
    TcpLinkOptions link;  // with the address and the secret
  };

  virtual ~Deployment() = default;

  // Whether each worker keeps its checkpoints and a copy of the record on a disk of its own.
  virtual bool has_own_disk() const = 0;
  // Whether each worker has a user who reads its output and stops it, apart from the others.
  virtual bool has_own_user() const = 0;
  // Returns what tells this run from others in its store, or "" if runs have no names there.
  virtual std::string RunName(const Plan& plan, const std::string& directory) const = 0;

  // Returns whether workers that meet call TrainThroughFailures. If not, they use FixedNetwork.
  virtual bool SurvivesFailures(const Plan& plan, const RunPlace& place) const = 0;
  virtual absl::StatusOr<Network> FixedNetwork(const Plan& plan) const = 0;
  virtual void SayThatStartWaits(const std::string& directory) const = 0;

  // Calls SuperviseWorker, and meanwhile runs what has to outlive the worker.
  virtual absl::StatusOr<int> Supervise(const std::string& directory,
                                        const std::vector<std::string>& command) const = 0;
  virtual absl::StatusOr<Access> Open(const Plan& plan, const std::string& directory) const = 0;
  virtual absl::Status NoteAdmission(const Plan& plan, const std::string& directory) const = 0;

  // Returns the manifest of the files that this worker must find, or nothing if it cannot use any.
  virtual std::optional<CheckpointManifest> OwnPart(CheckpointManifest manifest) const = 0;
  // Opens the directory for writing, also if a frozen coordinator still holds it.
  virtual absl::StatusOr<std::unique_ptr<RunDirectory>> TakeRecord(
      const std::string& directory) const = 0;

  // Returns whether `end`, which the store had before this process came, leaves it nothing to do.
  // `latest_step` is that of its latest checkpoint, or -1.
  virtual absl::StatusOr<bool> HasEnded(const Plan& plan, const RunPlace& place, const RunEnd& end,
                                        int64_t latest_step) const = 0;
  // Records an end that this worker has missed. `failure` is the run's error, if it had one.
  virtual absl::Status NoteMissedEnd(const Plan& plan, const std::string& directory,
                                     const RunEnd& end, const absl::Status& failure) const = 0;
};

std::unique_ptr<Deployment> InSharedDirectory();

// Reads the folder, after which Launch() has the site's rank. Call it before any thread starts.
// Returns INVALID_ARGUMENT if the folder is wrong, or if a launcher has started this process.
absl::StatusOr<std::unique_ptr<Deployment>> BecomeSite(const std::string& folder);

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_DEPLOYMENT_H_
