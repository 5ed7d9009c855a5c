#include "comm/live/embedded_store.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <thread>

#include "comm/live/store_testing.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

class EmbeddedStoreTest : public ::testing::Test {
 protected:
  ~EmbeddedStoreTest() override { Stop(); }

  void Start() { StartAt(address_); }

  void StartAt(const SiteAddress& address) {
    stops_ = false;
    server_ = std::async(std::launch::async, [this, address] {
      return ServeEmbeddedStore(address, secret_, file_, [this](int clients) {
        clients_ = clients;
        return !stops_;
      });
    });
  }

  void Stop() {
    stops_ = true;
    if (server_.valid()) {
      EXPECT_EQ(server_.get(), absl::OkStatus());
    }
  }

  // The server may answer a client before it reports the count that includes this client.
  int AwaitClients(int count) const {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
    while (clients_ < count && std::chrono::steady_clock::now() < deadline) {
      std::this_thread::yield();
    }
    return clients_;
  }

  std::unique_ptr<WriteOnceStore> Client() const { return OpenEmbeddedStore(address_, secret_); }

  // Leaves a file with one record for each key, and no client that knows them.
  void WriteRecords(const StoreKeys& keys) {
    Start();
    WatchedStore client(Client());
    for (const auto& [key, value] : keys) {
      client.Put(key, value);
      client.Await(key);
    }
    Stop();
  }

  StoreKeys Reload() {
    Start();
    StoreKeys keys = WatchedStore(Client()).AwaitFirst();
    Stop();
    return keys;
  }

  absl::Status TryToServe() {
    return ServeEmbeddedStore(address_, secret_, file_, [](int) { return false; });
  }

  const SiteAddress address_{"127.0.0.1", FreeStorePorts(1)};
  const std::string secret_ = NewSecret().value();
  const std::string file_ = NewDirectory() + "/keys";
  std::atomic<bool> stops_{false};
  std::atomic<int> clients_{0};
  std::future<absl::Status> server_;
};

TEST_F(EmbeddedStoreTest, TheFirstWriteWinsAndALateClientGetsAllAtOnce) {
  Start();
  WatchedStore a(Client());
  WatchedStore b(Client());
  ExpectThatTheFirstWriteWins(&a, &b);
  EXPECT_EQ(AwaitClients(2), 2);
  EXPECT_EQ(WatchedStore(Client()).AwaitFirst(), a.keys());
  EXPECT_THAT(TryToServe().ToString(), HasSubstr("another program or run has the port"));
}

