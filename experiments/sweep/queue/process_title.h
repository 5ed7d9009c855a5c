// What `ps` and `pkill -f` see of a forked process, which would otherwise be its parent's command.
#ifndef EXPERIMENTS_SWEEP_QUEUE_PROCESS_TITLE_H_
#define EXPERIMENTS_SWEEP_QUEUE_PROCESS_TITLE_H_

#include <string>
#include <vector>

namespace starling {

// Shows `command` in /proc/PID/cmdline, unless the kernel was built without checkpoint and restore.
// No other thread may allocate memory meanwhile.
void SetProcessTitle(const std::vector<std::string>& command);

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_QUEUE_PROCESS_TITLE_H_
