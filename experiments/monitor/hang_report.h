// The page about a run that does not get on. It says of every worker what it does or waits for: for
// whom, for which bucket of which step, and since when. Process 0 collects these lines from all
// processes of the run, and names those that do not answer.
#ifndef EXPERIMENTS_MONITOR_HANG_REPORT_H_
#define EXPERIMENTS_MONITOR_HANG_REPORT_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "comm/processes/process_group.h"
#include "comm/recorder.h"
#include "experiments/monitor/run_message.pb.h"

namespace starling {

// Thread-safe.
class HangReport {
 public:
  // `group` is the processes of the run. It is not owned, and null if this process is the only one.
  // In process 0 `publish` is called with each page.
  HangReport(ProcessGroup* group, std::function<void(const std::string& page)> publish)
      : group_(group), publish_(std::move(publish)) {}
  ~HangReport();

  // Each worker of this process is attached while it trains. `recorder` knows what it does, and is
  // not owned.
  void Attach(int worker, const Recorder* recorder);
  void Detach(int worker);

  // Has process 0 publish a page that begins with `reason`, and waits for that, 5 s at most. The
  // thread that delivers the group's messages must not call this, because the answers come on it.
  void Write(const std::string& reason);

  // Writes a page because an exchange of `worker` has ended with `timeout`. Returns that error with
  // who has caused it: the worker that it names may only be waiting for another one.
  absl::Status Explain(int worker, const absl::Status& timeout);

  // Handles a message of another process if it is about pages, and ignores all others.
  void OnMessage(int from, const RunMessage& message);

 private:
  RunMessage::Description DescribeWorkers();
  // Returns nothing if process 0 does not answer.
  std::optional<RunMessage::Finding> Investigate(const std::string& reason);
  RunMessage::Finding Collect(const std::string& reason);

  ProcessGroup* group_;
  std::function<void(const std::string&)> publish_;

  std::mutex page_mutex_;  // held while a page is collected, so that there is one at a time
  std::mutex mutex_;       // guards all that follows
  std::condition_variable changed_;
  std::map<int, const Recorder*> workers_;
  std::set<int> timed_out_;      // those of workers_ whose wait has ended with an error
  bool collecting_ = false;      // whether a page is under way, which then serves all who ask
  RunMessage::Finding finding_;  // of the last page
  int64_t page_ = 0;             // the number of the page that is being collected
  std::map<int, RunMessage::Description> descriptions_;  // what has come for this page, by process
  int64_t written_ = 0;               // how many pages process 0 has said to be published
  std::vector<std::thread> writers_;  // collect the pages that other processes ask for
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_HANG_REPORT_H_