// The count decides when an unused store ends, so it must include a site that was dialing already.
TEST_F(EmbeddedStoreTest, AConnectionCountsFromTheMomentThePortOpens) {
  sockaddr_in place{};
  place.sin_family = AF_INET;
  place.sin_port = htons(address_.port);
  place.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  for (int start = 0; start < 10; ++start) {
    Start();
    const int early = socket(AF_INET, SOCK_STREAM, 0);
    while (connect(early, reinterpret_cast<sockaddr*>(&place), sizeof(place)) != 0) {
      ASSERT_EQ(server_.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
      std::this_thread::yield();
    }
    WatchedStore late(Client());
    late.AwaitFirst();
    EXPECT_EQ(AwaitClients(2), 2);
    close(early);
    Stop();
  }
}

TEST_F(EmbeddedStoreTest, WritesWaitForARestartAndClientsRefillALostFile) {
  Start();
  WatchedStore client(Client());
  client.Put("before", "1");
  client.Await("before");
  Stop();
  EXPECT_TRUE(absl::IsUnavailable(client.AwaitError()));
  client.Put("meanwhile", "2");
  std::filesystem::remove(file_);
  Start();
  EXPECT_EQ(client.Await("meanwhile"), "2");
  EXPECT_EQ(WatchedStore(Client()).AwaitFirst(), (StoreKeys{{"before", "1"}, {"meanwhile", "2"}}));
}

TEST_F(EmbeddedStoreTest, AJoinerReadsOnlyRecentSlots) {
  Start();
  ExpectThatAJoinerReadsOnlyRecentSlots([this] { return Client(); });
}

TEST_F(EmbeddedStoreTest, AClientThatReconnectsGetsJustWhatItHasMissed) {
  Start();
  WatchedStore(Client()).PutAndAwait({{"0.entry", ""}, {"1.entry", ""}, {HorizonKey(1), ""}});
  WatchedStore client(Client(), "");
  StoreKeys expected = client.AwaitFirst();
  Stop();
  const SiteAddress elsewhere{"127.0.0.1", FreeStorePorts(1)};
  const StoreKeys missed = {{"0.done", ""}, {"2.entry", ""}, {"3.entry", ""}, {HorizonKey(3), ""}};
  StartAt(elsewhere);
  WatchedStore(OpenEmbeddedStore(elsewhere, secret_)).PutAndAwait(missed);
  Stop();
  Start();
  client.Await("3.entry");
  expected.insert(missed.begin(), missed.end());
  EXPECT_EQ(client.keys(), expected);
}

TEST_F(EmbeddedStoreTest, ALogsClientRefillsALostFileInParts) {
  const StoreKeys keys = {{"0.entry", std::string(5 << 20, 'x')},
                          {"1.entry", "1"},
                          {"2.entry", "2"},
                          {HorizonKey(2), ""}};
  Start();
  WatchedStore client(Client(), "");
  client.PutAndAwait(keys);
  Stop();
  std::filesystem::remove(file_);
  Start();
  WatchedStore reader(Client());
  for (const auto& [key, value] : keys) EXPECT_TRUE(reader.Await(key) == value) << key;
}

TEST_F(EmbeddedStoreTest, ATornLastRecordIsDropped) {
  WriteRecords({{"a", "1"}});
  const std::string first = ReadFile(file_).value();
  WriteRecords({{"b", "2"}});
  const std::string both = ReadFile(file_).value();
  EXPECT_EQ(Reload(), (StoreKeys{{"a", "1"}, {"b", "2"}}));
  for (size_t size = first.size(); size < both.size(); ++size) {
    for (const size_t zeros : {size_t{0}, size_t{100}}) {
      const std::string torn = both.substr(0, size) + std::string(zeros, '\0');
      ASSERT_TRUE(WriteFileAtomically(file_, torn, Until::kVisible).ok());
      ASSERT_EQ(TryToServe(), absl::OkStatus()) << size << " " << zeros;
      EXPECT_EQ(ReadFile(file_).value(), first);
    }
  }
  WriteRecords({{"c", "3"}});
  EXPECT_EQ(Reload(), (StoreKeys{{"a", "1"}, {"c", "3"}}));
}

TEST_F(EmbeddedStoreTest, DamageBeforeTheLastRecordIsNamedAndLeftAlone) {
  WriteRecords({{"a", "1"}, {"b", "2"}});
  const std::string intact = ReadFile(file_).value();
  for (size_t byte = 0; byte < intact.size() / 2; ++byte) {
    std::string damaged = intact;
    damaged[byte] ^= 0x40;
    ASSERT_TRUE(WriteFileAtomically(file_, damaged, Until::kVisible).ok());
    EXPECT_THAT(TryToServe().ToString(), HasSubstr(file_ + " is damaged")) << byte;
    EXPECT_EQ(ReadFile(file_).value(), damaged);
  }
}

TEST_F(EmbeddedStoreTest, AClientWithAnotherSecretWritesNothing) {
  Start();
  WatchedStore stranger(OpenEmbeddedStore(address_, NewSecret().value()));
  stranger.Put("key", "value");
  EXPECT_FALSE(stranger.AwaitError("it has other keys").ok());
  EXPECT_EQ(WatchedStore(Client()).AwaitFirst(), StoreKeys());
}

}  // namespace
}  // namespace starling
