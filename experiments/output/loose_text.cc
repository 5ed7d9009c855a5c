#include "experiments/output/loose_text.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"

namespace starling {
namespace {

// Each method consumes what it names, and returns false if that is not there.
class LooseReader {
 public:
  explicit LooseReader(absl::string_view text) : rest_(text) {}

  bool End() {
    SkipBlanks();
    return rest_.empty();
  }

  bool Value(int depth, LooseValue* value) {
    constexpr int kDeepest = 100;
    if (depth > kDeepest) return false;
    if (Sign("{")) return Block(depth, "}", value);
    if (Sign("<")) return Block(depth, ">", value);
    if (Sign("[")) return List(depth, value);
    if (!AtQuote()) return Word(&value->text);
    while (AtQuote()) {  // Adjacent strings are one.
      if (!Quoted(&value->text)) return false;
    }
    return true;
  }

 private:
  void SkipBlanks() {
    rest_ = absl::StripLeadingAsciiWhitespace(rest_);
    while (absl::StartsWith(rest_, "#")) {
      rest_.remove_prefix(std::min(rest_.find('\n'), rest_.size()));
      rest_ = absl::StripLeadingAsciiWhitespace(rest_);
    }
  }

  bool Sign(absl::string_view sign) { return !End() && absl::ConsumePrefix(&rest_, sign); }

  bool AtQuote() { return !End() && (rest_[0] == '"' || rest_[0] == '\''); }

  bool Word(std::string* word) {
    SkipBlanks();
    *word = std::string(rest_.substr(0, rest_.find_first_of(" \t\r\n{}[]<>:,;#\"'")));
    rest_.remove_prefix(word->size());
    return !word->empty();
  }

  bool Quoted(std::string* text) {
    size_t end = 1;
    while (end < rest_.size() && rest_[end] != rest_[0]) end += rest_[end] == '\\' ? 2 : 1;
    std::string plain;
    if (end >= rest_.size() || !absl::CUnescape(rest_.substr(1, end - 1), &plain)) return false;
    rest_.remove_prefix(end + 1);
    text->append(plain);
    return true;
  }

  bool List(int depth, LooseValue* list) {
    list->kind = LooseValue::Kind::kList;
    while (!Sign("]")) {
      if (!Value(depth + 1, &list->entries.emplace_back())) return false;
      Sign(",");
    }
    return true;
  }

  bool Block(int depth, absl::string_view end, LooseValue* block) {
    block->kind = LooseValue::Kind::kBlock;
    while (!Sign(end)) {
      LooseValue entry;
      const bool is_type = Sign("[");
      if (!Word(&entry.field) || (is_type && !Sign("]"))) return false;
      Sign(":");
      if (!Value(depth + 1, &entry)) return false;
      if (is_type) {
        block->entries.insert(block->entries.end(), entry.entries.begin(), entry.entries.end());
      } else {
        block->entries.push_back(std::move(entry));
      }
      if (!Sign(",")) Sign(";");
    }
    return true;
  }

  absl::string_view rest_;
};

}  // namespace

std::vector<const LooseValue*> LooseValue::All(absl::string_view name) const {
  std::vector<const LooseValue*> all;
  for (const LooseValue& entry : entries) {
    if (entry.field != name) continue;
    if (entry.kind != Kind::kList) {
      all.push_back(&entry);
      continue;
    }
    for (const LooseValue& inner : entry.entries) all.push_back(&inner);
  }
  return all;
}

std::optional<LooseValue> ParseLooseValue(absl::string_view text) {
  LooseReader reader(text);
  LooseValue value;
  if (!reader.Value(0, &value) || !reader.End()) return std::nullopt;
  return value;
}

}  // namespace starling
