// The processes of one run as a group. When one of them fails or dies, all others end too, and all
// of them know why.
#ifndef COMM_PROCESSES_PROCESS_GROUP_H_
#define COMM_PROCESSES_PROCESS_GROUP_H_

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "comm/processes/control_channel.h"

namespace starling {

// Thread-safe. Messages name a process by the worker that it runs, such as "worker 3".
class ProcessGroup {
 public:
  // How long a process waits after a failure until the others have ended too.
  static constexpr absl::Duration kGrace = absl::Seconds(3);

  // Process k runs workers[k], or worker k if `workers` is empty. Process 0 leads whatever worker
  // it runs.
  explicit ProcessGroup(std::unique_ptr<ControlChannel> channel, std::vector<int> workers = {});
  ~ProcessGroup();

  int process() const { return channel_->process(); }
  int processes() const { return channel_->processes(); }
  int worker() const { return workers_[process()]; }            // of this process
  const std::vector<int>& workers() const { return workers_; }  // by process

  // Connects the processes. All of them must call this. When the group has a reason to end,
  // `aborted` is called once, either by a thread of the group or by the caller of Abort.
  absl::Status Start(std::function<void(const absl::Status& reason)> aborted,
                     absl::Duration patience);

  // Ends the group for this reason, unless it already has one. If a process dies, the group ends
  // too, with UNAVAILABLE and the name of that process.
  void Abort(const absl::Status& reason);

  bool aborted();

  // Has `failed` called once, when the group gets a reason to end and before the other processes
  // are told, or at once if it already has one. Null ends that.
  void WatchFailure(std::function<void()> failed);

  // Returns whether process 0 has died.
  bool lead_is_lost();

  // Returns the reason to end, or OK if there is none.
  absl::Status reason();

  // Tells the group that this process's workers have ended with the result `own`, and waits until
  // all processes have done so. All of them get the same result: OK, or the error that explains the
  // others (first_cause.h). After a failure nobody waits longer than kGrace.
  absl::Status Finish(const absl::Status& own);

  // Returns what each process has passed as `own`, by process. All must call this equally often,
  // from one thread each, and may do so after Finish too. It fails if the group has a reason to
  // end, if a process is lost, after `patience`, or with the error of `check`, which it calls ten
  // times a second under the group's lock.
  absl::StatusOr<std::vector<std::string>> AllGather(
      const std::string& own, absl::Duration patience,
      const std::function<absl::Status()>& check = nullptr);

  // Messages between the lead, which is process 0, and the others. Whoever runs the group may use
  // them. `listener` gets one message at a time. As long as there is none, messages are kept.
  void Listen(std::function<void(int from, const std::string& message)> listener);
  void Tell(int to, absl::string_view message);
  void TellAll(absl::string_view message);

  // The same for the backend, whose messages are kept apart from those above.
  void ListenAsBackend(std::function<void(int from, const std::string& message)> listener);
  void TellAsBackend(int to, absl::string_view message);

  // The same for the copies of a run's record on disks that the processes do not share.
  void ListenAsRecord(std::function<void(int from, const std::string& message)> listener);
  void TellAsRecord(int to, absl::string_view message);

  // Tells all other processes that a slow transfer advances. Their workers may be waiting for one
  // that waits for it. Call WatchProgress before Start.
  void TellProgress();
  void WatchProgress(std::function<void()> advanced) { advanced_ = std::move(advanced); }

 private:
  struct Audience {
    void Listen(std::function<void(int, const std::string&)> now);
    void Deliver(int from, std::string message);

    std::mutex mutex;  // held while the listener runs
    std::function<void(int, const std::string&)> listener;
    std::vector<std::pair<int, std::string>> kept;
  };

  void OnMessage(int from, const std::string& message);
  void OnLost(int process, const std::string& who, const std::string& how);
  void OnAbort(const absl::Status& reason);
  void OnEnd(int process, const absl::Status& status);

  std::unique_ptr<ControlChannel> channel_;
  std::vector<int> workers_;  // by process
  std::function<void(const absl::Status&)> aborted_;
  std::function<void()> advanced_;

  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<absl::Status> reason_;  // why the group must end
  std::vector<bool> ended_;             // by process; outside the lead only ended_[0] is used
  std::vector<absl::Status> errors_;    // in the order in which the lead has heard of them
  std::optional<absl::Status> result_;  // of the whole group
  bool lead_is_lost_ = false;
  absl::Status lost_;                                // names the first process that has died
  std::map<int, std::string> gathered_;              // by sender, for the current AllGather
  absl::Time failed_ = absl::InfiniteFuture();       // when reason_ came
  absl::Time next_progress_ = absl::InfinitePast();  // before which TellProgress sends nothing

  std::mutex failure_mutex_;  // held while failure_ is called
  std::function<void()> failure_;

  Audience above_, backend_, record_;
};

}  // namespace starling

#endif  // COMM_PROCESSES_PROCESS_GROUP_H_
