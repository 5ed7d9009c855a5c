#include "core/config/paths.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "core/config/fields.h"
#include "core/config/path.pb.h"
#include "core/config/plugin_ref.pb.h"
#include "core/config/resolve.h"
#include "core/plugin_table.h"
#include "google/protobuf/descriptor.h"

namespace starling {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// Each of these functions returns whether a path was changed.
bool VisitIn(Message* message, const std::string& prefix, const PathVisitor& visit);

bool VisitPlugin(const std::string& kind, const std::string& place, const PathVisitor& visit,
                 PluginRef* plugin) {
  const PluginInfo* info = PluginTable::Global().Find(kind, plugin->name());
  if (info == nullptr) return false;
  const auto config = UnpackedConfig(*info, *plugin);
  if (!config.ok() || !VisitIn(config->get(), place + ".config.", visit)) return false;
  plugin->mutable_config()->PackFrom(**config);
  return true;
}

// `index` is -1 for a field that is no list.
bool VisitValue(const FieldDescriptor& field, int index, const std::string& place,
                const PathVisitor& visit, Message* message) {
  const Reflection& reflection = *message->GetReflection();
  const bool list = index >= 0;
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
    Message* child = list ? reflection.MutableRepeatedMessage(message, &field, index)
                          : reflection.MutableMessage(message, &field);
    if (IsPluginRef(field)) {
      return VisitPlugin(RulesOf(field).plugin_kind(), place, visit,
                         static_cast<PluginRef*>(child));
    }
    return IsPlainMessage(field) && VisitIn(child, place + ".", visit);
  }
  if (!field.options().GetExtension(is_path)) return false;
  const std::string before = list ? reflection.GetRepeatedString(*message, &field, index)
                                  : reflection.GetString(*message, &field);
  std::string path = before;
  visit(place, &path);
  if (path == before) return false;
  if (list) {
    reflection.SetRepeatedString(message, &field, index, path);
  } else if (path.empty()) {
    reflection.ClearField(message, &field);
  } else {
    reflection.SetString(message, &field, path);
  }
  return true;
}

bool VisitIn(Message* message, const std::string& prefix, const PathVisitor& visit) {
  const Reflection& reflection = *message->GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(*message, &fields);
  bool changed = false;
  for (const FieldDescriptor* field : fields) {
    const std::string place = prefix + std::string(field->name());
    if (!field->is_repeated()) {
      changed |= VisitValue(*field, -1, place, visit, message);
      continue;
    }
    for (int i = 0; i < reflection.FieldSize(*message, field); ++i) {
      changed |= VisitValue(*field, i, absl::StrCat(place, "[", i, "]"), visit, message);
    }
  }
  return changed;
}

}  // namespace

void VisitPaths(Message* config, const PathVisitor& visit) { VisitIn(config, "", visit); }

}  // namespace starling
