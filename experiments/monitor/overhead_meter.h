// Counts what one worker sends beside the messages of its method, and what for.
#ifndef EXPERIMENTS_MONITOR_OVERHEAD_METER_H_
#define EXPERIMENTS_MONITOR_OVERHEAD_METER_H_

#include <cstdint>

#include "comm/communicator.h"
#include "experiments/monitor/monitor.h"
#include "experiments/record/run_result.h"

namespace starling {

// Only the worker's own thread may use it.
class OverheadMeter {
 public:
  using Account = int64_t OverheadBytes::*;

  // Neither is owned.
  OverheadMeter(const Communicator* comm, const Monitor* monitor)
      : comm_(comm), monitor_(monitor) {}

  // Messages of Traffic::kMeasurement count as control, except while one of these lives.
  class Scope {
   public:
    Scope(OverheadMeter* meter, Account account) : meter_(meter), before_(meter->Enter(account)) {}
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;
    ~Scope() { meter_->Enter(before_); }

   private:
    OverheadMeter* const meter_;
    const Account before_;
  };

  // Says that the communicator's count of training bytes so far has come from a checkpoint.
  void NoteRestored() { restored_ = comm_->bytes_sent(Traffic::kTraining); }

  // Returns the bytes since the last call. Where workers are processes, control also has all that
  // the kernel has sent over TCP beyond the payload of messages.
  OverheadBytes Take();

 private:
  Account Enter(Account account);  // returns the one before

  const Communicator* const comm_;
  const Monitor* const monitor_;
  Account account_ = &OverheadBytes::control;
  OverheadBytes untaken_;
  int64_t charged_ = 0;  // of Traffic::kMeasurement
  int64_t restored_ = 0;
  int64_t on_sockets_ = 0, beyond_payload_ = 0;  // at the last Take
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_OVERHEAD_METER_H_
