#include "core/python/part_names.h"

#include "core/config/resolve.h"
#include "core/plugin_table.h"

namespace starling {

std::string ShownName(const PluginRef& ref) {
  if (ref.name() != kPythonPart) return ref.name();
  // The three kinds have one type of config.
  const PluginInfo* const info = PluginTable::Global().Find("algorithm", kPythonPart);
  if (info == nullptr) return ref.name();
  const auto config = UnpackedConfig(*info, ref);
  if (!config.ok() || (*config)->GetTypeName() != "starling.built_in.PythonPartConfig") {
    return ref.name();
  }
  const std::string make = (*config)->GetReflection()->GetString(
      **config, (*config)->GetDescriptor()->FindFieldByName("make"));
  return make.empty() ? ref.name() : make;
}

}  // namespace starling
