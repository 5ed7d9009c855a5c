#include "experiments/output/short_values.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "experiments/output/loose_text.h"

namespace starling {
namespace {

constexpr size_t kLongestWithAllOptions = 40;

// Returns the last part of a path. That of a home directory is a user's name, and becomes "~".
std::string WithoutFolders(absl::string_view path) {
  const bool is_fraction = path.find_first_not_of("0123456789./") == absl::string_view::npos &&
                           !path.empty() && absl::ascii_isdigit(path[0]);
  if (is_fraction) return std::string(path);
  const std::vector<absl::string_view> parts = absl::StrSplit(path, '/', absl::SkipEmpty());
  if (parts.empty()) return std::string(path);
  const absl::string_view parent = parts.size() > 1 ? parts[parts.size() - 2] : "";
  const bool is_home = parent == "home" || absl::EqualsIgnoreCase(parent, "users");
  if (parts.back()[0] == '~' || (is_home && !absl::StrContains(parts.back(), '.'))) return "~";
  return std::string(parts.back());
}

// Whether `text` is Python, such as Net(width=64), in which a slash may also divide.
bool IsPythonCall(absl::string_view text) {
  const size_t open = text.find('(');
  if (open == 0 || open == absl::string_view::npos) return false;
  if (text[open - 1] == ' ' || absl::StrContains(text.substr(0, open), '/')) return false;
  return absl::EndsWith(text, ")") || text.find_first_of("'\"", open) != absl::string_view::npos;
}

// Removes the folders from the strings in an expression.
std::string ShortExpression(absl::string_view text) {
  std::string call;
  for (size_t at = 0; at < text.size(); ++at) {
    const char sign = text[at];
    call += sign;
    if (sign != '\'' && sign != '"') continue;
    size_t end = at + 1;
    while (end < text.size() && text[end] != sign) end += text[end] == '\\' ? 2 : 1;
    call += WithoutFolders(text.substr(at + 1, end - at - 1));
    call += sign;
    at = end;
  }
  return call;
}

std::string ShortScalar(absl::string_view text) {
  return IsPythonCall(text) ? ShortExpression(text) : WithoutFolders(text);
}

// A value as a head with options, such as "gossip" and "order=ATC".
struct HeadAndOptions {
  std::string head;
  std::vector<std::pair<std::string, std::string>> options;  // the path of the field, and its text

