#include "experiments/sites/status_report.h"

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
    done.empty() ? add(site, "silent", -1) : add(site, "stopped", done.begin()->second.step() + 1);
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
  return run.has_ended_at() ? "ended" : view.changes > 0 ? "stopped" : "not started";
}

// Releases have recorded no time.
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

std::string StatusJson(const RunView& view) {
  const live::Run run = RunAfter(view.log, view.changes - 1);
  Json json = {{"run_name", run.origin().name()},
               {"state", StateOfRun(view, run)},
               {"members", JsonListOf(run.member())},
               {"sites", Json::array()},
               {"changes", Json::array()}};
  for (const auto& [site, pulse] : PulsesOfRun(view, run)) {
    json["sites"].push_back(
        {{"site", site},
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

std::string StatusText(const RunView& view) {
  const live::Run run = RunAfter(view.log, view.changes - 1);
  const std::string& name = run.origin().name();
  std::string text =
      absl::StrCat("run", name.empty() ? "" : absl::StrCat(" \"", name, "\""), ": ",
                   StateOfRun(view, run), "\nmembers: ", SitesText(run.member()), "\n");
  const std::map<int, live::Pulse> statuses = PulsesOfRun(view, run);
  if (!statuses.empty()) text += "\nsite  role             step  training  waits\n";
  for (const auto& [site, pulse] : statuses) {
    absl::StrAppendFormat(&text, "%4d  %-11s %9s", site, pulse.role(),
                          pulse.step() < 0 ? "-" : absl::StrCat(pulse.step()));
    const std::string share = absl::StrFormat("%.0f %%", 100 * pulse.training_share());
    absl::StrAppendFormat(&text, " %9s", pulse.has_training_share() ? share : "-");
    if (!pulse.waits_for().empty()) {
      absl::StrAppendFormat(&text, "  %.0f s for %s", pulse.waited_seconds(), pulse.waits_for());
    }
    text += "\n";
  }
  if (view.changes > 0) text += "\ntime                       step  members  change\n";
  for (const live::Entry* entry : EntriesOfRun(view, run)) {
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
