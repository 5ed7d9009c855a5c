#include "core/config/dropped_settings.h"

#include <map>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "core/config/fields.h"
#include "core/config/resolve.h"
#include "google/protobuf/text_format.h"

namespace starling {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// The settings of a config by their dotted paths.
class DottedSettings {
 public:
  struct Value {
    std::string text;
    bool is_default = false;
  };

  explicit DottedSettings(const Message& config) { AddFields(config, ""); }

  std::map<std::string, Value> values;
  std::map<std::string, std::string> plugins;  // the selected names, by paths that end in '.'

 private:
  void AddFields(const Message& message, const std::string& prefix) {
    const google::protobuf::Reflection& reflection = *message.GetReflection();
    std::vector<const FieldDescriptor*> fields;
    reflection.ListFields(message, &fields);
    for (const FieldDescriptor* field : fields) {
      const std::string path = absl::StrCat(prefix, field->name());
      if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) {
        AddScalars(message, *field, path);
      } else if (field->is_repeated()) {
        for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
          AddBlock(reflection.GetRepeatedMessage(message, field, i), *field,
                   absl::StrCat(path, "[", i, "]."));
        }
      } else {
        AddBlock(reflection.GetMessage(message, field), *field, path + ".");
      }
    }
  }

  void AddScalars(const Message& message, const FieldDescriptor& field, const std::string& path) {
    const bool is_list = field.is_repeated();
    const int count = is_list ? message.GetReflection()->FieldSize(message, &field) : 1;
    std::vector<std::string> entries(count);
    for (int i = 0; i < count; ++i) {
      google::protobuf::TextFormat::PrintFieldValueToString(message, &field, is_list ? i : -1,
                                                            &entries[i]);
    }
    const std::string text =
        is_list ? absl::StrCat("[", absl::StrJoin(entries, ", "), "]") : entries[0];
    const absl::string_view unquoted = absl::StripSuffix(absl::StripPrefix(text, "\""), "\"");
    values[path] = {text, unquoted == RulesOf(field).default_()};
  }

  void AddBlock(const Message& block, const FieldDescriptor& field, const std::string& prefix) {
    if (IsPlainMessage(field)) AddFields(block, prefix);
    if (!IsPluginRef(field)) return;
    const auto& ref = static_cast<const PluginRef&>(block);
    const FieldRules& rules = RulesOf(field);
    const std::string& name = ref.name().empty() ? rules.default_() : ref.name();
    plugins[prefix] = name;
    if (!ref.name().empty()) values[prefix + "name"] = {name, name == rules.default_()};
    const PluginInfo* info = PluginTable::Global().Find(rules.plugin_kind(), name);
    if (info == nullptr) return;
    const auto config = UnpackedConfig(*info, ref);
    if (config.ok()) AddFields(**config, prefix + "config.");
  }
};

}  // namespace

std::string DroppedSettingsWarning(const Message& before, const Message& after,
                                   const std::string& path) {
  const DottedSettings earlier(before);
  const DottedSettings later(after);
  const std::string block = path + ".";
  const auto has_other_plugin = [&](const std::string& setting) {
    return absl::c_any_of(earlier.plugins, [&](const auto& plugin) {
      const auto name = later.values.find(plugin.first + "name");
      return absl::StartsWith(setting, plugin.first) && name != later.values.end() &&
             name->second.text != plugin.second;
    });
  };
  std::vector<std::string> dropped;
  for (const auto& [setting, value] : earlier.values) {
    if (!absl::StartsWith(setting, block) || later.values.count(setting) > 0) continue;
    if (!value.is_default && !has_other_plugin(setting)) dropped.push_back(setting);
  }
  if (dropped.empty()) return "";
  std::vector<std::string> dotted;
  for (const auto& [setting, value] : later.values) {
    if (absl::StartsWith(setting, block)) dotted.push_back(absl::StrCat(setting, "=", value.text));
  }
  if (dotted.empty()) dotted.push_back(block + "FIELD=VALUE");
  return absl::StrCat("the override of ", path, " replaces the whole block, and drops ",
                      absl::StrJoin(dropped, ", "), "; to keep the rest of the block, set ",
                      absl::StrJoin(dotted, " and "));
}

}  // namespace starling
