// The deprecated header comm/launch_environment.h.
#ifndef TOOLS_DEPRECATED_LAUNCH_ENVIRONMENT_H_
#define TOOLS_DEPRECATED_LAUNCH_ENVIRONMENT_H_

#include <functional>

#include "absl/status/statusor.h"
#include "comm/processes/launch_environment.h"

namespace starling {

// Decides by the environment variables alone, which `get` looks up.
inline absl::StatusOr<LaunchEnvironment> ReadLaunchEnvironment(
    const std::function<const char*(const char* name)>& get) {
  return ReadLaunchEnvironment(
      ProcessOrigin{get, [](const char* /*name*/) { return 0; }, [] { return false; }});
}

}  // namespace starling

#endif  // TOOLS_DEPRECATED_LAUNCH_ENVIRONMENT_H_
