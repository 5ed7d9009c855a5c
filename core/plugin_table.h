// The list of all plug-ins of every kind that are linked into this program. It holds what configs,
// `starling list` and error messages need to know about a plug-in, but not its C++ type
// (core/registry.h).
#ifndef CORE_PLUGIN_TABLE_H_
#define CORE_PLUGIN_TABLE_H_

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "google/protobuf/message.h"

namespace starling {

struct PluginFacts {
  std::string name;                       // snake_case, the paper's short name
  std::string summary;                    // one line for `starling list`
  std::string source = {};                // paper or definition; may be empty
  std::vector<std::string> aliases = {};  // other accepted names
  std::string limits = {};  // legal worlds in words ("workers a power of two"); may be empty
};

struct PluginInfo {
  std::string kind;
  PluginFacts facts;
  // The config without defaults filled in. It lives as long as the program.
  const google::protobuf::Message* default_config;
};

// All plug-ins that are linked into this program. Thread-safe.
class PluginTable {
 public:
  static PluginTable& Global();

  // Adds a plug-in, and returns whether it was added. A user's plug-in takes a name or an alias
  // from one whose config is in the package starling.built_in, so that a release breaks no program
  // by adding a plug-in. Any other name that a kind has twice is a mistake in the build, and
  // CHECK-fails.
  bool Add(PluginInfo info);

  // Names a plug-in that exists in Starling but not in this program, so that users who ask for it
  // learn the reason. `why` continues a sentence about the plug-in: "needs a program built with
  // ...".
  bool AddAbsent(absl::string_view kind, absl::string_view name, absl::string_view why);

  // Returns the plug-in of this name or alias, or null if there is none. A '-' in `name` counts as
  // '_'.
  const PluginInfo* Find(absl::string_view kind, absl::string_view name) const;

  // Returns why this program cannot have the plug-in, as AddAbsent was told, or nothing if nobody
  // has told it a reason.
  std::string WhyAbsent(absl::string_view kind, absl::string_view name) const;

  // As Find, but with an error instead of null: INVALID_ARGUMENT says why the plug-in is absent, or
  // names the most similar registered name and lists all of them.
  absl::StatusOr<const PluginInfo*> Get(absl::string_view kind, absl::string_view name) const;

  std::vector<std::string> Kinds() const;                             // sorted
  std::vector<const PluginInfo*> List(absl::string_view kind) const;  // sorted by name

 private:
  mutable std::mutex mutex_;
  std::map<std::string, std::map<std::string, std::unique_ptr<PluginInfo>>, std::less<>> kinds_;
  std::map<std::pair<std::string, std::string>, std::string> absent_;  // (kind, name): why
};

}  // namespace starling

#endif  // CORE_PLUGIN_TABLE_H_
