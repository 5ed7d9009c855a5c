#include "comm/live/relay_store.h"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <future>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "comm/relay/record_cipher.h"
#include "comm/relay/remote_log.h"
#include "comm/relay/ssh_login.h"
#include "core/status.h"

namespace starling {
namespace {

// A client of the store on a relay. Its thread keeps one SSH connection.
class RelayStore final : public WriteOnceStore {
 public:
  RelayStore(std::string relay, const std::string& secret)
      : relay_(std::move(relay)), folder_(RelayStoreFolder(secret)), cipher_(secret) {}

  ~RelayStore() override {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      stop_ = true;
    }
    wakeup_.notify_all();
    if (thread_.joinable()) thread_.join();
  }

  void Listen(Listener listener) override {
    listener_ = std::move(listener);
    thread_ = ThreadWithoutSignals([this] { ReconnectLoop(); });
  }

  void Put(const std::string& key, const std::string& value) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    queued_.emplace(key, value);
    wakeup_.notify_all();
  }

 private:
  // Keys come in bursts, so polls slow down after the last one.
  static constexpr absl::Duration kShortestPoll = absl::Milliseconds(10);
  static constexpr absl::Duration kLongestPoll = absl::Milliseconds(250);
  static constexpr absl::Duration kWriteRetry = absl::Seconds(1);

  void ReconnectLoop() {
    for (absl::Duration pause; !stop_;) {
      const absl::Status end = RunConnection();
      if (stop_) return;
      pause = RedialPause(/*was_connected=*/has_notified_ && !has_error_, end, pause);
      const bool may_recover = has_notified_ && !absl::IsDataLoss(end);
      Report(may_recover ? absl::UnavailableError(end.message()) : end);
      std::unique_lock<std::mutex> lock(mutex_);
      wakeup_.wait_for(lock, absl::ToChronoMilliseconds(pause), [this] { return stop_.load(); });
    }
  }

  // Returns why the connection has ended.
  absl::Status RunConnection() {
    RemoteLog log(relay_, &stop_);
    RETURN_IF_ERROR(log.Open(folder_));
    RETURN_IF_ERROR(RewindIfRecordsAreLost(&log));
    while (!stop_) {
      RETURN_IF_ERROR(Read(&log));
      Notify();
      if (pending_.empty()) {
        AwaitPuts(poll_);
        poll_ = std::min(1.2 * poll_, kLongestPoll);
      }
      RETURN_IF_ERROR(Write(&log));
    }
    return absl::OkStatus();
  }

  absl::Status RewindIfRecordsAreLost(RemoteLog* log) {
    if (records_read_ == 0) return absl::OkStatus();
    ASSIGN_OR_RETURN(const std::vector<std::string> records, log->Read(records_read_ - 1));
    if (!records.empty() && records[0] == last_record_) return absl::OkStatus();
    for (auto& [key, value] : stored_) pending_[key] = std::move(value);
    stored_.clear();
    records_read_ = 0;
    return absl::OkStatus();
  }

  absl::Status Read(RemoteLog* log) {
    ASSIGN_OR_RETURN(std::vector<std::string> records, log->Read(records_read_));
    for (std::string& record : records) {
      const std::optional<StoreKeys> keys = cipher_.Unseal(record);
      if (!keys) {
        return absl::DataLossError(absl::StrCat(
            "the store's file ", Place(), "/", records_read_,
            " is missing, damaged or not from these sites. Restore it, or stop all sites and move "
            "that folder away; they then resume from their checkpoints"));
      }
      for (const auto& entry : *keys) {
        if (stored_.insert(entry).second) undelivered_.insert(entry);
        pending_.erase(entry.first);
      }
      last_record_ = std::move(record);
      ++records_read_;
      poll_ = kShortestPoll;
    }
    return absl::OkStatus();
  }

  // A key stays pending until it is read, because a write's outcome may be unknown.
  absl::Status Write(RemoteLog* log) {
    if (pending_.empty()) return absl::OkStatus();
    absl::Status status = log->Append(cipher_.Seal(pending_));
    if (!absl::IsResourceExhausted(status)) return status;
    Report(absl::UnavailableError(
        absl::StrCat("cannot write to ", Place(), ": \"", status.message(),
                     "\" It needs free space, and a file system with hard links")));
    AwaitPuts(kWriteRetry);
    return absl::OkStatus();
  }

  void AwaitPuts(absl::Duration timeout) {
    std::unique_lock<std::mutex> lock(mutex_);
    wakeup_.wait_for(lock, absl::ToChronoMilliseconds(timeout),
                     [this] { return stop_ || !queued_.empty(); });
    for (const auto& entry : queued_) {
      if (const auto stored = stored_.find(entry.first); stored != stored_.end()) {
        undelivered_.insert(*stored);  // The first notification may have skipped it.
      } else {
        pending_.insert(entry);
      }
    }
    queued_.clear();
  }

  void Notify() {
    const bool has_recovered = has_error_ && pending_.empty();
    if (has_notified_ && undelivered_.empty() && !has_recovered) return;
    if (!has_notified_ && listener_.log_prefix) {
      undelivered_ = RecentKeys(undelivered_, *listener_.log_prefix);
    }
    has_notified_ = true;
    has_error_ = false;
    listener_.on_keys(std::exchange(undelivered_, {}));
  }

  void Report(const absl::Status& error) {
    has_error_ = true;
    listener_.on_error(error);
  }

  std::string Place() const { return absl::StrCat(relay_, ":~/", folder_); }

  const std::string relay_;
  const std::string folder_;
  const RecordCipher cipher_;
  Listener listener_;

  // Only the thread uses these.
  StoreKeys stored_;
  StoreKeys undelivered_;
  StoreKeys pending_;
  int64_t records_read_ = 0;
  std::string last_record_;
  absl::Duration poll_ = kShortestPoll;
  bool has_notified_ = false;
  bool has_error_ = false;

  std::mutex mutex_;  // guards changes of the next two
  StoreKeys queued_;
  std::atomic<bool> stop_{false};
  std::condition_variable wakeup_;
  std::thread thread_;
};

}  // namespace

std::unique_ptr<WriteOnceStore> OpenRelayStore(const std::string& relay,
                                               const std::string& secret) {
  return std::make_unique<RelayStore>(relay, secret);
}

absl::StatusOr<StoreKeys> ReadRelayStore(const std::string& relay, const std::string& secret) {
  std::promise<absl::StatusOr<StoreKeys>> first;
  auto result = first.get_future();
  std::once_flag once;
  const auto keep_first = [&](const auto& keys_or_error) {
    std::call_once(once, [&] { first.set_value(keys_or_error); });
  };
  RelayStore store(relay, secret);
  store.Listen({keep_first, keep_first});
  return result.get();
}

std::string RelayStoreFolder(const std::string& secret) {
  return ".starling/store-" + RecordCipher(secret).public_id();
}

}  // namespace starling
