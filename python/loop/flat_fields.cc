#include "python/loop/flat_fields.h"

#include <memory>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "google/protobuf/any.pb.h"
#include "google/protobuf/text_format.h"

namespace starling {
namespace {

using ::google::protobuf::FieldDescriptor;
using ::google::protobuf::Message;

// Returns null unless `message` is an Any of a known type.
std::unique_ptr<Message> ContentOfAny(const Message& message) {
  const auto* const any = dynamic_cast<const google::protobuf::Any*>(&message);
  if (any == nullptr) return nullptr;
  const std::string name = any->type_url().substr(any->type_url().rfind('/') + 1);
  const auto* type =
      google::protobuf::DescriptorPool::generated_pool()->FindMessageTypeByName(name);
  if (type == nullptr) return nullptr;
  std::unique_ptr<Message> content(
      google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
  if (!any->UnpackTo(content.get())) return nullptr;
  return content;
}

// Repeated numbers are one value, and repeated strings one each.
std::vector<std::string> PrintedValues(const Message& message, const FieldDescriptor* field) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  const int count = field->is_repeated() ? message.GetReflection()->FieldSize(message, field) : 1;
  std::vector<std::string> values(count);
  for (int i = 0; i < count; ++i) {
    printer.PrintFieldValueToString(message, field, field->is_repeated() ? i : -1, &values[i]);
  }
  if (!field->is_repeated() || field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) return values;
  return {absl::StrCat("[", absl::StrJoin(values, ", "), "]")};
}

void AddFlatFields(const Message& message, const std::string& prefix, std::vector<FlatField>* all) {
  if (const auto content = ContentOfAny(message)) {
    AddFlatFields(*content, prefix, all);
    return;
  }
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    const std::string path = absl::StrCat(prefix, field->name());
    if (field->message_type() == nullptr) {
      for (const std::string& value : PrintedValues(message, field)) {
        all->push_back({field, path, value});
      }
    } else if (field->is_repeated()) {
      for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
        AddFlatFields(reflection.GetRepeatedMessage(message, field, i), path + ".", all);
      }
    } else {
      AddFlatFields(reflection.GetMessage(message, field), path + ".", all);
    }
  }
}

}  // namespace

std::vector<FlatField> FlatFields(const Message& message) {
  std::vector<FlatField> all;
  AddFlatFields(message, "", &all);
  return all;
}

}  // namespace starling
