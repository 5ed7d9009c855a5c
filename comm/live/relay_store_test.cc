#include "comm/live/relay_store.h"

#include <cstdlib>
#include <filesystem>
#include <list>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "comm/live/store_testing.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// Runs the relay's commands on this machine, after the file `login` in the account's home.
// //tests/sites:relay_test has a real sshd.
constexpr char kLocalSsh[] = R"sh(#!/bin/sh
if [ "$1" = -N ]; then : >"$3"; exec sleep 600; fi
for command; do :; done
export HOME="${0%/*}"
cd && . ./login && exec sh -c "$command"
)sh";

class RelayStoreTest : public ::testing::Test {
 protected:
  RelayStoreTest() {
    WriteProgram("ssh", kLocalSsh);
    WriteProgram("login", "");
    setenv("PATH", absl::StrCat(home_, ":", path_).c_str(), 1);
  }
  ~RelayStoreTest() override { setenv("PATH", path_.c_str(), 1); }

  void WriteProgram(const std::string& name, const std::string& text) {
    ASSERT_TRUE(WriteFileAtomically(home_ + "/" + name, text).ok());
    std::filesystem::permissions(home_ + "/" + name, std::filesystem::perms::owner_all);
  }

  static std::unique_ptr<WriteOnceStore> Open() { return OpenRelayStore("relay", "ours"); }
  static absl::StatusOr<StoreKeys> Read() { return ReadRelayStore("relay", "ours"); }

  const std::string path_ = std::getenv("PATH");
  const std::string home_ = NewDirectory();
  const std::string folder_ = home_ + "/" + RelayStoreFolder("ours");
};

TEST_F(RelayStoreTest, TheFirstWriteWinsAndALateClientGetsAllAtOnce) {
  WriteProgram("login", "echo 0:welcome; echo quota >&2; printf 'no newline'");
  WatchedStore a(Open());
  WatchedStore b(Open());
  ExpectThatTheFirstWriteWins(&a, &b);
  EXPECT_EQ(Read().value(), a.keys());
}

TEST_F(RelayStoreTest, AJoinerReadsOnlyRecentSlots) { ExpectThatAJoinerReadsOnlyRecentSlots(Open); }

TEST_F(RelayStoreTest, ManyWritersAgreeAndLoseNoKey) {
  std::list<WatchedStore> clients;
  for (int i = 0; i < 6; ++i) clients.emplace_back(Open()).AwaitFirst();
  int writes = 0;
  for (int round = 0; round < 5; ++round) {
    const std::string key = absl::StrCat("race.", round);
    for (WatchedStore& client : clients) {
      const std::string own = absl::StrCat(writes++);
      client.Put(key, own);
      client.Put(own, own);
    }
    for (WatchedStore& client : clients) EXPECT_EQ(client.Await(key), clients.back().Await(key));
  }
  for (int i = 0; i < writes; ++i)
    EXPECT_EQ(clients.back().Await(absl::StrCat(i)), absl::StrCat(i));
}

