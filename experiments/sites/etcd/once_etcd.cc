#include "experiments/sites/etcd/once_etcd.h"

#include <condition_variable>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/etcd/founding.h"
#include "experiments/sites/repeater.h"

namespace starling {
namespace {

constexpr char kOncePrefix[] = "once/", kAfterOncePrefix[] = "once0";
constexpr size_t kWritesPerTransaction = 32;  // etcd allows 128 operations, nested ones included
constexpr int kKeysPerPage = 1000;            // a few megabytes

// Outlasts an election, and the short first tries of EtcdClient::Call.
constexpr absl::Duration kOncePatience = absl::Seconds(5);

// A watch that has not brought a written key by then is at a member that lags or is frozen.
constexpr absl::Duration kLongestEcho = absl::Seconds(3);

Json AllOnceKeys() {
  return {{"key", absl::Base64Escape(kOncePrefix)},
          {"range_end", absl::Base64Escape(kAfterOncePrefix)}};
}

Json OnceKeysBetween(const std::string& first, const std::string& end) {
  return {{"key", absl::Base64Escape(kOncePrefix + first)},
          {"range_end", absl::Base64Escape(kOncePrefix + end)}};
}

Json NumberedOnceKeys(const std::string& prefix) {
  return OnceKeysBetween(prefix + "0", prefix + ":");
}

Json PutUnlessCreated(const std::string& key, const std::string& value) {
  const std::string name = absl::Base64Escape(kOncePrefix + key);
  Json transaction;
  transaction["compare"][0] = {
      {"key", name}, {"target", "CREATE"}, {"result", "EQUAL"}, {"create_revision", "0"}};
  transaction["success"][0]["request_put"] = {{"key", name}, {"value", absl::Base64Escape(value)}};
  return {{"request_txn", transaction}};
}

// May throw Json::exception. The gateway leaves an empty value out.
void AddOnceKey(const Json& entry, StoreKeys* keys) {
  std::string key, value;
  absl::Base64Unescape(entry.at("key").get<std::string>(), &key);
  absl::Base64Unescape(entry.value("value", ""), &value);
  keys->emplace(absl::StripPrefix(key, kOncePrefix), std::move(value));
}

// May throw Json::exception. The gateway writes 64-bit numbers as strings.
absl::StatusOr<int64_t> RevisionIn(const Json& text) {
  int64_t revision = 0;
  if (absl::SimpleAtoi(text.get<std::string>(), &revision)) return revision;
  return absl::DataLossError("etcd's revision is no number");
}

class OnceEtcd final : public WriteOnceStore {
 public:
  OnceEtcd(SiteFolder site, std::unique_ptr<EtcdClient> reading,
           std::unique_ptr<EtcdClient> writing)
      : site_(std::move(site)), reading_(std::move(reading)), writing_(std::move(writing)) {}

  ~OnceEtcd() override {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      stops_ = true;
    }
    wakeup_.notify_all();
    reading_->Cancel();
    writing_->Cancel();
  }

  void Listen(Listener listener) override {
    listener_ = std::move(listener);
    reader_.emplace([this] { return PauseAfter(Follow()); });
    writer_.emplace([this] { return PauseAfter(Write()); });
  }

  void Put(const std::string& key, const std::string& value) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (join_state_.count(key) == 0) unwritten_.emplace(key, value);
    wakeup_.notify_all();
  }

