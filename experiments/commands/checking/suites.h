// Runs the conformance suites inside the program, on one plug-in.
#ifndef EXPERIMENTS_COMMANDS_CHECKING_SUITES_H_
#define EXPERIMENTS_COMMANDS_CHECKING_SUITES_H_

#include <functional>
#include <string>

#include "absl/strings/string_view.h"
#include "core/config/plugin_ref.pb.h"

namespace starling {

struct CheckedPlugin {
  std::string kind;  // "algorithm", "topology" or "compressor"
  PluginRef ref;
  std::string config;     // that of `ref`, in protobuf's text format
  bool unbiased = false;  // what a compressor promises
};

struct TestVerdict {
  static constexpr char kOk[] = "OK", kSkipped[] = "SKIPPED", kFailed[] = "FAILED";

  std::string test;
  absl::string_view outcome;  // one of the above
  std::string reason;         // of the skip, or the first failure
};

// Calls `report` after each test. An algorithm or compressor must be one that can be made. A
// process can call this once.
void RunSuite(const CheckedPlugin& plugin, const std::function<void(const TestVerdict&)>& report);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_CHECKING_SUITES_H_