  std::string Text() const {
    std::vector<std::string> texts;
    for (const auto& [path, text] : options) {
      if (!absl::c_linear_search(texts, text)) texts.push_back(text);
    }
    const std::string list = absl::StrJoin(texts, ", ");
    if (head.empty() || list.empty()) return head + list;
    return absl::StrCat(head, absl::EndsWith(head, ")") ? " (" : "(", list, ")");
  }
};

bool NamesAPlugin(const LooseValue& value) {
  return value.All("name").size() == 1 &&
         absl::c_all_of(value.entries, [](const LooseValue& entry) {
           return entry.field == "name" || entry.field == "config";
         });
}

HeadAndOptions TakeApart(const LooseValue& value);

void AddOptionsOf(const LooseValue& block, const std::string& path, HeadAndOptions* to) {
  std::set<std::string> fields;
  for (const LooseValue& entry : block.entries) {
    if (!fields.insert(entry.field).second) continue;
    std::vector<std::string> texts;
    int blocks = 0;
    for (const LooseValue* value : block.All(entry.field)) {
      if (value->kind == LooseValue::Kind::kBlock && !NamesAPlugin(*value)) {
        AddOptionsOf(*value, absl::StrCat(path, entry.field, blocks++, "."), to);
      } else {
        texts.push_back(TakeApart(*value).Text());
      }
    }
    if (texts.empty()) continue;
    const std::string text =
        texts.size() == 1 ? texts[0] : absl::StrCat("[", absl::StrJoin(texts, ", "), "]");
    to->options.emplace_back(path + entry.field, absl::StrCat(entry.field, "=", text));
  }
}

// A plug-in in Python is known by the expression that makes it.
void NameByExpression(const LooseValue& config, HeadAndOptions* parts) {
  for (const char* field : {"make", "net", "train"}) {
    const std::vector<const LooseValue*> found = config.All(field);
    if (found.empty()) continue;
    parts->head = ShortExpression(found[0]->text);
    const auto is_told = [&](const auto& option) {
      return option.first == field || option.first == "file" || option.first == "test" ||
             option.first == "validation";
    };
    auto& options = parts->options;
    options.erase(std::remove_if(options.begin(), options.end(), is_told), options.end());
    return;
  }
}

HeadAndOptions TakeApart(const LooseValue& value) {
  HeadAndOptions parts;
  if (value.kind == LooseValue::Kind::kScalar) {
    parts.head = ShortScalar(value.text);
  } else if (value.kind == LooseValue::Kind::kList) {
    std::vector<std::string> texts;
    texts.reserve(value.entries.size());
    for (const LooseValue& entry : value.entries) texts.push_back(TakeApart(entry).Text());
    parts.head = absl::StrCat("[", absl::StrJoin(texts, ", "), "]");
  } else if (!NamesAPlugin(value)) {
    AddOptionsOf(value, "", &parts);
  } else {
    parts.head = ShortScalar(value.All("name")[0]->text);
    for (const LooseValue* config : value.All("config")) {
      AddOptionsOf(*config, "", &parts);
      if (parts.head == "python") NameByExpression(*config, &parts);
    }
  }
  return parts;
}

// Returns the short forms of `values`, which `shorts` has for each one, with numbers behind equal
// ones.
std::vector<std::string> Disambiguated(const std::vector<std::string>& values,
                                       const std::map<std::string, std::string>& shorts) {
  std::map<std::string, int> uses, numbered;
  for (const auto& [value, text] : shorts) ++uses[text];
  std::map<std::string, std::string> given;
  std::vector<std::string> texts;
  for (const std::string& value : values) {
    const auto [place, is_new] = given.emplace(value, shorts.at(value));
    std::string& text = place->second;
    if (is_new && uses[text] > 1) {
      int& number = numbered[text];
      const std::string stem = text;
      do {
        text = absl::StrCat(stem, " (", ++number, ")");
      } while (uses.count(text) > 0);
    }
    texts.push_back(text);
  }
  return texts;
}

std::string ShortName(absl::string_view name) {
  if (IsPythonCall(name) && name.find_first_of("'\"") != absl::string_view::npos) {
    return ShortExpression(name);
  }
  for (size_t at = 0; at < name.size(); ++at) {
    if (at > 0 && !absl::StrContains(" =:,([", name[at - 1])) continue;
    const absl::string_view rest = name.substr(at), word = rest.substr(0, rest.find_first_of(" ="));
    const size_t slash = word.rfind('/'), dot = word.rfind('.');
    if (slash == absl::string_view::npos || word == "/") continue;
    const bool has_extension = dot != absl::string_view::npos && dot > slash &&
                               dot + 1 < word.size() && absl::ascii_isalpha(word[dot + 1]);
    if (has_extension || absl::StrContains("/~.", word[0])) {
      return absl::StrCat(name.substr(0, at), WithoutFolders(rest));
    }
  }
  return std::string(name);
}

}  // namespace

std::vector<std::string> ShortValues(const std::vector<std::string>& values) {
  std::map<std::string, std::map<std::string, HeadAndOptions>> by_head;
  std::map<std::string, std::string> shorts;
  for (const std::string& value : values) {
    const std::optional<LooseValue> parsed = ParseLooseValue(value);
    // --set takes a string without quotes too, and then a '#' begins no comment.
    if (!parsed || !absl::StrContains("{<[\"'", absl::StripLeadingAsciiWhitespace(value)[0])) {
      shorts[value] = ShortScalar(value);
      continue;
    }
    HeadAndOptions parts = TakeApart(*parsed);
    auto& kin = by_head[parts.head];
    kin[value] = std::move(parts);
  }
  for (const auto& [head, kin] : by_head) {
    std::map<std::pair<std::string, std::string>, size_t> uses;
    for (const auto& [value, parts] : kin) {
      for (const auto& option : parts.options) ++uses[option];
    }
    for (const auto& [value, parts] : kin) {
      HeadAndOptions shown{head, {}};
      for (const auto& option : parts.options) {
        if (uses[option] < kin.size()) shown.options.push_back(option);
      }
      const bool shows_all = kin.size() == 1 && parts.Text().size() <= kLongestWithAllOptions;
      std::string text = shows_all || shown.Text().empty() ? parts.Text() : shown.Text();
      shorts[value] = text.empty() ? "default" : std::move(text);
    }
  }
  return Disambiguated(values, shorts);
}

std::vector<std::string> ShortNames(const std::vector<std::string>& names) {
  std::map<std::string, std::string> shorts;
  for (const std::string& name : names) shorts[name] = ShortName(name);
  return Disambiguated(names, shorts);
}

}  // namespace starling
