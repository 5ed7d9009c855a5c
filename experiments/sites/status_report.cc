#include "experiments/sites/status_report.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "comm/live/change_text.h"
#include "comm/live/rules.h"
#include "core/files/json.h"

namespace starling {
namespace {

constexpr size_t kChangesInText = 20;

// Returns the entries since the latest run has begun.
std::vector<const live::Entry*> EntriesOfRun(const RunView& view, const live::Run& run) {
  std::vector<const live::Entry*> entries;
  for (int64_t n = run.origin().run(); n < view.changes; ++n) {
    const auto& entry = view.log.slot(n).entry;
    if (entry && entry->run().origin().run() == run.origin().run()) entries.push_back(&*entry);
  }
  return entries;
}

// Adds the run's sites that have not answered. Their step is -1 if it is unknown.
std::map<int, live::Pulse> PulsesOfRun(const RunView& view, const live::Run& run) {
  std::map<int, live::Pulse> statuses = view.statuses;
  const auto add = [&](int site, const char* role, int64_t step) {
    if (statuses.count(site) > 0) return;
    statuses[site].set_role(role);
    statuses[site].set_step(step);
  };
  if (view.changes == 0) return statuses;
  for (const auto& [site, place] : view.log.slot(view.changes - 1).entry->place()) {
    const auto& done = view.log.done({site, place.job()});
    const char* const unanswered = view.store_error.empty() ? "silent" : "unknown";
    done.empty() ? add(site, unanswered, -1)
                 : add(site, "stopped", done.begin()->second.step() + 1);
  }
  for (const int site : run.known()) add(site, "absent", -1);
  return statuses;
}

std::string StateOfRun(const RunView& view, const live::Run& run) {
  const auto has = [&](const char* role) {
    return absl::c_any_of(view.statuses,
                          [&](const auto& one) { return one.second.role() == role; });
  };
  if (has("member")) return "running";
  if (has("applying")) return "waiting to start";
  if (!view.store_error.empty() && !run.has_ended_at()) return "unknown";
  return run.has_ended_at() ? "ended" : view.changes > 0 ? "stopped" : "not started";
}

// A folder does not list the sites that were added after it.
std::string NameOfSite(int site, const RunView& view, const SiteFolder& folder) {
  if (site >= 0 && site < folder.sites()) return folder.NameOf(site);
  for (int64_t n = view.changes - 1; n >= 0; --n) {
    const auto& entry = view.log.slot(n).entry;
    if (entry && entry->place().count(site) > 0) return entry->place().at(site).site_name();
  }
  return "";
}

std::string TableOfSites(const RunView& view, const live::Run& run, const SiteFolder& folder) {
  const std::map<int, live::Pulse> statuses = PulsesOfRun(view, run);
  if (statuses.empty()) return "";
  const auto percent = [](bool is_known, double share) {
    return is_known ? absl::StrFormat("%.0f %%", 100 * share) : "-";
  };
  int name_width = 4;
  for (const auto& [site, pulse] : statuses) {
    name_width = std::max(name_width, static_cast<int>(NameOfSite(site, view, folder).size()));
  }
  std::string text =
      absl::StrFormat("\nsite  role             step  training  weight  rejections  %-*s  waits\n",
                      name_width, "name");
  for (const auto& [site, pulse] : statuses) {
    const bool waits = !pulse.waits_for().empty();
    absl::StrAppendFormat(&text, "%4d  %-11s %9s %9s %7s %11s  %-*s", site, pulse.role(),
                          pulse.step() < 0 ? "-" : absl::StrCat(pulse.step()),
                          percent(pulse.has_training_share(), pulse.training_share()),
                          percent(pulse.has_weight(), pulse.weight()),
                          pulse.has_weight() ? absl::StrCat(pulse.rejections()) : "-",
                          waits ? name_width : 0, NameOfSite(site, view, folder));
    if (waits) {
      absl::StrAppendFormat(&text, "  %.0f s for %s", pulse.waited_seconds(), pulse.waits_for());
    }
    text += "\n";
  }
  return text;
}

// A stored entry may have no time.
std::string TimeOfEntry(const live::Entry& entry) {
  if (entry.unix_ms() == 0) return "";
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixMillis(entry.unix_ms()),
                          absl::UTCTimeZone());
}

template <typename Repeated>
Json JsonListOf(const Repeated& items) {
  return Json::array_t(items.begin(), items.end());
}

std::vector<int> JoinersOf(const live::Entry& entry) {
  std::vector<int> sites;
  for (const auto& join : entry.change().join()) sites.push_back(join.worker());
  return sites;
}

}  // namespace

