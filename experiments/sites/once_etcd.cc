#include "experiments/sites/once_etcd.h"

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
#include "experiments/sites/etcd_client.h"
#include "experiments/sites/founding.h"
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

class OnceEtcd final : public OnceStore {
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
    if (standing_.count(key) == 0) unwritten_.emplace(key, value);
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
    listener_.on_trouble(status);
    return absl::IsUnavailable(status) ? absl::Milliseconds(200) : absl::Seconds(5);
  }

  // Returns the revision of the first page, and adds the keys that stood then. Later pages cannot
  // ask for that revision, which etcd may have compacted.
  absl::StatusOr<int64_t> ReadPages(StoreKeys* keys) {
    Json range = AllOnceKeys();
    range["limit"] = absl::StrCat(kKeysPerPage);
    try {
      for (int64_t revision = -1;;) {
        ASSIGN_OR_RETURN(const Json page, reading_->Call("/v3/kv/range", range, kOncePatience));
        if (revision < 0) {
          // From now on this member must not bootstrap a cluster with a mere majority.
          RETURN_IF_ERROR(NoteClusterHasRun(site_));
          ASSIGN_OR_RETURN(revision, RevisionIn(page.at("header").at("revision")));
        }
        const Json entries = page.value("kvs", Json::array());
        for (const Json& entry : entries) {
          ASSIGN_OR_RETURN(const int64_t created, RevisionIn(entry.at("create_revision")));
          if (created <= revision) AddOnceKey(entry, keys);
        }
        if (entries.empty() || !page.value("more", false)) return revision;
        std::string last;
        absl::Base64Unescape(entries.back().at("key").get<std::string>(), &last);
        range["key"] = absl::Base64Escape(last + '\0');
      }
    } catch (const Json::exception& error) {
      return absl::DataLossError(absl::StrCat("etcd's keys: ", error.what()));
    }
  }

  // Reads all keys, and then follows a watch until that ends.
  absl::Status Follow() {
    StoreKeys keys;
    ASSIGN_OR_RETURN(const int64_t revision, ReadPages(&keys));
    Tell(keys, /*are_all=*/true);
    Json watch = AllOnceKeys();
    watch["start_revision"] = absl::StrCat(revision + 1);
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
  }

  void Tell(const StoreKeys& keys, bool are_all) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (are_all) has_trouble_ = false;
      for (const auto& [key, value] : keys) {
        standing_.insert(key);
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

  std::mutex mutex_;  // guards the next five
  StoreKeys unwritten_;
  std::map<std::string, absl::Time> written_;  // but not yet seen
  std::set<std::string> standing_;
  bool has_trouble_ = false;
  bool stops_ = false;
  std::condition_variable wakeup_;
  std::optional<Repeater> reader_, writer_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<OnceStore>> OpenOnceEtcd(const SiteFolder& site) {
  ASSIGN_OR_RETURN(auto reading, EtcdClient::Open(site));
  ASSIGN_OR_RETURN(auto writing, EtcdClient::Open(site));
  return std::make_unique<OnceEtcd>(site, std::move(reading), std::move(writing));
}

}  // namespace starling