 private:
  absl::Duration PauseAfter(const absl::Status& status) {
    if (status.ok()) return absl::ZeroDuration();
    if (absl::IsCancelled(status)) return absl::InfiniteDuration();
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      has_trouble_ = true;
    }
    listener_.on_error(status);
    return absl::IsUnavailable(status) ? absl::Milliseconds(200) : absl::Seconds(5);
  }

  // Adds the keys of `range` that stood at `revision`, which the first answer sets if it is 0.
  // Requests cannot ask for that revision, which etcd may have compacted.
  absl::Status ReadRange(Json range, int64_t* revision, StoreKeys* keys) {
    const bool has_limit = !range.emplace("limit", absl::StrCat(kKeysPerPage)).second;
    try {
      while (true) {
        ASSIGN_OR_RETURN(const Json slot, reading_->Call("/v3/kv/range", range, kOncePatience));
        if (*revision == 0) {
          // From now on this member must not bootstrap a cluster with a mere majority.
          RETURN_IF_ERROR(NoteClusterHasRun(site_));
          ASSIGN_OR_RETURN(*revision, RevisionIn(slot.at("header").at("revision")));
        }
        const Json entries = slot.value("kvs", Json::array());
        for (const Json& entry : entries) {
          ASSIGN_OR_RETURN(const int64_t created, RevisionIn(entry.at("create_revision")));
          if (created <= *revision) AddOnceKey(entry, keys);
        }
        if (has_limit || entries.empty() || !slot.value("more", false)) return absl::OkStatus();
        std::string last;
        absl::Base64Unescape(entries.back().at("key").get<std::string>(), &last);
        range["key"] = absl::Base64Escape(last + '\0');
      }
    } catch (const Json::exception& error) {
      return absl::DataLossError(absl::StrCat("etcd's keys: ", error.what()));
    }
  }

  absl::Status ReadRecent(const std::string& log_prefix, int64_t* revision, StoreKeys* keys) {
    Json highest = NumberedOnceKeys(log_prefix + kHorizonPrefix);
    highest.update({{"sort_order", "DESCEND"}, {"limit", "1"}});
    RETURN_IF_ERROR(ReadRange(highest, revision, keys));
    const LogHorizon horizon = HighestHorizon(*keys, log_prefix);
    if (horizon.slot == 0) return ReadRange(NumberedOnceKeys(log_prefix), revision, keys);
    const auto read = [&](int64_t slot) {
      const std::string name = absl::StrCat(log_prefix, slot);
      return ReadRange(OnceKeysBetween(name + ".", name + "/"), revision, keys);
    };
    // Page numbers do not sort as text, so each page is a range, up to the first empty one.
    int64_t next = horizon.slot;
    for (size_t count = 0; count < keys->size();) {
      count = keys->size();
      RETURN_IF_ERROR(read(next++));
    }
    for (const int64_t slot : horizon.earlier) RETURN_IF_ERROR(read(slot));
    return absl::OkStatus();
  }

  // Reads what the listener needs before a watch from `followed_`.
  absl::StatusOr<StoreKeys> CatchUp() {
    StoreKeys keys;
    int64_t revision = 0;
    if (!listener_.log_prefix) {
      RETURN_IF_ERROR(ReadRange(AllOnceKeys(), &revision, &keys));
    } else if (followed_ == 0) {
      RETURN_IF_ERROR(ReadRecent(*listener_.log_prefix, &revision, &keys));
      keys = RecentKeys(keys, *listener_.log_prefix);
    } else {
      RETURN_IF_ERROR(ReadRecent(*listener_.log_prefix, &revision, &keys));
      // No watch brings a key that stood before this client put it.
      for (const auto& [key, time] : Written()) {
        RETURN_IF_ERROR(ReadRange(OnceKeysBetween(key, key + '\0'), &revision, &keys));
      }
      const Json probe = {{"key", absl::Base64Escape(kOncePrefix)},
                          {"revision", absl::StrCat(followed_)}};
      const absl::Status history = reading_->Call("/v3/kv/range", probe, kOncePatience).status();
      if (history.ok()) return keys;
      if (!absl::IsFailedPrecondition(history)) return history;
      // etcd has compacted that revision, or lost its data. The filter makes it scan all keys.
      Json missed = AllOnceKeys();
      if (revision >= followed_) missed["min_create_revision"] = absl::StrCat(followed_ + 1);
      RETURN_IF_ERROR(ReadRange(missed, &revision, &keys));
    }
    followed_ = revision;
    return keys;
  }

  std::map<std::string, absl::Time> Written() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return written_;
  }

  // Reads the keys, and then follows a watch until that ends.
  absl::Status Follow() {
    ASSIGN_OR_RETURN(const StoreKeys keys, CatchUp());
    Tell(keys, /*are_all=*/true);
    Json watch = AllOnceKeys();
    watch["start_revision"] = absl::StrCat(followed_ + 1);
    const absl::Time begin = absl::Now();
    reading_->Watch(
        watch, [this](const Json& events) { TellEvents(events); }, [this] { return IsStale(); });
    if (absl::Now() - begin < absl::Milliseconds(100)) absl::SleepFor(absl::Milliseconds(100));
    return absl::OkStatus();
  }

  void TellEvents(const Json& events) {
    StoreKeys keys;
    for (const Json& event : events) {
      if (event.value("type", "PUT") == "PUT") AddOnceKey(event.at("kv"), &keys);
    }
    Tell(keys, /*are_all=*/false);
    if (events.empty()) return;
    followed_ = RevisionIn(events.back().at("kv").at("mod_revision")).value_or(followed_);
  }

  void Tell(const StoreKeys& keys, bool are_all) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (are_all) has_trouble_ = false;
      for (const auto& [key, value] : keys) {
        join_state_.insert(key);
        unwritten_.erase(key);
        written_.erase(key);
      }
      if (are_all) {
        for (auto& [key, time] : written_) time = absl::Now();
      }
    }
    listener_.on_keys(keys);
  }

  // After trouble with a write, only a new reading tells the listener that etcd is back.
  bool IsStale() {
    const std::lock_guard<std::mutex> lock(mutex_);
    const absl::Time due = absl::Now() - kLongestEcho;
    return has_trouble_ || absl::c_any_of(written_, [due](auto& key) { return key.second < due; });
  }

  absl::Status Write() {
    std::unique_lock<std::mutex> lock(mutex_);
    wakeup_.wait(lock, [this] { return stops_ || !unwritten_.empty(); });
    if (stops_) return absl::CancelledError("closed");
    std::set<std::string> keys;
    Json transaction;
    for (const auto& [key, value] : unwritten_) {
      if (keys.size() == kWritesPerTransaction) break;
      keys.insert(key);
      transaction["success"].push_back(PutUnlessCreated(key, value));
    }
    lock.unlock();
    RETURN_IF_ERROR(writing_->Call("/v3/kv/txn", transaction, kOncePatience).status());
    lock.lock();
    for (const std::string& key : keys) {
      if (unwritten_.erase(key) > 0) written_.emplace(key, absl::Now());
    }
    return absl::OkStatus();
  }

  const SiteFolder site_;
  const std::unique_ptr<EtcdClient> reading_, writing_;
  Listener listener_;
  int64_t followed_ = 0;  // the revision up to which the listener has heard the news

  std::mutex mutex_;  // guards the next five
  StoreKeys unwritten_;
  std::map<std::string, absl::Time> written_;  // but not yet seen
  std::set<std::string> join_state_;
  bool has_trouble_ = false;
  bool stops_ = false;
  std::condition_variable wakeup_;
  std::optional<Repeater> reader_, writer_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenOnceEtcd(const SiteFolder& site) {
  ASSIGN_OR_RETURN(auto reading, EtcdClient::Open(site));
  ASSIGN_OR_RETURN(auto writing, EtcdClient::Open(site));
  return std::make_unique<OnceEtcd>(site, std::move(reading), std::move(writing));
}

}  // namespace starling
