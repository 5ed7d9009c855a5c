// What the tests of all forms of OnceStore share.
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
#include "comm/live/once_store.h"
#include "gtest/gtest.h"

namespace starling {

// A store, and what its listener has heard. A wait that lasts a minute fails the test.
class HeardStore {
 public:
  explicit HeardStore(std::unique_ptr<OnceStore> store,
                      std::optional<std::string> ledger = std::nullopt)
      : store_(std::move(store)) {
    OnceStore::Listener listener;
    listener.ledger = std::move(ledger);
    listener.on_keys = [this](const StoreKeys& keys) {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (!first_) first_ = keys;
      for (const auto& [key, value] : keys) {
        EXPECT_EQ(keys_.emplace(key, value).first->second, value) << key << " has changed";
      }
      trouble_ = absl::OkStatus();
      news_.notify_all();
    };
    listener.on_trouble = [this](const absl::Status& trouble) {
      const std::lock_guard<std::mutex> lock(mutex_);
      trouble_ = trouble;
      news_.notify_all();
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

  absl::Status AwaitTrouble(const std::string& words = "") {
    const auto lock = Until(
        [&] { return !trouble_.ok() && trouble_.ToString().find(words) != std::string::npos; });
    return trouble_;
  }

  void AwaitEndOfTrouble() {
    Until([&] { return trouble_.ok(); });
  }

 private:
  std::unique_lock<std::mutex> Until(const std::function<bool()>& condition) {
    std::unique_lock<std::mutex> lock(mutex_);
    EXPECT_TRUE(news_.wait_for(lock, std::chrono::minutes(1), condition)) << trouble_;
    return lock;
  }

  std::mutex mutex_;
  std::condition_variable news_;
  std::optional<StoreKeys> first_;
  StoreKeys keys_;
  absl::Status trouble_;
  std::unique_ptr<OnceStore> store_;  // last, so that its threads end first
};

// `a` and `b` are clients of one store.
inline void ExpectThatTheFirstWriteStands(HeardStore* a, HeardStore* b) {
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

// `open` makes clients of a store that has no ledger yet.
inline void ExpectThatAJoinerReadsOnlyRecentPages(
    const std::function<std::unique_ptr<OnceStore>()>& open) {
  HeardStore writer(open());
  for (const std::string ledger : {"train-", ""}) {
    EXPECT_EQ(HeardStore(open(), ledger).AwaitFirst(), StoreKeys());
    StoreKeys pages, recent = {{ledger + HorizonKey(19), "1 7"}};
    for (int page = 0; page < 22; ++page) {
      for (const char* rest : {".entry", ".report.0.a.0"}) {
        const std::string key = absl::StrCat(ledger, page, rest);
        pages[key] = "first";
        if (page == 1 || page == 7 || page >= 19) recent[key] = "first";
      }
    }
    writer.PutAndAwait(pages);
    writer.PutAndAwait({{ledger + "status.0", ""}, {ledger + "20", ""}, {ledger + "from.x", ""}});
    EXPECT_EQ(HeardStore(open(), ledger).AwaitFirst(), pages);

    writer.PutAndAwait({{ledger + HorizonKey(9), "2"}});
    writer.PutAndAwait(recent);
    HeardStore joiner(open(), ledger);
    EXPECT_EQ(joiner.AwaitFirst(), recent);
    for (const char* name : {"0.done", "22.alarm", "status.1"}) {
      writer.Put(ledger + name, "later");
      recent[ledger + name] = joiner.Await(ledger + name);
    }
    EXPECT_EQ(joiner.keys(), recent);
  }
  HeardStore hasty(open(), "");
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
