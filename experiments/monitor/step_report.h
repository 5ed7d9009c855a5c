// How the report of a step travels between processes.
#ifndef EXPERIMENTS_MONITOR_STEP_REPORT_H_
#define EXPERIMENTS_MONITOR_STEP_REPORT_H_

#include <cstdint>

#include "experiments/monitor/run_message.pb.h"
#include "experiments/record/reported_step.h"

namespace starling {

RunMessage::Step Encode(int worker, int64_t step, const StepReport& report);
StepReport Decode(const RunMessage::Step& encoded);

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_STEP_REPORT_H_
