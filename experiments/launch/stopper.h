// Stops the run that is under way when signals ask for it.
#ifndef EXPERIMENTS_LAUNCH_STOPPER_H_
#define EXPERIMENTS_LAUNCH_STOPPER_H_

#include <mutex>
#include <string>

#include "experiments/monitor/monitor.h"
#include "experiments/record/run_directory.h"

namespace starling {

// All functions may be called by any thread.
class Stopper {
 public:
  // Tells which run is under way. Both are null between two runs, and `directory` also on processes
  // that do not write the results.
  void Watch(Monitor* monitor, const RunDirectory* directory);

  // Tells the stopper that the run has failed. The launcher then sends signals to the processes. As
  // no user or scheduler has asked for these, they must not mark the run as interrupted.
  void Failed();

  // Tells whether the process may end at once, because it has not begun to train yet.
  void set_can_end_now(bool can);

  // From now on a signal makes only this site leave, after a checkpoint of all.
  void LeaveAlone();

  // The first signal lets all workers finish their step.
  void First(int signal);

  // The second one ends the process at once. All files that were written stay valid.
  [[noreturn]] void Second();

  // Writes hang_report.txt, which begins with `reason`.
  void Report(const std::string& reason);

  // Returns with what the process ends after the first signal: kCtrlCExitCode if the user has
  // stopped it, and otherwise kResumableExitCode.
  int ExitCode() const;

  // Returns whether a signal has come.
  bool requested() const;

 private:
  int StoppedCode() const;

  std::mutex word_mutex_;  // held while the status "interrupted" is written
  bool failed_ = false;
  mutable std::mutex mutex_;
  Monitor* monitor_ = nullptr;
  StopReason reason_ = StopReason::kRequested;
  const RunDirectory* directory_ = nullptr;
  bool can_end_now_ = false, requested_ = false, by_ctrl_c_ = false;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_STOPPER_H_
