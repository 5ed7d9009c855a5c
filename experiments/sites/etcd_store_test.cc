// Runs against three real members of etcd, started from generated folders on loopback ports.
#include "experiments/sites/etcd_store.h"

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

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/files/test_files.h"
#include "experiments/record/directory_store.h"
#include "experiments/record/run_store_conformance.h"
#include "experiments/sites/etcd_member.h"
#include "experiments/sites/founding.h"
#include "experiments/sites/site_folders.h"
#include "experiments/sites/site_store.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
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
    ASSERT_EQ(EtcdStore(Only(member), "none", kPatience).Read().status(), absl::OkStatus());
  }

  std::vector<std::string> addresses;
  std::vector<SiteFolder> sites;

 private:
  const std::string folder_ = NewDirectory();
  pid_t processes_[kMembers] = {};
};

Cluster& cluster = *static_cast<Cluster*>(::testing::AddGlobalTestEnvironment(new Cluster));

// Successive stores belong to different sites.
std::unique_ptr<RunStore> Make(const std::string& directory) {
  static int made = 0;
  return std::make_unique<EtcdStore>(EtcdClient::Open(cluster.sites[made++ % kMembers]).value(),
                                     RunNameOf(directory), kPatience);
}

INSTANTIATE_TEST_SUITE_P(Etcd, RunStoreConformance, ::testing::Values(&Make));

class EtcdStoreTest : public ::testing::Test {
 protected:
  void SetUp() override {
    head_ = store_.Read().value();
    ASSERT_EQ(store_.BeginEra(SampleEra(0, {0, 1, 2}), &head_), absl::OkStatus());
  }
  absl::Status Commit(int64_t step) {
    return store_.Commit(SampleStep(step, {0, 1, 2}), 2, &head_);
  }

  const std::string directory_ = NewDirectory(), name_ = RunNameOf(directory_);
  EtcdStore store_{EtcdClient::Open(cluster.sites[0]).value(), name_, kPatience};
  RunHead head_;
};

TEST_F(EtcdStoreTest, AWriteWhoseAnswerIsLostCountsOnce) {
  int answers = 0;
  store_.client()->LoseAnswers([&] { return ++answers % 3 != 0; });
  EXPECT_EQ(Commit(10), absl::OkStatus());
  EXPECT_EQ(store_.BeginEra(SampleEra(10, {0, 1}), &head_), absl::OkStatus());
  EXPECT_EQ(Commit(20), absl::OkStatus());
  EXPECT_GE(answers, 9);
  const RunHead seen = Make(directory_)->Read().value();
  EXPECT_EQ(seen.eras.size(), 2);
  EXPECT_EQ(seen.latest_step(), 20);
  EXPECT_EQ(seen.version, head_.version);
}

TEST_F(EtcdStoreTest, ARepeatedWriteDoesNotUndoTheEraThatFollowedIt) {
  bool lost = false;
  store_.client()->LoseAnswers([&] {
    if (lost) return false;
    const auto other = Make(directory_);
    RunHead next = other->Read().value();
    EXPECT_EQ(next.latest_step(), 10);
    EXPECT_EQ(other->BeginEra(SampleEra(10, {1, 2}), &next), absl::OkStatus());
    return lost = true;
  });
  EXPECT_EQ(Commit(10), Superseded());
  EXPECT_THAT(store_.Read().value().eras.back().workers, ElementsAre(1, 2));
}

TEST_F(EtcdStoreTest, CompactionLosesNothingAndTheFenceHolds) {
  RunHead stale = head_;
  for (int step = 1; step <= 5; ++step) ASSERT_EQ(Commit(step), absl::OkStatus());
  ASSERT_TRUE(store_.NoteMissing(1, {7, UINT64_MAX}).ok());
  EtcdClient& client = *store_.client();
  const Json compact = {{"revision", head_.version}, {"physical", true}};
  ASSERT_EQ(client.Call("/v3/kv/compaction", compact, kPatience).status(), absl::OkStatus());
  const Json old = {{"key", absl::Base64Escape("any")}, {"revision", stale.version}};
  EXPECT_THAT(std::string(client.Call("/v3/kv/range", old, kPatience).status().message()),
              HasSubstr("compacted"));
  EXPECT_EQ(store_.Commit(SampleStep(9, {0}), 2, &stale), Superseded());
  ASSERT_EQ(Commit(6), absl::OkStatus());
  RunHead seen = store_.Read().value();
  ASSERT_EQ(seen.checkpoints.size(), 2);
  EXPECT_EQ(seen.checkpoints[1].record, SampleStep(5, {}).record);
  EXPECT_THAT(seen.missing[1], ElementsAre(7, UINT64_MAX));
}

