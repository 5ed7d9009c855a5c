#include "experiments/plan/migration/earlier_defaults.h"

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "core/config/fields.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/plugin_table.h"
#include "core/status.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/util/message_differencer.h"

namespace starling {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

absl::string_view FieldName(const FieldDescriptor& field) {
  return absl::StripPrefix(field.full_name(), "starling.");
}

bool IsSet(const Message& message, const FieldDescriptor& field) {
  const Reflection& reflection = *message.GetReflection();
  return field.is_repeated() ? reflection.FieldSize(message, &field) > 0
                             : reflection.HasField(message, &field);
}

// Returns a message of the type of `like` in which only `field` is set.
std::unique_ptr<Message> WithOnly(const Message& like, const FieldDescriptor& field,
                                  absl::string_view value) {
  std::unique_ptr<Message> message(like.New());
  CHECK_OK(ParseText(absl::StrCat(field.name(), ": ", value), FieldName(field), message.get()));
  return message;
}

// Calls `change` with each message in `field`; for a plug-in, with its config.
void ChangeChildren(const FieldDescriptor& field, const std::function<void(Message*)>& change,
                    Message* message) {
  if (!IsPlainMessage(field) && !IsPluginRef(field)) return;
  const Reflection& reflection = *message->GetReflection();
  const int count = field.is_repeated() ? reflection.FieldSize(*message, &field)
                                        : static_cast<int>(IsSet(*message, field));
  for (int i = 0; i < count; ++i) {
    Message* child = field.is_repeated() ? reflection.MutableRepeatedMessage(message, &field, i)
                                         : reflection.MutableMessage(message, &field);
    if (IsPlainMessage(field)) {
      change(child);
      continue;
    }
    auto* plugin = static_cast<PluginRef*>(child);
    const FieldRules& rules = RulesOf(field);
    const PluginInfo* info = PluginTable::Global().Find(
        rules.plugin_kind(), plugin->name().empty() ? rules.default_() : plugin->name());
    if (info == nullptr) continue;
    const auto config = UnpackedConfig(*info, *plugin);
    if (!config.ok()) continue;  // Resolve reports it.
    change(config->get());
    if (plugin->has_config() || (*config)->ByteSizeLong() > 0) {
      plugin->mutable_config()->PackFrom(**config);
    }
  }
}

}  // namespace

void FillDefaultsOf(int format, Message* config, absl::Span<const FieldChange> changes) {
  const Reflection& reflection = *config->GetReflection();
  for (int i = 0; i < config->GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor& field = *config->GetDescriptor()->field(i);
    const bool is_open = !IsSet(*config, field) && field.real_containing_oneof() == nullptr;
    const FieldChange* change = ChangeAfter(format, FieldName(field), changes);
    if (is_open && change != nullptr && !change->before.empty()) {
      config->MergeFrom(*WithOnly(*config, field, change->before));
    }
    // Resolve would create a message or default plug-in that is left out, with today's defaults.
    const bool is_implied =
        is_open && !field.is_repeated() && (IsPlainMessage(field) || IsPluginRef(field));
    if (is_implied) reflection.MutableMessage(config, &field);
    ChangeChildren(
        field, [&](Message* child) { FillDefaultsOf(format, child, changes); }, config);
    if (is_implied && reflection.GetMessage(*config, &field).ByteSizeLong() == 0) {
      reflection.ClearField(config, &field);
    }
  }
}

void OmitFieldsAddedAfter(int format, Message* config, absl::Span<const FieldChange> changes) {
  const Reflection& reflection = *config->GetReflection();
  const auto omit = [&](Message* child) { OmitFieldsAddedAfter(format, child, changes); };
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(*config, &fields);
  for (const FieldDescriptor* field : fields) {
    ChangeChildren(*field, omit, config);
    if (!IsAddedAfter(format, FieldName(*field), changes)) continue;
    const absl::string_view before = ChangeAfter(format, FieldName(*field), changes)->before;
    bool is_as_before = IsPlainMessage(*field) && !field->is_repeated() &&
                        reflection.GetMessage(*config, field).ByteSizeLong() == 0;
    if (!before.empty()) {
      const std::unique_ptr<Message> earlier = WithOnly(*config, *field, before);
      FillDefaultsOf(format, earlier.get(), changes);
      Resolve(earlier.get());  // Its problems are those of the other fields.
      ChangeChildren(*field, omit, earlier.get());
      is_as_before = google::protobuf::util::MessageDifferencer().CompareWithFields(
          *config, *earlier, {field}, {field});
    }
    if (is_as_before) reflection.ClearField(config, field);
  }
}

}  // namespace starling
