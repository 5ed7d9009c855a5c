#include "core/python/part_arguments.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/python/part_names.h"

namespace starling {
namespace {

using TwoParts = std::pair<absl::string_view, absl::string_view>;

bool IsPythonName(absl::string_view text) {
  const auto is_letter = [](char c) { return absl::ascii_isalnum(c) || c == '_'; };
  return !text.empty() && !absl::ascii_isdigit(text[0]) && absl::c_all_of(text, is_letter);
}

TwoParts AroundEquals(absl::string_view text) {
  const TwoParts parts = absl::StrSplit(text, absl::MaxSplits('=', 1));
  return {absl::StripAsciiWhitespace(parts.first), absl::StripAsciiWhitespace(parts.second)};
}

std::string PythonLiteral(absl::string_view value) {
  if (value == "true" || value == "True") return "True";
  if (value == "false" || value == "False") return "False";
  if (value == "inf" || value == "-inf") return absl::StrCat("float('", value, "')");
  const auto is_in_word = [](char c) {
    return absl::ascii_isalnum(c) || absl::StrContains("_-./ ", c);
  };
  const bool is_word = IsPythonName(value.substr(0, 1)) && absl::c_all_of(value, is_in_word);
  return is_word && value != "None" ? absl::StrCat("'", value, "'") : std::string(value);
}

// Splits at the commas outside brackets and strings. Returns nothing if those are not balanced.
std::optional<std::vector<std::string>> SplitArguments(absl::string_view text) {
  std::vector<std::string> arguments(1);
  int depth = 0;
  char quote = 0;
  bool is_escaped = false;
  for (const char c : text) {
    if (quote != 0) {
      if (c == quote && !is_escaped) quote = 0;
      is_escaped = c == '\\' && !is_escaped;
    } else if (c == '"' || c == '\'') {
      quote = c;
    } else if (absl::StrContains("([{", c)) {
      ++depth;
    } else if (absl::StrContains(")]}", c)) {
      if (--depth < 0) return std::nullopt;
    } else if (c == ',' && depth == 0) {
      arguments.emplace_back();
      continue;
    }
    arguments.back() += c;
  }
  if (depth != 0 || quote != 0) return std::nullopt;
  for (std::string& argument : arguments) absl::StripAsciiWhitespace(&argument);
  if (arguments.back().empty()) arguments.pop_back();
  return arguments;
}

}  // namespace

std::optional<PythonCall> PythonCall::Parse(absl::string_view text) {
  TwoParts parts = absl::StrSplit(absl::StripAsciiWhitespace(text), absl::MaxSplits('(', 1));
  if (parts.first.empty() || !absl::ConsumeSuffix(&parts.second, ")")) return std::nullopt;
  auto arguments = SplitArguments(parts.second);
  if (!arguments) return std::nullopt;
  PythonCall call;
  call.function_ = std::string(parts.first);
  call.arguments_ = *std::move(arguments);
  return call;
}

std::string PythonCall::Get(absl::string_view keyword) const {
  for (const std::string& argument : arguments_) {
    const auto [name, value] = AroundEquals(argument);
    if (name == keyword) return std::string(value);
  }
  return "";
}

void PythonCall::Set(absl::string_view keyword, absl::string_view value) {
  const auto is_it = [&](const std::string& one) { return AroundEquals(one).first == keyword; };
  const auto found = absl::c_find_if(arguments_, is_it);
  std::string& argument = found == arguments_.end() ? arguments_.emplace_back() : *found;
  argument = absl::StrCat(keyword, "=", PythonLiteral(value));
}

std::string PythonCall::text() const {
  return absl::StrCat(function_, "(", absl::StrJoin(arguments_, ", "), ")");
}

std::optional<PartArgument> PartArgumentAt(const google::protobuf::Message& config,
                                           absl::string_view path) {
  const TwoParts parts =
      absl::StrSplit(absl::StripAsciiWhitespace(path), absl::MaxSplits(".config.", 1));
  const auto [part, keyword] = parts;
  if (!IsPythonName(keyword) || keyword == "file" || keyword == "make") return std::nullopt;
  const google::protobuf::Message* message = &config;
  for (const absl::string_view name : absl::StrSplit(part, '.')) {
    const auto* field = message->GetDescriptor()->FindFieldByName(std::string(name));
    if (field == nullptr || field->is_repeated() || field->message_type() == nullptr)
      return std::nullopt;
    message = &message->GetReflection()->GetMessage(*message, field);
  }
  if (message->GetDescriptor() != PluginRef::descriptor()) return std::nullopt;
  auto call = PythonCall::Parse(ShownName(static_cast<const PluginRef&>(*message)));
  if (!call) return std::nullopt;
  return PartArgument{absl::StrCat(part, ".config.make"), *std::move(call), std::string(keyword)};
}

std::string AsAssignmentOfField(const google::protobuf::Message& config,
                                absl::string_view assignment) {
  const auto [path, value] = AroundEquals(assignment);
  std::optional<PartArgument> argument = PartArgumentAt(config, path);
  if (!argument || value.empty()) return std::string(assignment);
  argument->call.Set(argument->keyword, value);
  return absl::StrCat(argument->path_of_make, "=\"", absl::CEscape(argument->call.text()), "\"");
}

}  // namespace starling