TEST_F(RelayStoreTest, AConnectionThatBreaksInAWriteStoresNoPartOfIt) {
  WriteProgram("login", R"(dd bs=1 count=5000 2>/dev/null | sh -c "$command"; exit 255)");
  const std::string value(300'000, 'v');  // more than a socket's buffer
  WatchedStore writer(Open());
  writer.Put("key", value);
  EXPECT_TRUE(absl::IsUnavailable(writer.AwaitError()));
  EXPECT_TRUE(std::filesystem::is_empty(folder_));
  WriteProgram("login", "");
  EXPECT_EQ(writer.Await("key"), value);
}

TEST_F(RelayStoreTest, AWriteWhoseReplyIsLostCountsOnce) {
  WriteProgram("ln", "#!/bin/sh\n/bin/ln \"$@\"; kill -9 $PPID");
  WatchedStore writer(Open());
  writer.PutAndAwait({{"a", "1"}});
  writer.PutAndAwait({{"b", "2"}});
  EXPECT_EQ(Read().value(), (StoreKeys{{"a", "1"}, {"b", "2"}}));
  EXPECT_FALSE(std::filesystem::exists(folder_ + "/2"));
}

TEST_F(RelayStoreTest, WritesWaitWhileTheDiskIsFull) {
  WriteProgram("ln", "#!/bin/sh\ntest -e ~/room && exec /bin/ln \"$@\"; echo No space >&2; exit 1");
  WatchedStore writer(Open());
  writer.Put("key", "value");
  EXPECT_TRUE(absl::IsUnavailable(writer.AwaitError("No space")));
  WriteProgram("room", "");
  EXPECT_EQ(writer.Await("key"), "value");
}

TEST_F(RelayStoreTest, AQuotaThatLosesWrittenDataDamagesNoRecord) {
  const std::string unless_room = "#!/bin/sh\ntest -e ~/room -o -d $1 && exit\n";
  for (const auto& [sync, error] : {std::pair("echo over quota >&2; exit 1", "over quota"),
                                    std::pair("truncate --size=9 $1", "cut short")}) {
    std::filesystem::remove(home_ + "/room");
    WriteProgram("sync", unless_room + sync);
    WatchedStore writer(Open());
    writer.Put(error, "value");
    EXPECT_TRUE(absl::IsUnavailable(writer.AwaitError(error)));
    WriteProgram("room", "");
    EXPECT_EQ(writer.Await(error), "value");
    EXPECT_EQ(Read().value(), writer.keys());
  }
}

TEST_F(RelayStoreTest, ASyncThatRefusesArgumentsStopsNoWrite) {
  WriteProgram("sync", "#!/bin/sh\necho usage: sync >&2; exit 2");
  WatchedStore(Open()).PutAndAwait({{"key", "value"}});
  EXPECT_EQ(Read().value().at("key"), "value");
}

TEST_F(RelayStoreTest, ARunningClientRestoresWhatTheRelayHasLost) {
  WatchedStore writer(Open());
  writer.PutAndAwait({{"a", "1"}});
  writer.PutAndAwait({{"b", "2"}});
  std::filesystem::remove(folder_ + "/1");
  writer.PutAndAwait({{"c", "3"}});
  EXPECT_EQ(Read().value(), writer.keys());
  std::filesystem::rename(folder_, folder_ + ".away");
  writer.PutAndAwait({{"d", "4"}});
  EXPECT_EQ(Read().value(), writer.keys());
}

TEST_F(RelayStoreTest, TheRelayCanNeitherReadNorAlterARecord) {
  WatchedStore(Open()).PutAndAwait({{"private key", "private value"}});
  WatchedStore(Open()).PutAndAwait({{"later", ""}});
  WatchedStore(OpenRelayStore("relay", "theirs")).PutAndAwait({{"private key", "other"}});
  const std::string file = folder_ + "/0";
  const std::string record = ReadFile(file).value();
  std::string bytes;
  ASSERT_TRUE(absl::Base64Unescape(record, &bytes));
  EXPECT_THAT(bytes, ::testing::Not(::testing::HasSubstr("private")));
  EXPECT_EQ(std::filesystem::status(folder_).permissions(), std::filesystem::perms::owner_all);

  const std::string foreign = ReadFile(home_ + "/" + RelayStoreFolder("theirs") + "/0").value();
  bytes.back() ^= 1;
  for (const std::string& wrong :
       {absl::Base64Escape(bytes), foreign, record.substr(0, 20), bytes, std::string()}) {
    ASSERT_TRUE(WriteFileAtomically(file, wrong).ok());
    EXPECT_TRUE(absl::IsDataLoss(Read().status()));
  }
  std::filesystem::remove(file);
  EXPECT_THAT(Read().status().ToString(), ::testing::HasSubstr("/0 is missing, damaged"));
  ASSERT_TRUE(WriteFileAtomically(file, record).ok());
  EXPECT_EQ(Read().value().size(), 2);
}

TEST_F(RelayStoreTest, AnAccountWithoutAShellOrAHomeIsNamed) {
  WriteProgram("login", "echo This account is not available.; exit 1");
  EXPECT_TRUE(absl::IsFailedPrecondition(WatchedStore(Open()).AwaitError("is not available")));
  WriteProgram("login", "");
  WriteProgram(".starling", "");
  EXPECT_TRUE(absl::IsFailedPrecondition(WatchedStore(Open()).AwaitError("write to its home")));
}

}  // namespace
}  // namespace starling
