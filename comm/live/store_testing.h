// Helpers and conformance checks for the tests of all WriteOnceStore implementations.
#ifndef COMM_LIVE_STORE_TESTING_H_
#define COMM_LIVE_STORE_TESTING_H_

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "comm/live/write_once_store.h"
#include "gtest/gtest.h"

namespace starling {

// A store client that records the keys and errors that its listener receives. A wait that lasts a
// minute fails the test.
class WatchedStore {
 public:
  explicit WatchedStore(std::unique_ptr<WriteOnceStore> store,
                        std::optional<std::string> log_prefix = std::nullopt)
      : store_(std::move(store)) {
    WriteOnceStore::Listener listener;
    listener.log_prefix = std::move(log_prefix);
    listener.on_keys = [this](const StoreKeys& keys) {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (!first_) first_ = keys;
      for (const auto& [key, value] : keys) {
        EXPECT_EQ(keys_.emplace(key, value).first->second, value) << key << " has changed";
      }
      error_ = absl::OkStatus();
      wakeup_.notify_all();
    };
    listener.on_error = [this](const absl::Status& error) {
      const std::lock_guard<std::mutex> lock(mutex_);
      error_ = error;
      wakeup_.notify_all();
    };
    store_->Listen(std::move(listener));
  }

  void Put(const std::string& key, const std::string& value) { store_->Put(key, value); }

  void PutAndAwait(const StoreKeys& keys) {
    for (const auto& [key, value] : keys) Put(key, value);
    for (const auto& [key, value] : keys) Await(key);
  }

  StoreKeys keys() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return keys_;
  }

  std::string Await(const std::string& key) {
    const auto lock = Until([&] { return keys_.count(key) > 0; });
    return keys_[key];
  }

  StoreKeys AwaitFirst() {
    const auto lock = Until([&] { return first_.has_value(); });
    return first_.value_or(StoreKeys());
  }

  absl::Status AwaitError(const std::string& words = "") {
    const auto lock =
        Until([&] { return !error_.ok() && error_.ToString().find(words) != std::string::npos; });
    return error_;
  }

  void AwaitRecovery() {
    Until([&] { return error_.ok(); });
  }

 private:
  std::unique_lock<std::mutex> Until(const std::function<bool()>& condition) {
    std::unique_lock<std::mutex> lock(mutex_);
    EXPECT_TRUE(wakeup_.wait_for(lock, std::chrono::minutes(1), condition)) << error_;
    return lock;
  }

  std::mutex mutex_;
  std::condition_variable wakeup_;
  std::optional<StoreKeys> first_;
  StoreKeys keys_;
  absl::Status error_;
  std::unique_ptr<WriteOnceStore> store_;  // last, so that its threads end first
};

// `a` and `b` are clients of one store.
inline void ExpectThatTheFirstWriteWins(WatchedStore* a, WatchedStore* b) {
  const std::string bytes("\0\xff\n", 3);
  a->Put("bytes", bytes);
  EXPECT_EQ(b->Await("bytes"), bytes);
  b->Put("bytes", "too late");
  b->Put("empty", "");
  EXPECT_EQ(a->Await("empty"), "");
  constexpr int kRaces = 70;  // more than one request of any store holds
  for (int i = 0; i < kRaces; ++i) {
    a->Put(absl::StrCat("race.", i), "a");
    b->Put(absl::StrCat("race.", i), "b");
  }
  for (int i = 0; i < kRaces; ++i) {
    EXPECT_EQ(a->Await(absl::StrCat("race.", i)), b->Await(absl::StrCat("race.", i)));
  }
  EXPECT_EQ(a->Await("bytes"), bytes);
}

// `open` makes clients of a store that has no log yet.
inline void ExpectThatAJoinerReadsOnlyRecentSlots(
    const std::function<std::unique_ptr<WriteOnceStore>()>& open) {
  WatchedStore writer(open());
  for (const std::string log_prefix : {"train-", ""}) {
    EXPECT_EQ(WatchedStore(open(), log_prefix).AwaitFirst(), StoreKeys());
    StoreKeys slots;
    StoreKeys recent = {{log_prefix + HorizonKey(19), "1 7"}};
    for (int slot = 0; slot < 22; ++slot) {
      for (const char* rest : {".entry", ".report.0.a.0"}) {
        const std::string key = absl::StrCat(log_prefix, slot, rest);
        slots[key] = "first";
        if (slot == 1 || slot == 7 || slot >= 19) recent[key] = "first";
      }
    }
    writer.PutAndAwait(slots);
    writer.PutAndAwait(
        {{log_prefix + "status.0", ""}, {log_prefix + "20", ""}, {log_prefix + "from.x", ""}});
    EXPECT_EQ(WatchedStore(open(), log_prefix).AwaitFirst(), slots);

    writer.PutAndAwait({{log_prefix + HorizonKey(9), "2"}});
    writer.PutAndAwait(recent);
    WatchedStore joiner(open(), log_prefix);
    EXPECT_EQ(joiner.AwaitFirst(), recent);
    for (const char* name : {"0.done", "22.alarm", "status.1"}) {
      writer.Put(log_prefix + name, "later");
      recent[log_prefix + name] = joiner.Await(log_prefix + name);
    }
    EXPECT_EQ(joiner.keys(), recent);
  }
  WatchedStore hasty(open(), "");
  hasty.PutAndAwait({{"3.entry", "second"}, {"status.2", ""}});
  EXPECT_EQ(hasty.Await("3.entry"), "first");
  EXPECT_EQ(hasty.keys().count("4.entry"), 0);
}

// Returns the first of `count` free ports. They lie below the ephemeral ones, so that no outgoing
// connection takes one meanwhile.
inline int FreeStorePorts(int count) {
  static int next = 10000 + getpid() % 300 * 30;
  for (int free = 0; free < count; ++next) {
    const int probe = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(next);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    free = bind(probe, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0 ? free + 1 : 0;
    close(probe);
  }
  return next - count;
}

}  // namespace starling

#endif  // COMM_LIVE_STORE_TESTING_H_
