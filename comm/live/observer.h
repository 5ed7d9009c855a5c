// Access to a run's store from outside the run, for `starling status` and `starling store
// --give_up`.
#ifndef COMM_LIVE_OBSERVER_H_
#define COMM_LIVE_OBSERVER_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/live/membership_log.h"
#include "comm/live/notes.pb.h"
#include "comm/live/write_once_store.h"

namespace starling {

// A snapshot of a run: its membership log and the status of its sites.
struct RunView {
  std::string prefix;  // of the log's keys
  MembershipLog log;
  int64_t changes = 0;                  // the number of the slot that has no entry yet
  std::map<int, live::Pulse> statuses;  // of the sites that have answered
  std::string store_error;              // why the others could not be asked, or ""
};

// A store client that inspects a run without joining it. Both calls return UNAVAILABLE if the store
// does not answer.
class RunObserver {
 public:
  explicit RunObserver(std::unique_ptr<WriteOnceStore> store);

  // Asks the sites for their status, and waits up to `timeout` for those that should be running. Of
  // the logs of loops and of `train`, it returns the one in use, or else the one used last.
  absl::StatusOr<RunView> Query(absl::Duration timeout);

  // Lets waiting sites start without the absent ones. Returns FAILED_PRECONDITION if there are
  // none.
  absl::Status GiveUp(const RunView& view);

 private:
  bool Await(absl::Duration timeout, const std::function<bool()>& is_done);
  absl::Status AwaitStore(const std::function<bool()>& is_done);
  absl::StatusOr<RunView> ViewOf(const std::string& prefix);

  std::mutex mutex_;
  std::condition_variable wakeup_;
  StoreKeys keys_;
  bool has_keys_ = false;
  std::string error_;
  const std::unique_ptr<WriteOnceStore> store_;  // last, so that its threads end first
};

}  // namespace starling

#endif  // COMM_LIVE_OBSERVER_H_