std::string StatusJson(const RunView& view, const SiteFolder& folder) {
  const live::Run run = RunAfter(view.log, view.changes - 1);
  Json json = {{"run_name", run.origin().name()}, {"state", StateOfRun(view, run)},
               {"store_error", view.store_error}, {"members", JsonListOf(run.member())},
               {"sites", Json::array()},          {"changes", Json::array()}};
  for (const auto& [site, pulse] : PulsesOfRun(view, run)) {
    json["sites"].push_back(
        {{"site", site},
         {"name", NameOfSite(site, view, folder)},
         {"weight", pulse.has_weight() ? Json(pulse.weight()) : Json()},
         {"rejections", pulse.has_weight() ? Json(pulse.rejections()) : Json()},
         {"role", pulse.role()},
         {"step", pulse.step() < 0 ? Json() : Json(pulse.step())},
         {"waits_for", pulse.waits_for()},
         {"waits_for_sites", JsonListOf(pulse.awaited())},
         {"waited_seconds", pulse.waited_seconds()},
         {"training_share", pulse.has_training_share() ? Json(pulse.training_share()) : Json()}});
  }
  for (const live::Entry* entry : EntriesOfRun(view, run)) {
    json["changes"].push_back({{"time", TimeOfEntry(*entry)},
                               {"step", entry->change().at_step()},
                               {"members", JsonListOf(entry->change().worker())},
                               {"lost", JsonListOf(entry->change().lost())},
                               {"joined", JoinersOf(*entry)},
                               {"reason", entry->reason()},
                               {"notes", JsonListOf(entry->news())}});
  }
  return JsonText(json, 2) + "\n";
}

std::string StatusText(const RunView& view, const SiteFolder& folder) {
  const live::Run run = RunAfter(view.log, view.changes - 1);
  const std::string& name = run.origin().name();
  std::string text =
      absl::StrCat("run", name.empty() ? "" : absl::StrCat(" \"", name, "\""), ": ",
                   StateOfRun(view, run), "\nmembers: ", SitesText(run.member()), "\n");
  if (!view.store_error.empty()) {
    absl::StrAppend(&text, "The sites cannot be asked, and none can join: ", view.store_error,
                    "\n");
  }
  text += TableOfSites(view, run, folder);
  std::vector<const live::Entry*> entries = EntriesOfRun(view, run);
  if (entries.size() > kChangesInText) {
    absl::StrAppend(&text, "\nThese are the last ", kChangesInText, " of ", entries.size(),
                    " changes; --json has all.");
    entries.erase(entries.begin(), entries.end() - kChangesInText);
  }
  if (view.changes > 0) text += "\ntime                       step  members  change\n";
  for (const live::Entry* entry : entries) {
    std::vector<std::string> parts = {entry->reason().empty() ? SitesText(entry->change().worker())
                                                              : entry->reason()};
    if (const auto joiners = JoinersOf(*entry); !joiners.empty()) {
      parts.push_back(absl::StrCat("joined: ", SitesText(joiners)));
    }
    parts.insert(parts.end(), entry->news().begin(), entry->news().end());
    absl::StrAppendFormat(&text, "%-20s %10d %8d  %s\n", TimeOfEntry(*entry),
                          entry->change().at_step(), entry->change().worker_size(),
                          absl::StrJoin(parts, "; "));
  }
  return text;
}

}  // namespace starling
