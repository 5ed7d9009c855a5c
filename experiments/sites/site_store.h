// The store of a run with min_workers as one site sees it: etcd decides, and the site's own run
// directory gets a copy of what was decided.
#ifndef EXPERIMENTS_SITES_SITE_STORE_H_
#define EXPERIMENTS_SITES_SITE_STORE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "experiments/record/directory_store.h"
#include "experiments/record/run_store.h"
#include "experiments/sites/etcd_store.h"
#include "experiments/sites/site.h"

namespace starling {

// Returns the last component of the path, under which etcd knows the run.
std::string RunNameOf(const std::string& run_directory);

class SiteStore final : public RunStore {
 public:
  // Connects to nobody yet. Each call waits for etcd for `patience`.
  static absl::StatusOr<std::unique_ptr<SiteStore>> Open(const SiteFolder& site,
                                                         const std::string& run_directory,
                                                         absl::Duration patience);

  // If etcd does not know the run, its eras and latest checkpoint are the directory's. So a run
  // survives the loss of all of etcd, and may have begun without it.
  absl::StatusOr<RunHead> Read() override;
  absl::Status BeginEra(const EraRecord& era, RunHead* head) override;
  absl::Status Commit(const SavedStep& saved, int keep, RunHead* head) override;
  absl::Status End(RunStatus status, const std::string& summary, RunHead* head) override;
  absl::Status NoteEnd(int worker, const WorkerEnd& end) override;

  // Returns FAILED_PRECONDITION if the directory holds another run, or a checkpoint that is not in
  // the history of `head` (history.h) and that the store has not passed over. Writes nothing.
  absl::Status CheckHistory(const RunHead& head) { return StepToKeep(head).status(); }

  // Copies `head` into the directory, which nobody may have open, and sets aside what the store has
  // passed over. Has the errors of CheckHistory, and then changes nothing.
  absl::Status CatchUp(const RunHead& head);

  EtcdStore* etcd() { return etcd_.get(); }

 private:
  SiteStore(std::unique_ptr<EtcdStore> etcd, const std::string& run_directory, int worker)
      : etcd_(std::move(etcd)), path_(run_directory), worker_(worker), own_(run_directory) {}

  // Returns the step that the directory must go back to, if it must.
  absl::StatusOr<std::optional<int64_t>> StepToKeep(const RunHead& head);

  const std::unique_ptr<EtcdStore> etcd_;
  const std::string path_;
  const int worker_;
  DirectoryStore own_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SITES_SITE_STORE_H_
