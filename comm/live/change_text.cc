#include "comm/live/change_text.h"

#include <vector>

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
  std::vector<std::string> names;
  for (const int site : change.worker()) {
    const auto place = entry.place().find(site);
    if (place == entry.place().end()) continue;
    const std::string& name = place->second.site_name();
    // Sites that differ only in their ports are easier to tell apart by their numbers.
    if (name.empty() || name.find(':') != std::string::npos) continue;
    names.push_back(absl::StrCat("site ", site, " is ", name));
  }
  if (!names.empty()) absl::StrAppend(&text, "; ", absl::StrJoin(names, ", "));
  return text;
}

std::string MissedEndText(const live::Run& run) {
  const std::string& name = run.origin().name();
  const std::string ending =
      absl::StrCat("the run ", name.empty() ? "" : absl::StrCat("\"", name, "\" "),
                   "has ended at step ", run.has_ended_at() ? run.ended_at() : run.reached(),
                   ", and its model is at ", SitesText(run.member()));
  if (!run.has_ended_at()) {
    return absl::StrCat(ending,
                        ". It was stopped early. To train on, resume it there first. For a new "
                        "run, give another run_name");
  }
  return absl::StrCat(ending, ". To train on, raise the total. For a new run, ",
                      name.empty() ? "load no checkpoint or give a run_name" : "change run_name");
}

}  // namespace starling
