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

// A store that reports no error may still be sending a long history.
constexpr absl::Duration kStoreErrorTimeout = absl::Seconds(5),
                         kStoreReadTimeout = absl::Minutes(2);

bool HaveAllAnswered(const RunView& view) {
  const auto is_accounted_for = [&](int site, const std::string& job) {
    return view.statuses.count(site) > 0 || !view.log.done({site, job}).empty();
  };
  for (const auto& [job, shards] : view.log.slot(view.changes).reports) {
    if (!is_accounted_for(job.first, job.second)) return false;
  }
  if (view.changes == 0) return true;
  const MembershipLog::Slot& last = view.log.slot(view.changes - 1);
  return absl::c_all_of(last.reports, [&](const auto& report) {
    const auto& [site, job] = report.first;
    const bool should_continue =
        last.entry->place().count(site) + last.entry->closed_port().count(job) > 0;
    return !should_continue || is_accounted_for(site, job);
  });
}

std::pair<bool, int64_t> RecencyOf(const RunView& view) {
  return {!view.statuses.empty(),
          view.changes == 0 ? -1 : view.log.slot(view.changes - 1).entry->unix_ms()};
}

}  // namespace

RunObserver::RunObserver(std::unique_ptr<WriteOnceStore> store) : store_(std::move(store)) {
  WriteOnceStore::Listener listener;
  listener.on_keys = [this](const StoreKeys& keys) {
    const std::lock_guard<std::mutex> lock(mutex_);
    keys_.insert(keys.begin(), keys.end());
    has_keys_ = true;
    error_.clear();
    wakeup_.notify_all();
  };
  listener.on_error = [this](const absl::Status& error) {
    const std::lock_guard<std::mutex> lock(mutex_);
    error_ = std::string(error.message());
    wakeup_.notify_all();
  };
  store_->Listen(std::move(listener));
}

bool RunObserver::Await(absl::Duration timeout, const std::function<bool()>& is_done) {
  std::unique_lock<std::mutex> lock(mutex_);
  return wakeup_.wait_for(lock, absl::ToChronoMilliseconds(timeout), is_done);
}

absl::Status RunObserver::AwaitStore(const std::function<bool()>& is_done) {
  Await(kStoreReadTimeout, [&] { return is_done() || !error_.empty(); });
  if (Await(kStoreErrorTimeout, is_done)) return absl::OkStatus();
  const std::lock_guard<std::mutex> lock(mutex_);
  return absl::UnavailableError(
      absl::StrCat(error_.empty() ? "the store does not answer" : error_,
                   ". If no site trains, `starling store` starts the store"));
}

absl::StatusOr<RunView> RunObserver::ViewOf(const std::string& prefix) {
  const std::lock_guard<std::mutex> lock(mutex_);
  RunView view;
  view.prefix = prefix;
  for (const auto& [key, value] : keys_) {
    if (!absl::StartsWith(key, prefix)) continue;
    RETURN_IF_ERROR(view.log.Add(key.substr(prefix.size()), value, absl::Now()));
  }
  while (const auto entry = view.log.EntryFrom(view.changes)) view.changes = *entry + 1;
  return view;
}

absl::StatusOr<RunView> RunObserver::Query(absl::Duration timeout) {
  RETURN_IF_ERROR(AwaitStore([this] { return has_keys_; }));
  ASSIGN_OR_RETURN(const std::string id, RandomWord());
  std::vector<RunView> views;
  for (const char* prefix : {"", kTrainLogPrefix}) {
    ASSIGN_OR_RETURN(views.emplace_back(), ViewOf(prefix));
    if (!HaveAllAnswered(views.back())) store_->Put(absl::StrCat(prefix, kAskPrefix, id), "1");
  }
  Await(timeout, [&] {
    for (RunView& view : views) {
      const std::string start = absl::StrCat(view.prefix, kAnswerPrefix, id, ".");
      for (auto key = keys_.lower_bound(start);
           key != keys_.end() && absl::StartsWith(key->first, start); ++key) {
        if (live::Pulse pulse; pulse.ParseFromString(key->second))
          view.statuses[pulse.site()] = pulse;
      }
    }
    return absl::c_all_of(views, HaveAllAnswered);
  });
  const std::lock_guard<std::mutex> lock(mutex_);
  for (RunView& view : views) {
    if (HaveAllAnswered(view)) continue;
    const bool was_asked = keys_.count(absl::StrCat(view.prefix, kAskPrefix, id)) > 0;
    view.store_error =
        was_asked || !error_.empty() ? error_ : "the store has not completed a write";
  }
  return std::move(RecencyOf(views[1]) > RecencyOf(views[0]) ? views[1] : views[0]);
}

absl::Status RunObserver::GiveUp(const RunView& view) {
  if (!view.store_error.empty()) return absl::UnavailableError(view.store_error);
  const auto is_member = [](const auto& pulse) { return pulse.second.role() == "member"; };
  if (!view.log.slot(view.changes).alarm || view.statuses.empty() ||
      absl::c_any_of(view.statuses, is_member)) {
    return absl::FailedPreconditionError(
        "no site waits to start or resume a run; `starling status` shows what the sites do");
  }
  const std::string key = view.prefix + LogKey(view.changes, kGiveUpKey);
  store_->Put(key, "1");
  return AwaitStore([&] { return keys_.count(key) > 0; });
}

}  // namespace starling
