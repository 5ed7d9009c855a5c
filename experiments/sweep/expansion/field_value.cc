#include "experiments/sweep/expansion/field_value.h"

#include <cmath>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/config/fields.h"
#include "core/config/resolve.h"
#include "core/plugin_table.h"
#include "core/python/part_arguments.h"
#include "experiments/plan/migration/removed_fields.h"
#include "google/protobuf/text_format.h"
#include "google/protobuf/wrappers.pb.h"

namespace starling {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using Halves = std::pair<absl::string_view, absl::string_view>;

// `index` is -1 for a field that is no list.
const Message& Child(const Message& message, const FieldDescriptor& field, int index) {
  return index < 0 ? message.GetReflection()->GetMessage(message, &field)
                   : message.GetReflection()->GetRepeatedMessage(message, &field, index);
}

std::string TextOf(const Message& message, const FieldDescriptor& field, int index) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (field.is_repeated() && index < 0) {
    std::vector<std::string> entries(reflection.FieldSize(message, &field));
    for (size_t i = 0; i < entries.size(); ++i) {
      entries[i] = TextOf(message, field, static_cast<int>(i));
    }
    return absl::StrCat("[", absl::StrJoin(entries, ", "), "]");
  }
  if (index < 0 && !reflection.HasField(message, &field)) return "";
  if (IsPluginRef(field)) return static_cast<const PluginRef&>(Child(message, field, index)).name();
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING && index < 0) {
    return reflection.GetString(message, &field);
  }
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  printer.SetExpandAny(true);
  std::string text;
  printer.PrintFieldValueToString(message, &field, index, &text);
  return field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE ? absl::StrCat("{ ", text, "}")
                                                              : text;
}

}  // namespace

FieldValue ReadField(const Message& config, absl::string_view path) {
  if (const auto argument = PartArgumentAt(config, path)) {
    return {nullptr, argument->call.Get(argument->keyword)};
  }
  const Halves steps = absl::StrSplit(absl::StripAsciiWhitespace(path), absl::MaxSplits('.', 1));
  const Halves step = absl::StrSplit(steps.first, absl::MaxSplits('[', 1));
  const FieldDescriptor* field = config.GetDescriptor()->FindFieldByName(std::string(step.first));
  if (field == nullptr) return {};
  int index = -1;
  if (!step.second.empty() &&
      (!field->is_repeated() || !absl::SimpleAtoi(absl::StripSuffix(step.second, "]"), &index) ||
       index < 0 || index >= config.GetReflection()->FieldSize(config, field))) {
    return {};
  }
  absl::string_view rest = steps.second;
  if (rest.empty()) return {field, TextOf(config, *field, index)};
  if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) return {};
  if (field->is_repeated() && index < 0) return {};
  const Message& child = Child(config, *field, index);
  if (!IsPluginRef(*field) || !absl::ConsumePrefix(&rest, "config.")) return ReadField(child, rest);
  const auto& plugin = static_cast<const PluginRef&>(child);
  const FieldRules& rules = RulesOf(*field);
  const PluginInfo* info = PluginTable::Global().Find(
      rules.plugin_kind(), plugin.name().empty() ? rules.default_() : plugin.name());
  if (info == nullptr) return {};
  const auto unpacked = UnpackedConfig(*info, plugin);
  FieldValue value = unpacked.ok() ? ReadField(**unpacked, rest) : FieldValue{};
  const absl::string_view successor = SuccessorOfPath(path);
  return value.field == nullptr && !successor.empty() ? ReadField(config, successor) : value;
}

absl::StatusOr<const FieldDescriptor*> FieldOfRange(const Message& config, absl::string_view path,
                                                    double min, double max) {
  const auto argument = PartArgumentAt(config, path);
  if (!argument) return ReadField(config, path).field;
  const FieldDescriptor* const real = google::protobuf::DoubleValue::descriptor()->field(0);
  if (min != std::floor(min) || max != std::floor(max) || max - min <= 1) return real;
  const std::string value = argument->call.Get(argument->keyword);
  if (value.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the range of ", path, " may be of integers or of real numbers; say which by passing ",
        argument->keyword, "=", min, " or ", argument->keyword, "=", min, ".0 in ",
        argument->call.text()));
  }
  int64_t whole = 0;
  return absl::SimpleAtoi(value, &whole) ? google::protobuf::Int64Value::descriptor()->field(0)
                                         : real;
}

bool HoldsIntegers(const FieldDescriptor& field) {
  const FieldDescriptor::CppType type = field.cpp_type();
  return type == FieldDescriptor::CPPTYPE_INT32 || type == FieldDescriptor::CPPTYPE_INT64 ||
         type == FieldDescriptor::CPPTYPE_UINT32 || type == FieldDescriptor::CPPTYPE_UINT64;
}

}  // namespace starling