TEST_F(EtcdStoreTest, AWipedMemberIsReplacedAndCarriesItsShareAgain) {
  ASSERT_EQ(Commit(10), absl::OkStatus());
  EXPECT_FALSE(PrepareMember(cluster.sites[0], /*replace=*/false).value().replaced);
  cluster.Kill(0);
  std::filesystem::remove_all(cluster.sites[0].File(kEtcdDataFolder));
  ASSERT_EQ(Commit(20), absl::OkStatus());  // through another member
  const MemberStart start = PrepareMember(cluster.sites[0], /*replace=*/false).value();
  EXPECT_TRUE(start.replaced);
  cluster.Start(0, start.config);
  cluster.AwaitMember(0);

  cluster.Kill(1);  // No quorum is left without the new member.
  EXPECT_EQ(Commit(30), absl::OkStatus());
  cluster.Kill(2);
  EXPECT_TRUE(
      absl::IsUnavailable(EtcdStore(cluster.Only(0), name_, absl::ZeroDuration()).Read().status()));
  for (const int member : {1, 2}) cluster.Start(member, kEtcdConfigFile);
  for (const int member : {1, 2}) cluster.AwaitMember(member);
  EXPECT_EQ(store_.Read().value().latest_step(), 30);
}

TEST_F(EtcdStoreTest, ASiteWithOtherKeysIsToldSo) {
  const SiteFolder stranger = WriteSiteFolders(NewDirectory(), cluster.addresses).value()[0];
  const absl::Status status =
      EtcdStore(EtcdClient::Open(stranger).value(), name_, kPatience).Read().status();
  EXPECT_TRUE(absl::IsFailedPrecondition(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("the keys of other sites"));

  // Nor does it help to know the authority's certificate.
  std::filesystem::copy_file(cluster.sites[0].File(kAuthorityFile), stranger.File(kAuthorityFile),
                             std::filesystem::copy_options::overwrite_existing);
  EXPECT_FALSE(
      EtcdStore(EtcdClient::Open(stranger).value(), name_, absl::ZeroDuration()).Read().ok());
}

TEST(SiteStore, ARunThatEtcdDoesNotKnowIsTakenFromTheDirectory) {
  const std::string run = NewDirectory(), name = RunNameOf(run);
  ASSERT_TRUE(DirectoryStore(run).Commit(SampleStep(10, {0, 1, 2}), 2, nullptr).ok());
  const auto lead = SiteStore::Open(cluster.sites[0], run, kPatience).value();
  RunHead head = lead->Read().value();
  ASSERT_EQ(lead->BeginEra(SampleEra(10, {0, 1}), &head), absl::OkStatus());

  const std::string empty = absl::StrCat(NewDirectory(), "/", name, "/");
  const auto late = SiteStore::Open(cluster.sites[2], empty, kPatience).value();
  ASSERT_EQ(late->CatchUp(late->Read().value()), absl::OkStatus());
  EXPECT_EQ(DirectoryStore(empty).Read().value().latest_step(), 10);

  ASSERT_TRUE(WriteEras(empty, {SampleEra(0, {0, 1, 2})}).ok());
  EXPECT_THAT(std::string(late->CatchUp(head).message()), HasSubstr("holds another run"));
}

// A site with the checkpoints after steps 10 and 20, and a store that has only the first.
class SiteAheadTest : public EtcdStoreTest {
 protected:
  void SetUp() override {
    EtcdStoreTest::SetUp();
    ASSERT_EQ(Commit(10), absl::OkStatus());
    ASSERT_EQ(site_->CatchUp(head_), absl::OkStatus());
    ASSERT_TRUE(DirectoryStore(directory_).Commit(SampleStep(20, {0, 1, 2}), 2, nullptr).ok());
  }

  const std::unique_ptr<SiteStore> site_ =
      SiteStore::Open(cluster.sites[1], directory_, kPatience).value();
};

TEST_F(SiteAheadTest, ItStopsAndChangesNothing) {
  ASSERT_EQ(store_.BeginEra(SampleEra(10, {0, 2}), &head_), absl::OkStatus());
  ASSERT_EQ(store_.Commit(SampleStep(15, {0, 2}), 2, &head_), absl::OkStatus());
  ASSERT_EQ(store_.End(RunStatus::kDone, "{}", &head_), absl::OkStatus());
  const absl::Status status = site_->CatchUp(head_);
  EXPECT_TRUE(absl::IsFailedPrecondition(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("has a checkpoint after step 20"));
  EXPECT_THAT(std::string(status.message()), HasSubstr("from step 10 and is at step 15"));
  EXPECT_THAT(CheckpointDirectory(directory_).Steps(), ElementsAre(20, 10));
  EXPECT_EQ(ReadEras(directory_).value().size(), 1);
  EXPECT_EQ(RunDirectory::StatusAt(directory_), "running");
}

TEST_F(SiteAheadTest, ItSetsAsideWhatTheStoreHasPassedOver) {
  ASSERT_EQ(Commit(20), absl::OkStatus());
  ASSERT_EQ(store_.BeginEra(SampleEra(10, {0, 2}), &head_), absl::OkStatus());
  ASSERT_EQ(store_.Commit(SampleStep(20, {0, 2}), 2, &head_), absl::OkStatus());
  ASSERT_EQ(site_->CatchUp(head_), absl::OkStatus());
  EXPECT_FALSE(DirectoryStore(directory_).Read().value().checkpoints.at(0).HasFileOf(1));
  const RunHead aside = DirectoryStore(directory_ + "/earlier/1").Read().value();
  EXPECT_EQ(aside.checkpoints.at(0).text, SampleStep(20, {0, 1, 2}).text);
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
