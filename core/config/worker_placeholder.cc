#include "core/config/worker_placeholder.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/config/resolve.h"
#include "core/plugin_table.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"

namespace starling {
namespace {

using ::google::protobuf::FieldDescriptor;
using ::google::protobuf::Message;

bool Replace(const std::string& number, std::string* text) {
  for (const char* binding : {"for worker", " worker in ", "lambda worker", "format(worker"}) {
    if (absl::StrContains(*text, binding)) return false;
  }
  return absl::StrReplaceAll({{"{worker}", number}}, text) > 0;
}

// `index` is -1 for a field that is no list.
bool ReplaceAt(const FieldDescriptor* field, int index, const std::string& number, Message* in);

bool ReplaceIn(const std::string& number, Message* message) {
  const auto& reflection = *message->GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(*message, &fields);
  bool found = false;
  for (const FieldDescriptor* field : fields) {
    const int count = field->is_repeated() ? reflection.FieldSize(*message, field) : 1;
    for (int i = 0; i < count; ++i) {
      found = ReplaceAt(field, field->is_repeated() ? i : -1, number, message) || found;
    }
  }
  return found;
}

bool ReplaceAt(const FieldDescriptor* field, int index, const std::string& number, Message* in) {
  const auto& reflection = *in->GetReflection();
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
    return ReplaceIn(number, index < 0 ? reflection.MutableMessage(in, field)
                                       : reflection.MutableRepeatedMessage(in, field, index));
  }
  if (field->type() != FieldDescriptor::TYPE_STRING) return false;
  std::string text = index < 0 ? reflection.GetString(*in, field)
                               : reflection.GetRepeatedString(*in, field, index);
  if (!Replace(number, &text)) return false;
  if (index < 0) {
    reflection.SetString(in, field, std::move(text));
  } else {
    reflection.SetRepeatedString(in, field, index, std::move(text));
  }
  return true;
}

bool FillIn(int worker, PluginRef* dataset) {
  const PluginInfo* info = PluginTable::Global().Find("dataset", dataset->name());
  if (info == nullptr) return false;
  const auto config = UnpackedConfig(*info, *dataset);
  if (!config.ok() || !ReplaceIn(absl::StrCat(worker), config->get())) return false;
  dataset->mutable_config()->PackFrom(**config);
  return true;
}

}  // namespace

bool HasWorkerPlaceholder(const PluginRef& dataset) {
  if (!absl::StrContains(dataset.config().value(), "{worker}")) return false;
  PluginRef copy = dataset;
  return FillIn(0, &copy);
}

PluginRef ForWorker(PluginRef dataset, int worker) {
  FillIn(worker, &dataset);
  return dataset;
}

}  // namespace starling
