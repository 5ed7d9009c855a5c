#include "comm/live/observer.h"

#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/processes/names.h"
#include "core/status.h"

namespace starling {
namespace {

// A store that reports no trouble may still be sending a long history.
constexpr absl::Duration kTroublePatience = absl::Seconds(5), kReadingPatience = absl::Minutes(2);

bool HaveAllAnswered(const RunView& view) {
  const auto is_accounted_for = [&](int site, const std::string& job) {
    return view.pulses.count(site) > 0 || !view.ledger.done({site, job}).empty();
  };
  for (const auto& [job, shards] : view.ledger.page(view.changes).reports) {
    if (!is_accounted_for(job.first, job.second)) return false;
  }
  if (view.changes == 0) return true;
  const Ledger::Page& last = view.ledger.page(view.changes - 1);
  return absl::c_all_of(last.reports, [&](const auto& report) {
    const auto& [site, job] = report.first;
    const bool goes_on = last.entry->place().count(site) + last.entry->closed_port().count(job) > 0;
    return !goes_on || is_accounted_for(site, job);
  });
}

std::pair<bool, int64_t> RecencyOf(const RunView& view) {
  return {!view.pulses.empty(),
          view.changes == 0 ? -1 : view.ledger.page(view.changes - 1).entry->unix_ms()};
}

}  // namespace

RunObserver::RunObserver(std::unique_ptr<OnceStore> store) : store_(std::move(store)) {
  OnceStore::Listener listener;
  listener.on_keys = [this](const StoreKeys& keys) {
    const std::lock_guard<std::mutex> lock(mutex_);
    keys_.insert(keys.begin(), keys.end());
    has_keys_ = true;
    trouble_.clear();
    news_.notify_all();
  };
  listener.on_trouble = [this](const absl::Status& trouble) {
    const std::lock_guard<std::mutex> lock(mutex_);
    trouble_ = std::string(trouble.message());
    news_.notify_all();
  };
  store_->Listen(std::move(listener));
}

bool RunObserver::Await(absl::Duration patience, const std::function<bool()>& is_done) {
  std::unique_lock<std::mutex> lock(mutex_);
  return news_.wait_for(lock, absl::ToChronoMilliseconds(patience), is_done);
}

absl::Status RunObserver::AwaitStore(const std::function<bool()>& is_done) {
  Await(kReadingPatience, [&] { return is_done() || !trouble_.empty(); });
  if (Await(kTroublePatience, is_done)) return absl::OkStatus();
  const std::lock_guard<std::mutex> lock(mutex_);
  return absl::UnavailableError(
      absl::StrCat(trouble_.empty() ? "the store does not answer" : trouble_,
                   ". If no site trains, `starling store` starts the store"));
}

absl::StatusOr<RunView> RunObserver::ViewOf(const std::string& prefix) {
  const std::lock_guard<std::mutex> lock(mutex_);
  RunView view;
  view.prefix = prefix;
  for (const auto& [key, value] : keys_) {
    if (!absl::StartsWith(key, prefix)) continue;
    RETURN_IF_ERROR(view.ledger.Add(key.substr(prefix.size()), value, absl::Now()));
  }
  while (const auto entry = view.ledger.EntryFrom(view.changes)) view.changes = *entry + 1;
  return view;
}

absl::StatusOr<RunView> RunObserver::Look(absl::Duration patience) {
  RETURN_IF_ERROR(AwaitStore([this] { return has_keys_; }));
  ASSIGN_OR_RETURN(const std::string id, RandomWord());
  std::vector<RunView> views;
  for (const char* prefix : {"", kTrainLedger}) {
    ASSIGN_OR_RETURN(views.emplace_back(), ViewOf(prefix));
    if (!HaveAllAnswered(views.back())) store_->Put(absl::StrCat(prefix, kAskPrefix, id), "1");
  }
  Await(patience, [&] {
    for (RunView& view : views) {
      const std::string start = absl::StrCat(view.prefix, kAnswerPrefix, id, ".");
      for (auto key = keys_.lower_bound(start);
           key != keys_.end() && absl::StartsWith(key->first, start); ++key) {
        if (live::Pulse pulse; pulse.ParseFromString(key->second))
          view.pulses[pulse.site()] = pulse;
      }
    }
    return absl::c_all_of(views, HaveAllAnswered);
  });
  return std::move(views[RecencyOf(views[1]) > RecencyOf(views[0])]);
}

absl::Status RunObserver::GiveUp(const RunView& view) {
  const auto is_member = [](const auto& pulse) { return pulse.second.role() == "member"; };
  if (!view.ledger.page(view.changes).alarm || view.pulses.empty() ||
      absl::c_any_of(view.pulses, is_member)) {
    return absl::FailedPreconditionError(
        "no site waits to start or resume a run; `starling status` shows what the sites do");
  }
  const std::string key = view.prefix + LedgerKey(view.changes, kGiveUpWord);
  store_->Put(key, "1");
  return AwaitStore([&] { return keys_.count(key) > 0; });
}

}  // namespace starling
