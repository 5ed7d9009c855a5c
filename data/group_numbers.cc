#include "data/group_numbers.h"

#include <map>
#include <set>

#include "absl/strings/str_cat.h"

namespace starling {

std::vector<int64_t> NumberedAsIn(const NamedGroups& train, const NamedGroups& other,
                                  const std::string& source, std::vector<std::string>* notes) {
  const auto name_of = [](const NamedGroups& groups, int64_t number) {
    return groups.names.empty() ? absl::StrCat(number) : groups.names[number];
  };
  const std::set<int64_t> used(train.of_example.begin(), train.of_example.end());
  std::map<std::string, int64_t> numbers;
  for (const int64_t number : used) numbers[name_of(train, number)] = number;
  std::vector<int64_t> groups;
  groups.reserve(other.of_example.size());
  int64_t unused = 0;
  std::vector<std::string> unknown;
  for (const int64_t number : other.of_example) {
    while (used.count(unused) > 0) ++unused;
    const auto [found, is_new] = numbers.emplace(name_of(other, number), unused);
    if (is_new) {
      ++unused;
      unknown.push_back(found->first);
    }
    groups.push_back(found->second);
  }
  if (!unknown.empty()) {
    notes->push_back(absl::StrCat(source, " has groups that group_by lacks (", unknown.size(),
                                  ", such as \"", unknown[0],
                                  "\"); their examples are no worker's own"));
  }
  return groups;
}

}  // namespace starling
