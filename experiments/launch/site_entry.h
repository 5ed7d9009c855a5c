// What a site of a run with min_workers does before the rendezvous: it reaches etcd, compares its
// history with the store's, and checks its own checkpoint file. Its run directory changes only once
// it has been admitted, or the run has ended.
#ifndef EXPERIMENTS_LAUNCH_SITE_ENTRY_H_
#define EXPERIMENTS_LAUNCH_SITE_ENTRY_H_

#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/notification.h"
#include "experiments/record/run_store.h"
#include "experiments/sites/https.h"
#include "experiments/sites/site.h"
#include "experiments/sites/site_store.h"

namespace starling {

class SiteEntry {
 public:
  // Returns UNAVAILABLE if etcd has no quorum for ten minutes, and the errors of
  // SiteStore::CheckHistory. `site` must outlive the result.
  static absl::StatusOr<std::unique_ptr<SiteEntry>> Open(const SiteFolder& site,
                                                         const std::string& run_directory);
  ~SiteEntry() { StopWatching(); }

  // Returns the head as a thread has last read it, since the rendezvous must not wait for etcd.
  std::shared_ptr<const RunHead> Latest();
  void StopWatching();

  // Tells the others why this site's last process has ended.
  void HandInNote();

  // Returns once this site can take part. If it has lost its file, it tells the others, and waits
  // until they have made a checkpoint without it. Returns DATA_LOSS if they cannot, CANCELLED if
  // `is_over`, and UNAVAILABLE after ten minutes.
  absl::Status AwaitTurn(int min_workers, const std::function<bool()>& is_over);

  // Returns whether the machine of `worker` has answered, since the last era failed, that its
  // member of etcd does not run. That outlives a worker which restarts, so the whole site is down.
  bool IsGone(int worker) const;

  // Brings the run directory up to date after the rendezvous, with the errors of
  // SiteStore::CatchUp.
  absl::Status CatchUp();

  SiteStore* store() { return store_.get(); }

 private:
  SiteEntry(const SiteFolder* site, std::string run_directory)
      : site_(site), run_directory_(std::move(run_directory)) {}
  absl::Status ProbeSites();
  void Watch();

  const SiteFolder* const site_;
  const std::string run_directory_;
  std::unique_ptr<SiteStore> store_, watched_;  // The second is the thread's.
  std::unique_ptr<HttpsClient> prober_;
  std::map<int, std::shared_future<bool>> refused_;  // by worker
  std::mutex mutex_;
  std::shared_ptr<const RunHead> latest_;
  absl::Notification stop_;
  std::thread thread_;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_SITE_ENTRY_H_
