// Reads the config of a method for a training loop that its user writes. Such a loop has its own
// model, data, schedule and processes, so only the fields about mixing and updating apply.
#ifndef PYTHON_LOOP_METHOD_H_
#define PYTHON_LOOP_METHOD_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// The input of ReadMethod: the config's source, its overrides and the job's shape.
struct MethodRequest {
  std::optional<std::string> text;  // of a dict; if absent, `file_or_recipe` is read
  std::string file_or_recipe;
  std::vector<std::string> set;  // "path=value"

  int workers = 1;
  int workers_per_node = 1;  // unless the dict or `set` has it
  DType dtype = DType::kF32;
  double script_timeout_seconds = 0;  // the default time limit, if it is longer than Starling's
  bool on_gpu = false;
  bool has_inner = false;          // a torch optimizer takes the place of the config's
  bool groups_have_rates = false;  // each of the script's parameter groups has a learning rate

  // If the processes are one site: how many sites its folder lists. `workers` is then not used.
  int sites = 0;
};

// The config's settings for elastic membership, which are removed from the resolved config.
struct MemberSettings {
  int min_workers = 1;
  std::optional<double> grace_seconds;
  Faults history;  // to replay, or empty
};

// A resolved method config, with the settings that the loop implements itself.
struct LoopMethod {
  Experiment config;  // resolved
  TextLocations locations;
  std::vector<std::string> notes;
  std::string replaced_optimizer;  // of a recipe or a file, if a torch optimizer takes its place
  std::optional<MemberSettings> members;  // at a site, and in a replay
  bool topology_follows_nodes = false;    // A resume on other nodes may thus have another.

  // train.sync_seconds. The config lacks it, because the steps that mix stay those of every_steps,
  // and a worker whose time is up skips ahead to the next one
  // (starling/_stepping/_timed_interval.py).
  std::optional<double> sync_seconds;
};

// A file or recipe describes a whole run, and what it says about model, data, schedule, processes
// and records is left out. In a dict or in `set` these fields are errors. So is, anywhere, a field
// that changes the method and that a loop cannot honour. Without a torch optimizer, the script must
// have chosen one of ours (optimizer_choice.h).
absl::StatusOr<LoopMethod> ReadMethod(const MethodRequest& request);

// Returns the fields of a resolved config on which the meaning of saved state depends.
std::string MethodText(const Experiment& config);

// Returns the same fields as lines such as "mixing.every_steps: 5". Sites compare these lines.
std::vector<std::string> MethodFields(const Experiment& config);

// Returns those of "algorithm", "compressor" and "topology" that are or hold a plug-in in Python.
std::vector<std::string> PartsInPython(const Experiment& config);

// Returns INVALID_ARGUMENT unless state that was saved with the MethodText `saved` fits `config`.
// `ignored` has the paths of further fields on which this method's state does not depend.
absl::Status CheckSameMethod(absl::string_view saved, const Experiment& config,
                             const std::set<std::string>& ignored);

}  // namespace starling

#endif  // PYTHON_LOOP_METHOD_H_
