#include "experiments/launch/flags.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/config/nearest.h"
#include "core/files/file_io.h"
#include "experiments/output/columns.h"

namespace starling {
namespace {

const char* TypeOf(const std::string&) { return "string"; }
const char* TypeOf(const std::vector<std::string>&) { return "string"; }
const char* TypeOf(bool) { return "bool"; }
const char* TypeOf(int32_t) { return "int32"; }
const char* TypeOf(int64_t) { return "int64"; }
const char* TypeOf(double) { return "double"; }
template <typename T>
const char* TypeOf(const std::optional<T>&) {
  return TypeOf(T());
}

bool Read(const std::string& text, std::string* value) {
  *value = text;
  return true;
}
bool Read(const std::string& text, std::vector<std::string>* values) {
  values->push_back(text);
  return true;
}
bool Read(const std::string& text, bool* value) { return absl::SimpleAtob(text, value); }
bool Read(const std::string& text, int32_t* value) { return absl::SimpleAtoi(text, value); }
bool Read(const std::string& text, int64_t* value) { return absl::SimpleAtoi(text, value); }
bool Read(const std::string& text, double* value) { return absl::SimpleAtod(text, value); }
template <typename T>
bool Read(const std::string& text, std::optional<T>* value) {
  return Read(text, &value->emplace());
}

std::string TypeName(const Flags::Field& field) {
  return std::visit([](const auto* value) { return TypeOf(*value); }, field);
}

// Sets a field to the value that `text` says. The field stays as it was if `text` is no value of
// its type.
bool Set(const Flags::Field& field, const std::string& text) {
  return std::visit(
      [&](auto* value) {
        auto read = *value;
        if (!Read(text, &read)) return false;
        *value = std::move(read);
        return true;
      },
      field);
}

// A run would make a directory of any word, also of a config or a value that has lost its flag.
bool MayBeDirectory(const std::string& word) {
  if (word.empty() || word == "-") return false;
  std::error_code error;
  const auto status = std::filesystem::status(UserPath(word), error);
  if (std::filesystem::exists(status)) return std::filesystem::is_directory(status);
  return !absl::StrContains(word, '=') && !absl::EndsWith(word, ".textproto") && word != "true" &&
         word != "false";
}

}  // namespace

void Flags::Add(const std::string& name, Field field, const std::string& help,
                const std::string& bare_value) {
  const bool is_bool = std::holds_alternative<bool*>(field);
  flags_.push_back({name, field, help, is_bool ? "true" : bare_value});
}

const Flags::Flag* Flags::Find(absl::string_view name) const {
  for (const Flag& flag : flags_) {
    if (flag.name == name) return &flag;
  }
  return nullptr;
}

const Flags::Flag* Flags::DirectoryFlag(const Verb& verb) const {
  if (verb.words > 0) return nullptr;
  for (const char* name : {"run_dir", "sweep_dir", "site"}) {
    if (const Flag* flag = Find(name)) return flag;
  }
  return nullptr;
}

absl::Status Flags::UnknownFlag(const Verb& verb, const std::string& name) const {
  std::vector<std::string> known;
  for (const Flag& flag : flags_) known.push_back(flag.name);
  known.push_back("help");
  return absl::InvalidArgumentError(absl::StrCat("unknown flag --", name, DidYouMean(name, known),
                                                 " `starling ", verb.name,
                                                 " --help` lists them all"));
}

absl::StatusOr<Arguments> Flags::Parse(const Verb& verb,
                                       const std::vector<std::string>& args) const {
  Arguments result;
  result.spelled_out = args;
  const Flag* const directory = DirectoryFlag(verb);
  std::optional<std::string> directory_word, directory_value;
  for (size_t i = 0; i < args.size(); ++i) {
    absl::string_view arg = args[i];
    if (!absl::StartsWith(arg, "-") || arg == "-") {
      if (directory != nullptr && !directory_word && MayBeDirectory(args[i])) {
        directory_word = args[i];
        result.spelled_out[i] = absl::StrCat("--", directory->name, "=", arg);
        Set(directory->field, args[i]);
      } else {
        result.words.emplace_back(arg);
      }
      continue;
    }
    if (!absl::ConsumePrefix(&arg, "--")) absl::ConsumePrefix(&arg, "-");
    const std::vector<std::string> parts = absl::StrSplit(arg, absl::MaxSplits('=', 1));
    const std::string name = absl::StrReplaceAll(parts[0], {{"-", "_"}});
    if (name == "help" || name == "h") {
      result.help = true;
      continue;
    }
    const Flag* flag = Find(name);
    std::string value;
    if (flag == nullptr) {
      if (parts.size() == 1 && absl::StartsWith(name, "no")) flag = Find(name.substr(2));
      if (flag == nullptr || !std::holds_alternative<bool*>(flag->field)) {
        return UnknownFlag(verb, name);
      }
      value = "false";
    } else if (parts.size() == 2) {
      value = parts[1];
    } else if (!flag->bare_value.empty()) {
      value = flag->bare_value;
    } else if (i + 1 == args.size() || absl::StartsWith(args[i + 1], "--")) {
      return absl::InvalidArgumentError(absl::StrCat("--", name, " needs a value"));
    } else {
      value = args[++i];
    }
    if (flag == directory) directory_value = value;
    if (!Set(flag->field, value)) {
      return absl::InvalidArgumentError(
          absl::StrCat("--", name, "=", value, ": expected ", TypeName(flag->field)));
    }
  }
  if (!result.help && result.words.size() > verb.words) {
    return absl::InvalidArgumentError(
        absl::StrCat(verb.name, " takes no \"", result.words[verb.words], "\"; ", verb.hint));
  }
  if (!result.help && directory_word && directory_value) {
    return absl::InvalidArgumentError(absl::StrCat(verb.name, " takes one directory, but got \"",
                                                   *directory_word, "\" and --", directory->name,
                                                   "=", *directory_value));
  }
  return result;
}

std::string Flags::Help() const {
  std::string text;
  for (const Flag& flag : flags_) {
    std::string shape = absl::StrCat("--", flag.name);
    if (std::holds_alternative<std::vector<std::string>*>(flag.field)) {
      absl::StrAppend(&shape, " PATH=VALUE");
    } else if (!std::holds_alternative<bool*>(flag.field)) {
      const std::string value = TypeName(flag.field) == "string" ? "=TEXT" : "=NUMBER";
      absl::StrAppend(&shape, flag.bare_value.empty() ? value : absl::StrCat("[", value, "]"));
    }
    absl::StrAppend(&text, RowText(shape, flag.help, 27));
  }
  return text;
}

}  // namespace starling
