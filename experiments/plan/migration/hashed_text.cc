#include "experiments/plan/migration/hashed_text.h"

#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "experiments/plan/migration/removed_fields.h"

namespace starling {
namespace {

// Both texts come from PrintText, so the lines that they share are equal and in the same order.
void RestoreLinesOfAlgorithm(absl::string_view stored, std::string* printed) {
  constexpr char kOpening[] = "\nalgorithm {\n";
  const size_t begin = stored.find(kOpening);
  size_t at = printed->find(kOpening);
  if (begin == absl::string_view::npos || at == std::string::npos) return;
  ++at;
  for (const absl::string_view line : absl::StrSplit(stored.substr(begin + 1), '\n')) {
    if (line == "}") return;
    const std::string whole = absl::StrCat(line, "\n");
    if (printed->compare(at, whole.size(), whole) != 0) {
      const absl::string_view name = absl::StripAsciiWhitespace(line.substr(0, line.find(':')));
      if (!IsRemovedFromAnAlgorithm(name)) continue;
      printed->insert(at, whole);
    }
    at += whole.size();
  }
}

}  // namespace

std::string HashedTextOfRun(std::string printed, absl::string_view stored) {
  RestoreLinesOfAlgorithm(stored, &printed);
  // Format 1 had this field, always with these values.
  printed.insert(printed.find("\ntrain {") + 1,
                 "compression {\n  name: \"none\"\n  per: TENSOR\n}\n");
  return printed;
}

std::string HashedTextOfSweep(absl::string_view printed) {
  return absl::StrReplaceAll(printed, {{"\narm {\n  name:", "\narm {\n  label:"}});
}

std::string ComparedTextOfSweep(absl::string_view printed) {
  return absl::StrReplaceAll(printed, {{" revision: 2 }", " }"}});
}

}  // namespace starling
