#include "data/group_notes.h"

#include <algorithm>
#include <cstddef>
#include <map>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/files/plain_text.h"
#include "data/similar_names.h"

namespace starling {
namespace {

// Notes are single lines of UTF-8, whatever a file holds.
std::string PrintableGroupName(const std::string& name) {
  return FindNonUtf8(name) == absl::string_view::npos ? absl::Utf8SafeCHexEscape(name)
                                                      : absl::CHexEscape(name);
}

std::string FirstOfList(absl::Span<const std::string> items, size_t shown) {
  return absl::StrCat(
      absl::StrJoin(items.subspan(0, shown), ", "),
      items.size() > shown ? absl::StrCat(" and ", items.size() - shown, " more") : "");
}

}  // namespace

std::vector<std::string> NotesOnGroups(absl::string_view source, absl::Span<const int64_t> all,
                                       absl::Span<const int64_t> train,
                                       absl::Span<const std::string> names) {
  if (train.empty()) return {};
  std::map<int64_t, int64_t> trained;
  for (const int64_t group : all) trained[group] = 0;
  for (const int64_t group : train) ++trained[group];
  std::vector<std::string> listed, held_out;
  int64_t least = INT64_MAX, most = 0;
  for (const auto& [group, count] : trained) {
    const std::string name = names.empty() ? absl::StrCat(group) : PrintableGroupName(names[group]);
    if (count == 0) {
      held_out.push_back(name);
      continue;
    }
    listed.push_back(absl::StrCat(name, " (", count, ")"));
    least = std::min(least, count);
    most = std::max(most, count);
  }
  constexpr size_t kGroupsShown = 20, kPairsShown = 5;
  std::vector<std::string> notes = {
      absl::StrCat(source, " has ", trained.size(), trained.size() == 1 ? " group" : " groups",
                   ", with these training examples: ", FirstOfList(listed, kGroupsShown),
                   listed.size() > kGroupsShown
                       ? absl::StrCat("; the smallest has ", least, " and the largest ", most)
                       : "")};
  if (!held_out.empty()) {
    notes.push_back(absl::StrCat("these groups are held out and have no training example: ",
                                 FirstOfList(held_out, kGroupsShown)));
  }
  if (names.empty()) return notes;
  std::vector<int64_t> sizes(names.size());
  for (const int64_t group : all) ++sizes[group];
  std::vector<std::string> pairs;
  for (const auto& [a, b] : SimilarNames(names, sizes)) {
    pairs.push_back(absl::StrCat("\"", PrintableGroupName(names[a]), "\" beside \"",
                                 PrintableGroupName(names[b]), "\""));
  }
  if (!pairs.empty()) {
    notes.push_back(
        absl::StrCat(source, " has nearly equal names, which count as different groups: ",
                     FirstOfList(pairs, kPairsShown), "; if they mean the same, spell them alike"));
  }
  return notes;
}

}  // namespace starling
