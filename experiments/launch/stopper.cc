#include "experiments/launch/stopper.h"

#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "experiments/launch/launch.h"

namespace starling {

void Stopper::Watch(Monitor* monitor, const RunDirectory* directory) {
  std::lock_guard<std::mutex> lock(mutex_);
  monitor_ = monitor;
  directory_ = directory;
  if (requested_ && monitor_ != nullptr) monitor_->RequestStop(reason_);
}

void Stopper::Failed() {
  std::lock_guard<std::mutex> lock(word_mutex_);
  failed_ = true;
}

void Stopper::set_can_end_now(bool can) {
  std::lock_guard<std::mutex> lock(mutex_);
  can_end_now_ = can;
}

void Stopper::LeaveAlone() {
  std::lock_guard<std::mutex> lock(mutex_);
  reason_ = StopReason::kSiteLeaves;
}

void Stopper::First(int signal) {
  std::lock_guard<std::mutex> lock(mutex_);
  requested_ = true;
  by_ctrl_c_ = signal == SIGINT;
  if (can_end_now_) _exit(StoppedCode());
  std::lock_guard<std::mutex> word_lock(word_mutex_);
  if (failed_) return;
  if (reason_ == StopReason::kSiteLeaves) {
    std::fprintf(stderr, "\nthis site leaves after a checkpoint; the same command rejoins\n");
  } else if (IsLead()) {
    std::fprintf(stderr, "\nstopping after this step; Ctrl-C now stops at once\n");
  }
  if (monitor_ == nullptr) return;
  // The status is written now and not at the end of the step, because a launcher that passes the
  // signal on may kill this process a second later.
  if (directory_ != nullptr) (void)directory_->SetStatus(RunStatus::kInterrupted);
  monitor_->RequestStop(reason_);
}

void Stopper::Report(const std::string& reason) {
  std::lock_guard<std::mutex> lock(mutex_);
  if (monitor_ != nullptr) monitor_->WriteHangReport(reason);
}

void Stopper::Second() {
  std::lock_guard<std::mutex> lock(mutex_);
  std::lock_guard<std::mutex> word_lock(word_mutex_);
  if (directory_ != nullptr && !failed_) {
    // Every record was flushed when it was made, so only the status is missing.
    (void)directory_->SetStatus(RunStatus::kInterrupted);
  }
  _exit(StoppedCode());
}

int Stopper::ExitCode() const {
  std::lock_guard<std::mutex> lock(mutex_);
  return StoppedCode();
}

bool Stopper::requested() const {
  std::lock_guard<std::mutex> lock(mutex_);
  return requested_;
}

int Stopper::StoppedCode() const { return by_ctrl_c_ ? kCtrlCExitCode : kResumableExitCode; }

}  // namespace starling
