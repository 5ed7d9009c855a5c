#include "core/config/fields.h"

#include <cmath>
#include <cstdint>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "core/config/error_collector.h"
#include "core/config/nearest.h"
#include "core/config/plugin_ref.pb.h"
#include "core/files/plain_text.h"
#include "google/protobuf/text_format.h"

namespace starling {
namespace {

using google::protobuf::EnumDescriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::TextFormat;

// Keeps the first error message, where protobuf would print all of them.
class FirstTokenError final : public ErrorCollector {
 public:
  void OnError(int /*line*/, int /*column*/, absl::string_view message) override {
    if (message_.empty()) message_ = std::string(message);
  }
  const std::string& message() const { return message_; }

 private:
  std::string message_;
};

std::string Expected(const FieldDescriptor& field) {
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_INT32:
    case FieldDescriptor::CPPTYPE_INT64:
      return "an integer";
    case FieldDescriptor::CPPTYPE_UINT32:
    case FieldDescriptor::CPPTYPE_UINT64:
      return "an integer that is not negative";
    case FieldDescriptor::CPPTYPE_FLOAT:
    case FieldDescriptor::CPPTYPE_DOUBLE:
      return "a number";
    case FieldDescriptor::CPPTYPE_BOOL:
      return "true or false";
    case FieldDescriptor::CPPTYPE_ENUM: {
      std::vector<std::string> names;
      const EnumDescriptor& type = *field.enum_type();
      for (int i = 0; i < type.value_count(); ++i) names.emplace_back(type.value(i)->name());
      return absl::StrCat(names.size() > 1 ? "one of " : "", absl::StrJoin(names, ", "));
    }
    case FieldDescriptor::CPPTYPE_STRING:
      return "a string in quotes";
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return "a block in braces";
  }
  return "";
}

bool IsInteger(const FieldDescriptor& field) {
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_INT32:
    case FieldDescriptor::CPPTYPE_INT64:
    case FieldDescriptor::CPPTYPE_UINT32:
    case FieldDescriptor::CPPTYPE_UINT64:
      return true;
    default:
      return false;
  }
}

// Returns the digits of a whole number that is written as 1e3 or 2.5e6, and any other text as it
// is.
std::string DigitsOf(const std::string& text) {
  constexpr double kMost = int64_t{1} << 53;  // doubles hold all whole numbers up to this one
  double value = 0;
  if (text.find_first_not_of("+-.0123456789eE") != std::string::npos ||
      text.find_first_of("eE") == std::string::npos || !absl::SimpleAtod(text, &value) ||
      std::abs(value) > kMost || value != std::trunc(value)) {
    return text;
  }
  return absl::StrCat(static_cast<int64_t>(value));
}

std::string WithoutQuotes(const std::string& text) {
  const bool quoted =
      text.size() >= 2 && (text[0] == '"' || text[0] == '\'') && text.back() == text[0];
  return quoted ? text.substr(1, text.size() - 2) : text;
}

}  // namespace

const FieldRules& RulesOf(const FieldDescriptor& field) {
  return field.options().GetExtension(rules);
}

bool IsPluginRef(const FieldDescriptor& field) {
  return field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE &&
         field.message_type() == PluginRef::descriptor();
}

bool IsPlainMessage(const FieldDescriptor& field) {
  return field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE && !IsPluginRef(field) &&
         field.message_type()->full_name() != "google.protobuf.Any";
}

std::string ParseScalar(const std::string& text, const FieldDescriptor& field, Message* message) {
  const std::string wrong =
      absl::StrCat("expected ", Expected(field), ", got ", text.empty() ? "nothing" : text);
  std::string plain = IsInteger(field) ? DigitsOf(text) : text;
  // Protobuf reads 016, as `seq -w` writes it, as the octal number 14. Up to 07 both agree.
  const absl::string_view digits = absl::StripPrefix(plain, "-");
  const size_t zeros = digits.find_first_not_of('0');
  if (IsInteger(field) && zeros > 0 && zeros != absl::string_view::npos &&
      digits.find_first_not_of("0123456789") == absl::string_view::npos &&
      (digits.size() > zeros + 1 || digits[zeros] > '7')) {
    return absl::StrCat(text, " would be read as an octal number; leave out the leading zero");
  }
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_ENUM) {
    // A program that writes configs cannot tell an enum from a string, so quotes are allowed.
    plain = WithoutQuotes(text);
    if (field.enum_type()->FindValueByName(plain) == nullptr) return wrong;
  }
  FirstTokenError error;
  TextFormat::Parser parser;
  parser.RecordErrorsTo(&error);
  const bool parsed = parser.ParseFieldValueFromString(plain, &field, message);
  if (absl::StartsWith(error.message(), "Integer out of range") &&
      field.cpp_type() != FieldDescriptor::CPPTYPE_BOOL) {
    return absl::StrCat(text, " does not fit into ", field.type_name());
  }
  // Protobuf reports mistakes inside a token, such as a missing quote, but parses the text anyway.
  if (!parsed || !error.message().empty()) return wrong;
  if (field.type() == FieldDescriptor::TYPE_STRING) {
    // Protobuf would write such a string into an Any, but could not read it back.
    const Reflection& reflection = *message->GetReflection();
    const bool list = field.is_repeated();
    const std::string value =
        list ? reflection.GetRepeatedString(*message, &field,
                                            reflection.FieldSize(*message, &field) - 1)
             : reflection.GetString(*message, &field);
    if (FindNonUtf8(value) != std::string::npos) {
      list ? reflection.RemoveLast(message, &field) : reflection.ClearField(message, &field);
      return "expected text in UTF-8, got other bytes";
    }
  }
  return "";
}

std::string NoSuchField(const google::protobuf::Descriptor& type, absl::string_view name) {
  std::vector<std::string> names;
  for (int i = 0; i < type.field_count(); ++i) {
    if (!RulesOf(*type.field(i)).hidden()) names.emplace_back(type.field(i)->name());
  }
  std::string text =
      absl::StrCat(type.name(), " has no field \"", name, "\"", DidYouMean(name, names),
                   " Fields: ", names.empty() ? "none" : absl::StrJoin(names, ", "));
  if (&type == PluginRef::descriptor()) {
    absl::StrAppend(&text, ". What the plug-in itself takes goes into config");
  }
  return text;
}

std::string WrongConfigType(const PluginInfo& info, absl::string_view given) {
  return absl::StrCat(info.kind, " \"", info.facts.name, "\" takes ",
                      info.default_config->GetDescriptor()->full_name(), ", not ", given);
}

}  // namespace starling
