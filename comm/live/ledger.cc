#include "comm/live/ledger.h"

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace starling {

std::string LedgerKey(int64_t change, const char* kind) { return absl::StrCat(change, ".", kind); }

std::string LedgerKey(int64_t change, const char* kind, const ProcessName& process) {
  return absl::StrCat(change, ".", kind, ".", process.site, ".", process.job, ".", process.shard);
}

absl::Status Ledger::Add(const std::string& key, const std::string& value, absl::Time now) {
  const std::vector<std::string> words = absl::StrSplit(key, '.');
  int64_t change = 0;
  ProcessName process;
  const bool names_process = words.size() == 5 && absl::SimpleAtoi(words[2], &process.site) &&
                             absl::SimpleAtoi(words[4], &process.shard);
  if (!absl::SimpleAtoi(words[0], &change) || !(names_process || words.size() == 2)) {
    return absl::OkStatus();  // a stray file, or a key of a later release
  }
  const std::string& kind = words[1];
  const auto [known, is_new] = values_.emplace(key, kind == "entry" ? value : "");
  if (!is_new) {
    if (kind != "entry" || known->second == value) return absl::OkStatus();
    return absl::DataLossError(
        "the store has lost its data, and other sites have since decided a change differently");
  }
  Page& page = pages_[change];
  const JobName job(process.site, names_process ? words[3] : "");
  bool parses = true;
  if (kind == "alarm") parses = page.alarm.emplace().ParseFromString(value);
  if (kind == "busy") page.is_busy = true;
  if (kind == "report") parses = page.reports[job][process.shard].ParseFromString(value);
  if (kind == "entry") parses = page.entry.emplace().ParseFromString(value) && !value.empty();
  if (kind == "fed") page.fed[job].insert(process.shard);
  if (kind == "done") parses = done_[job][process.shard].ParseFromString(value);
  if (live::Greetings greetings; names_process && absl::StartsWith(kind, "greet")) {
    parses = greetings.ParseFromString(value);
    for (const auto& to : greetings.open()) page.reaches[{job.second, to, process.shard}] = true;
    for (const auto& to : greetings.closed()) page.reaches[{job.second, to, process.shard}] = false;
  }
  if (!names_process && kind != "alarm" && kind != "busy" && kind != "entry") {
    page.words[kind] = value;
  } else if (kind != "done") {
    page.first_news = std::min(page.first_news, now);
    page.last_news = now;
  }
  return parses ? absl::OkStatus()
                : absl::DataLossError(absl::StrCat("the store's key ", key, " is damaged"));
}

std::optional<int64_t> Ledger::EntryFrom(int64_t change) const {
  for (auto page = pages_.lower_bound(change); page != pages_.end(); ++page) {
    if (page->second.entry) return page->first;
  }
  return std::nullopt;
}

const Ledger::Page& Ledger::page(int64_t change) const {
  static const auto* const empty = new Page;
  const auto found = pages_.find(change);
  return found == pages_.end() ? *empty : found->second;
}

const Ledger::ByShard<live::Done>& Ledger::done(const JobName& job) const {
  static const auto* const nobody = new ByShard<live::Done>;
  const auto found = done_.find(job);
  return found == done_.end() ? *nobody : found->second;
}

}  // namespace starling
