// Prints every documented name of a config, one per line: plug-ins and their aliases, and the path
// of each field and enum value. `starling describe` leaves out nested messages.
#include <iostream>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "cluster/cluster.pb.h"
#include "comm/backends/nccl/nccl.pb.h"
#include "core/config/fields.h"
#include "core/config/plugin_ref.pb.h"
#include "core/plugin_table.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/sweep/sweep.pb.h"
#include "google/protobuf/descriptor.h"

namespace starling {
namespace {

using google::protobuf::Descriptor;

// Names are paths, not message names, because that is what users write. `closed` holds the messages
// that are printed elsewhere or further up the path.
void PrintFields(const std::string& prefix, const Descriptor* message,
                 std::set<const Descriptor*> closed) {
  closed.insert(message);
  for (int i = 0; i < message->field_count(); ++i) {
    const auto* field = message->field(i);
    if (RulesOf(*field).hidden()) continue;
    const std::string path = absl::StrCat(prefix, field->name());
    std::cout << "field " << path << "\n";
    if (const auto* values = field->enum_type()) {
      for (int v = 0; v < values->value_count(); ++v) {
        std::cout << "field " << path << "=" << values->value(v)->name() << "\n";
      }
    }
    if (const auto* nested = field->message_type(); nested && closed.count(nested) == 0) {
      PrintFields(path + ".", nested, closed);
    }
  }
}

void PrintConfig(const std::string& title, const Descriptor* message) {
  PrintFields(title + " ", message, {PluginRef::descriptor(), Experiment::descriptor()});
}

void PrintNames() {
  PrintConfig("experiment", Experiment::descriptor());
  PrintConfig("sweep", Sweep::descriptor());
  PrintConfig("cluster", ClusterSpec::descriptor());
  const PluginTable& table = PluginTable::Global();
  for (const std::string& kind : table.Kinds()) {
    for (const PluginInfo* info : table.List(kind)) {
      std::cout << "plugin " << kind << " " << info->facts.name << "\n";
      for (const std::string& alias : info->facts.aliases) {
        std::cout << "plugin " << kind << " " << alias << "\n";
      }
      PrintConfig(absl::StrCat(kind, " ", info->facts.name), info->default_config->GetDescriptor());
    }
  }
  // Only builds with CUDA register it.
  if (!table.WhyAbsent("backend", "nccl").empty()) {
    std::cout << "plugin backend nccl\n";
    PrintConfig("backend nccl", NcclConfig::descriptor());
  }
}

}  // namespace
}  // namespace starling

int main() {
  starling::PrintNames();
  return 0;
}
