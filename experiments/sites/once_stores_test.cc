// The etcd form runs against three real members on loopback ports.
#include "experiments/sites/once_stores.h"

#include <signal.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "comm/live/store_testing.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/test_files.h"
#include "core/subprocess.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/etcd/etcd_program.h"
#include "experiments/sites/site_folders.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

std::unique_ptr<WriteOnceStore> OpenClient(const SiteFolder& site) {
  return OpenSiteStore(site, {}, /*may_start=*/false).value();
}

TEST(SiteStores, RunsThatShareADirectoryHaveFoldersOfTheirOwn) {
  const std::string shared = NewDirectory();
  const auto one = WriteSiteFolders(NewDirectory(), {"a", "b"}, shared).value();
  const auto other = WriteSiteFolders(NewDirectory(), {"a", "b"}, shared).value();
  WatchedStore a(OpenClient(one[0])), b(OpenClient(one[1]));
  a.Put("key", "a's");
  EXPECT_EQ(b.Await("key"), "a's");
  EXPECT_EQ(WatchedStore(OpenClient(other[0])).AwaitFirst(), StoreKeys());
}

class OnceEtcdTest : public ::testing::Test {
 protected:
  static constexpr int kMembers = 3;

  void SetUp() override {
    if (!InstalledEtcd().ok()) GTEST_SKIP() << "etcd is not installed";
    const int port = FreeStorePorts((kMembers + 1) * kAllSitePorts);
    const auto address = [&](int i) {
      return absl::StrCat("127.0.0.1:", port + i * kAllSitePorts);
    };
    const std::string out = NewDirectory();
    sites_ = WriteSiteFolders(out, {address(0), address(1), address(2)}).value();
    sites_.push_back(AddSiteFolders(out, {address(3)}).value()[0]);
    for (int i = 0; i < kMembers; ++i) Start(i);
  }

  void TearDown() override {
    for (int i = 0; i < kMembers; ++i) Kill(i);
  }

  void Start(int member) {
    const SiteFolder& site = sites_[member];
    const std::string config =
        EtcdConfigFor(InstalledEtcd().value(), ReadFile(site.File(kEtcdConfigFile)).value());
    ASSERT_TRUE(WriteFileAtomically(site.File("test.yaml"), config).ok());
    SubprocessOptions options;
    options.death_signal = SIGKILL;
    options.directory = site.folder;
    members_[member] = Subprocess::Start({"etcd", "--config-file", "test.yaml"}, options).value();
  }

  void Kill(int member) {
    if (!members_[member]) return;
    members_[member]->Signal(SIGKILL);
    members_[member]->Wait();
  }

  // etcd compacts between a listener's first reading and its watch.
  void ExpectThatCompactionHidesNoKey(WatchedStore* writer) {
    const auto etcd = EtcdClient::Open(sites_[0]).value();
    absl::Notification has_heard;
    bool is_first = true;
    WriteOnceStore::Listener listener;
    listener.log_prefix = "";
    listener.on_error = [](const absl::Status&) {};
    listener.on_keys = [&](const StoreKeys& keys) {
      EXPECT_EQ(keys.count("4.entry"), 0);
      if (keys.count("0.missed") > 0 && !has_heard.HasBeenNotified()) has_heard.Notify();
      if (!std::exchange(is_first, false)) return;
      for (const char* key : {"0.missed", "1.missed"}) writer->PutAndAwait({{key, ""}});
      const Json now = etcd->Call("/v3/kv/range", {{"key", "AA=="}}, absl::Minutes(1)).value();
      const Json request = {{"revision", now["header"]["revision"]}};
      EXPECT_TRUE(etcd->Call("/v3/kv/compaction", request, absl::Minutes(1)).ok());
    };
    const auto store = OpenClient(sites_[0]);
    store->Listen(listener);
    EXPECT_TRUE(has_heard.WaitForNotificationWithTimeout(absl::Minutes(1)));
  }

  std::vector<SiteFolder> sites_;  // The last one was added.
  std::optional<Subprocess> members_[kMembers];
};

// One case, since a cluster takes seconds to start.
TEST_F(OnceEtcdTest, TheFirstWriteStandsThroughTheLossOfMembers) {
  WatchedStore first(OpenClient(sites_[0])), added(OpenClient(sites_[3]));
  ExpectThatTheFirstWriteWins(&first, &added);
  constexpr int kMoreThanAPage = 1100;
  for (int i = 0; i < kMoreThanAPage; ++i) first.Put(absl::StrCat("many", i), absl::StrCat(i));
  for (int i = 0; i < kMoreThanAPage; ++i) first.Await(absl::StrCat("many", i));
  EXPECT_EQ(WatchedStore(OpenClient(sites_[1])).AwaitFirst(), first.keys());

  ExpectThatAJoinerReadsOnlyRecentSlots([this] { return OpenClient(sites_[0]); });
  ExpectThatCompactionHidesNoKey(&first);
  WatchedStore joiner(OpenClient(sites_[0]), "");
  joiner.AwaitFirst();

  Kill(0);  // which all watch
  added.Put("without 0", "yes");
  EXPECT_EQ(first.Await("without 0"), "yes");
  EXPECT_EQ(joiner.Await("without 0"), "yes");
  EXPECT_EQ(joiner.keys().count("4.entry"), 0);

  Kill(1);
  first.Put("without a quorum", "later");
  EXPECT_THAT(first.AwaitError().ToString(), HasSubstr("UNAVAILABLE: etcd has no quorum"));
  Start(0);
  EXPECT_EQ(added.Await("without a quorum"), "later");
  first.AwaitRecovery();

  std::vector<std::string> addresses;
  for (const SiteAddress& site : sites_[0].network.sites) {
    addresses.push_back(absl::StrCat(site.host, ":", site.port));
  }
  WatchedStore stranger(OpenClient(WriteSiteFolders(NewDirectory(), addresses).value()[0]));
  EXPECT_THAT(stranger.AwaitError().ToString(), HasSubstr("not of the same `starling sites`"));
}

}  // namespace
}  // namespace starling
