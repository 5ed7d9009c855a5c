#include "comm/live/change_text.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace starling {

std::string SitesText(absl::Span<const int> sites) {
  if (sites.empty()) return "no site";
  return absl::StrCat(sites.size() == 1 ? "site " : "sites ", absl::StrJoin(sites, ", "));
}

std::string ChangeText(const live::Entry& entry) {
  const Faults::Change& change = entry.change();
  std::string text = absl::StrCat("from step ", change.at_step(), " on, the members are ",
                                  SitesText(change.worker()));
  if (change.lost_size() > 0) absl::StrAppend(&text, "; lost: ", SitesText(change.lost()));
  for (const Faults::Change::Join& join : change.join()) {
    absl::StrAppend(&text, "; site ", join.worker(), " has its model from site ", join.donor());
  }
  if (change.lost_size() > 0) absl::StrAppend(&text, " (", entry.reason(), ")");
  return text;
}

}  // namespace starling
