#include "experiments/monitor/overhead_meter.h"

#include <algorithm>
#include <utility>

#include "experiments/monitor/socket_bytes.h"

namespace starling {

OverheadMeter::Account OverheadMeter::Enter(Account account) {
  const int64_t sent = comm_->bytes_sent(Traffic::kMeasurement);
  untaken_.*account_ += sent - std::exchange(charged_, sent);
  return std::exchange(account_, account);
}

OverheadBytes OverheadMeter::Take() {
  Enter(account_);
  if (monitor_->has_processes()) {
    on_sockets_ += TakeSocketBytes();
    const int64_t payload = comm_->bytes_sent(Traffic::kTraining) - restored_ + charged_;
    // If messages go over shared memory or InfiniBand, only the reports are known.
    const int64_t beyond = std::max(on_sockets_ - payload, monitor_->report_bytes());
    untaken_.control += beyond - std::exchange(beyond_payload_, beyond);
  }
  return std::exchange(untaken_, {});
}

}  // namespace starling
