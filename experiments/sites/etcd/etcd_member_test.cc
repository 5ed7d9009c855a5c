// Runs against three real members of etcd, started from generated folders on loopback ports.
#include "experiments/sites/etcd/etcd_member.h"

#include <netinet/in.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/files/test_files.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/etcd/founding.h"
#include "experiments/sites/site_folders.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

constexpr int kMembers = 3;
constexpr absl::Duration kPatience = absl::Seconds(90);

bool IsFree(int port) {
  const int probe = socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const bool free = bind(probe, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0;
  close(probe);
  return free;
}

std::vector<std::string> FreeAddresses() {
  // Below the ephemeral ports, so that no outgoing connection takes one meanwhile.
  static int port = 20000 + getpid() % 300 * 40;
  std::vector<std::string> addresses;
  for (; addresses.size() < kMembers; port += kAllSitePorts) {
    if (IsFree(port + kStoreClientPort) && IsFree(port + kStorePeerPort)) {
      addresses.push_back(absl::StrCat("127.0.0.1:", port));
    }
  }
  return addresses;
}

absl::Status Write(EtcdClient* client, absl::Duration patience) {
  return client->Call("/v3/kv/put", {{"key", "AAAA"}}, patience).status();
}

class Cluster : public ::testing::Environment {
 public:
  void SetUp() override {
    if (std::system("command -v etcd > /dev/null") != 0) GTEST_SKIP() << "etcd is not installed";
    addresses = FreeAddresses();
    sites = WriteSiteFolders(folder_, addresses).value();
    for (int i = 0; i < kMembers; ++i) Start(i, kEtcdConfigFile);
    for (int i = 0; i < kMembers; ++i) AwaitMember(i);
  }

  void TearDown() override {
    for (int i = 0; i < kMembers; ++i) Kill(i);
    std::filesystem::remove_all(folder_);
  }

  void Start(int member, const std::string& config) {
    const char* const folder = sites[member].folder.c_str();
    processes_[member] = fork();
    if (processes_[member] != 0) return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (chdir(folder) == 0) execlp("etcd", "etcd", "--config-file", config.c_str(), nullptr);
    _exit(1);
  }

  void Kill(int member) {
    if (processes_[member] <= 0) return;
    kill(processes_[member], SIGKILL);
    waitpid(std::exchange(processes_[member], 0), nullptr, 0);
  }

  // Returns a client that asks no other member.
  std::unique_ptr<EtcdClient> Only(int member) const {
    SiteFolder site = sites[member];
    site.network.sites = {site.network.sites[member]};
    site.worker = 0;
    site.store_members = 1;
    return EtcdClient::Open(site).value();
  }

  void AwaitMember(int member) const {
    ASSERT_EQ(Write(Only(member).get(), kPatience), absl::OkStatus());
  }

  std::vector<std::string> addresses;
  std::vector<SiteFolder> sites;

 private:
  const std::string folder_ = NewDirectory();
  pid_t processes_[kMembers] = {};
};

Cluster& cluster = *static_cast<Cluster*>(::testing::AddGlobalTestEnvironment(new Cluster));

TEST(EtcdMember, AWipedMemberIsReplacedAndCarriesItsShareAgain) {
  const auto client = EtcdClient::Open(cluster.sites[0]).value();
  ASSERT_EQ(Write(client.get(), kPatience), absl::OkStatus());
  EXPECT_FALSE(PrepareMember(cluster.sites[0], /*replace=*/false).value().replaced);
  cluster.Kill(0);
  std::filesystem::remove_all(cluster.sites[0].File(kEtcdDataFolder));
  ASSERT_EQ(Write(client.get(), kPatience), absl::OkStatus());  // through another member
  const MemberStart start = PrepareMember(cluster.sites[0], /*replace=*/false).value();
  EXPECT_TRUE(start.replaced);
  cluster.Start(0, start.config);
  cluster.AwaitMember(0);

  cluster.Kill(1);  // No quorum is left without the new member.
  EXPECT_EQ(Write(client.get(), kPatience), absl::OkStatus());
  cluster.Kill(2);
  EXPECT_TRUE(absl::IsUnavailable(Write(cluster.Only(0).get(), absl::ZeroDuration())));
  for (const int member : {1, 2}) cluster.Start(member, kEtcdConfigFile);
  for (const int member : {1, 2}) cluster.AwaitMember(member);
}

TEST(EtcdMember, ASiteWithOtherKeysIsToldSo) {
  const SiteFolder stranger = WriteSiteFolders(NewDirectory(), cluster.addresses).value()[0];
  const absl::Status status = Write(EtcdClient::Open(stranger).value().get(), kPatience);
  EXPECT_TRUE(absl::IsFailedPrecondition(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("the keys of other sites"));

  // Nor does it help to know the authority's certificate.
  std::filesystem::copy_file(cluster.sites[0].File(kAuthorityFile), stranger.File(kAuthorityFile),
                             std::filesystem::copy_options::overwrite_existing);
  EXPECT_FALSE(Write(EtcdClient::Open(stranger).value().get(), absl::ZeroDuration()).ok());
}

TEST(Founding, AMajorityBootstrapsOnlyIfNoneKnowsThatTheClusterHasRun) {
  EXPECT_FALSE(MayBootstrap({{0, false}}, 3));
  EXPECT_FALSE(MayBootstrap({{0, false}, {1, false}}, 4));
  EXPECT_TRUE(MayBootstrap({{0, false}, {2, false}}, 3));
  EXPECT_FALSE(MayBootstrap({{0, false}, {2, true}}, 3));
  EXPECT_TRUE(MayBootstrap({{0, true}, {1, true}, {2, true}}, 3));
}

TEST(Founding, AMemberWithoutDataDoesNotBootstrapAlone) {
  const auto sites = WriteSiteFolders(NewDirectory(), FreeAddresses()).value();
  std::filesystem::create_directories(sites[0].File("etcd-data/member/wal"));
  int beats = 0;
  EXPECT_TRUE(absl::IsCancelled(
      PrepareMember(sites[0], /*replace=*/false, [&] { return ++beats < 3; }).status()));

  std::vector<std::future<absl::StatusOr<MemberStart>>> starts;
  starts.reserve(sites.size());
  for (const SiteFolder& site : sites) {
    starts.push_back(
        std::async(std::launch::async, [&site] { return PrepareMember(site, false); }));
  }
  for (auto& start : starts) EXPECT_EQ(start.get().value().config, kEtcdConfigFile);
}

TEST(Founding, ARunDirectoryRemindsARestoredFolderButNotANewOne) {
  const std::string run = NewDirectory();
  const SiteFolder restored = WriteSiteFolders(NewDirectory(), cluster.addresses).value()[0];
  const SiteFolder fresh = WriteSiteFolders(NewDirectory(), cluster.addresses).value()[0];
  ASSERT_EQ(NoteClusterInRun(restored, run), absl::OkStatus());
  for (const SiteFolder& site : {restored, fresh}) {
    ASSERT_EQ(RecallClusterFromRun(site, run), absl::OkStatus());
  }
  EXPECT_TRUE(ClusterHasRun(restored));
  EXPECT_FALSE(ClusterHasRun(fresh));
}

}  // namespace
}  // namespace starling
