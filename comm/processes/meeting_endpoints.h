// Where the workers of a Meeting listen, as files in a directory that all of them share.
#ifndef COMM_PROCESSES_MEETING_ENDPOINTS_H_
#define COMM_PROCESSES_MEETING_ENDPOINTS_H_

#include <map>
#include <set>
#include <string>

#include "absl/status/status.h"

namespace starling {

// Says in `directory` that `worker` listens at `endpoint` of this machine, such as
// "tcp://127.0.0.1:4711". The address 0.0.0.0 stands for all that the machine has.
absl::Status WriteEndpoints(const std::string& directory, int worker, const std::string& endpoint);

// Returns where those of `workers` listen who have said so. These are endpoints as ZeroMQ writes
// them, with spaces between them, such as "tcp://10.0.0.1:4711 tcp://192.168.0.1:4711".
std::map<int, std::string> ReadEndpoints(const std::string& directory,
                                         const std::set<int>& workers);

}  // namespace starling

#endif  // COMM_PROCESSES_MEETING_ENDPOINTS_H_
