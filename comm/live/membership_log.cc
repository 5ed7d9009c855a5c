#include "comm/live/membership_log.h"

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace starling {
namespace {

// A stored entry need not record its run. It then knows only its own members and step.
bool ParseEntry(const std::string& value, MembershipLog::Slot* slot) {
  live::Entry& entry = slot->entry.emplace();
  if (value.empty() || !entry.ParseFromString(value)) return false;
  slot->tells_stop_from_end = entry.has_run();
  if (!entry.has_run()) {
    *entry.mutable_run()->mutable_member() = entry.change().worker();
    entry.mutable_run()->set_reached(entry.change().at_step());
  }
  return true;
}

}  // namespace

std::string LogKey(int64_t change, const char* kind) { return absl::StrCat(change, ".", kind); }

std::string LogKey(int64_t change, const char* kind, const ProcessName& process) {
  return absl::StrCat(change, ".", kind, ".", process.site, ".", process.job, ".", process.shard);
}

absl::Status MembershipLog::Add(const std::string& key, const std::string& value, absl::Time now) {
  const std::vector<std::string> words = absl::StrSplit(key, '.');
  int64_t change = 0;
  ProcessName process;
  const bool names_process = words.size() == 5 && absl::SimpleAtoi(words[2], &process.site) &&
                             absl::SimpleAtoi(words[4], &process.shard);
  if (!absl::SimpleAtoi(words[0], &change) || !(names_process || words.size() == 2)) {
    return absl::OkStatus();  // a stray file
  }
  const std::string& kind = words[1];
  const auto [known, is_new] = values_.emplace(key, kind == "entry" ? value : "");
  if (!is_new) {
    if (kind != "entry" || known->second == value) return absl::OkStatus();
    return absl::DataLossError(
        "the store has lost its data, and other sites have since decided a change differently");
  }
  Slot& slot = slots_[change];
  const JobName job(process.site, names_process ? words[3] : "");
  bool parses = true;
  if (kind == "alarm") parses = slot.alarm.emplace().ParseFromString(value);
  if (kind == "busy") slot.is_busy = true;
  if (kind == "report") parses = slot.reports[job][process.shard].ParseFromString(value);
  if (kind == "entry") parses = ParseEntry(value, &slot);
  if (kind == "fed") slot.caught_up[job].insert(process.shard);
  if (kind == "done") parses = done_[job][process.shard].ParseFromString(value);
  if (live::Greetings probe_results; names_process && absl::StartsWith(kind, "greet")) {
    parses = probe_results.ParseFromString(value);
    for (const auto& to : probe_results.open())
      slot.reaches[{job.second, to, process.shard}] = true;
    for (const auto& to : probe_results.closed())
      slot.reaches[{job.second, to, process.shard}] = false;
  }
  if (!names_process && kind != "alarm" && kind != "busy" && kind != "entry") {
    slot.published[kind] = value;
  } else if (kind != "done") {
    slot.first_update = std::min(slot.first_update, now);
    slot.last_update = now;
  }
  return parses ? absl::OkStatus()
                : absl::DataLossError(absl::StrCat("the store's key ", key, " is damaged"));
}

std::optional<int64_t> MembershipLog::EntryFrom(int64_t change) const {
  for (auto slot = slots_.lower_bound(change); slot != slots_.end(); ++slot) {
    if (slot->second.entry) return slot->first;
  }
  return std::nullopt;
}

const MembershipLog::Slot& MembershipLog::slot(int64_t change) const {
  static const auto* const empty = new Slot;
  const auto found = slots_.find(change);
  return found == slots_.end() ? *empty : found->second;
}

const MembershipLog::ByShard<live::Done>& MembershipLog::done(const JobName& job) const {
  static const auto* const nobody = new ByShard<live::Done>;
  const auto found = done_.find(job);
  return found == done_.end() ? *nobody : found->second;
}

}  // namespace starling
