#include "experiments/sites/site_folders.h"

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "experiments/sites/site.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

namespace fs = std::filesystem;
using ::testing::HasSubstr;

TEST(SiteFolders, EachHasItsRankAllAddressesAndPrivateKeys) {
  const std::string out = NewDirectory();
  ASSERT_TRUE(WriteSiteFolders(out, {"a.example", "10.0.0.2:9000"}).ok());
  const SiteFolder a = ReadSite(out + "/a.example").value(),
                   b = ReadSite(out + "/10.0.0.2_9000").value();
  EXPECT_EQ(a.worker, 0);
  EXPECT_EQ(b.worker, 1);
  EXPECT_EQ(b.network.sites[0].port, kDefaultSitePort);
  EXPECT_EQ(a.network.sites[1].host, "10.0.0.2");
  EXPECT_EQ(a.network.secret, b.network.secret);
  EXPECT_EQ(a.network.silence, absl::Seconds(30));
  EXPECT_NE(*ReadFile(a.File(kKeyFile)), *ReadFile(b.File(kKeyFile)));
  for (const auto& entry : fs::recursive_directory_iterator(out)) {
    EXPECT_EQ(entry.status().permissions() & ~fs::perms::owner_all, fs::perms::none)
        << entry.path();
  }
  EXPECT_NE(WriteSiteFolders(NewDirectory(), {"a", "b"}).value()[0].network.secret,
            a.network.secret);
}

TEST(SiteFolders, NothingIsWrittenAfterAMistake) {
  const std::string out = NewDirectory();
  const std::vector<std::pair<std::string, std::string>> mistakes = {
      {"a", "share ports of a"},           {"a:7474", "share ports of a"},
      {"../b", "neither a host name"},     {"b c", "neither a host name"},
      {"", "neither a host name"},         {"b:x", "is not HOST or HOST:PORT"},
      {"::1", "is not HOST or HOST:PORT"}, {"b:65532", "must be from 1 to 65531"},
      {"localhost", "loopback address"}};
  for (const auto& [address, message] : mistakes) {
    EXPECT_THAT(std::string(WriteSiteFolders(out, {"a", address}).status().message()),
                HasSubstr(message));
  }
  EXPECT_TRUE(fs::is_empty(out));
  ASSERT_TRUE(WriteSiteFolders(out, {"a", "b"}).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(WriteSiteFolders(out, {"c", "b"}).status()));
  EXPECT_FALSE(fs::exists(out + "/c"));
}

TEST(SiteFolders, TheStoreIsEtcdUnlessTheFolderNamesAnother) {
  for (const std::string store : {"etcd", "embedded", "/mnt/a \"b\"\\ü"}) {
    const SiteFolder site = WriteSiteFolders(NewDirectory(), {"a", "b"}, store).value()[1];
    EXPECT_EQ(ReadSite(site.folder).value().store, store);
    EXPECT_TRUE(ReadSite(site.folder).value().names_store);
    EXPECT_TRUE(fs::exists(site.File(kEtcdConfigFile)));  // for `train`
  }
  EXPECT_THAT(WriteSiteFolders(NewDirectory(), {"a", "b"}, "embeded").status().ToString(),
              HasSubstr("the store is \"embeded\"; it must be etcd, embedded, or"));
}

TEST(SiteFolders, AddedSitesContinueTheRanksAndChangeNoFolder) {
  const std::string out = NewDirectory();
  const SiteFolder first = WriteSiteFolders(out, {"z", "b"}, kEmbeddedStore).value()[0];
  const std::string before = ReadFile(first.File(kSiteFile)).value();
  ASSERT_TRUE(AddSiteFolders(out, {"c"}).ok());
  ASSERT_TRUE(AddSiteFolders(out, {"a:9000", "e"}).ok());
  EXPECT_EQ(ReadFile(first.File(kSiteFile)).value(), before);
  EXPECT_EQ(ReadSite(out + "/c").value().worker, 2);
  const SiteFolder added = ReadSite(out + "/a_9000").value();
  EXPECT_EQ(added.worker, 3);
  EXPECT_EQ(added.sites(), 5);
  EXPECT_TRUE(added.added);
  EXPECT_EQ(added.store, kEmbeddedStore);
  EXPECT_EQ(added.store_members, 2);
  EXPECT_EQ(added.network.secret, first.network.secret);
  EXPECT_EQ(*ReadFile(added.File(kKeyFile)), *ReadFile(first.File(kKeyFile)));
  EXPECT_FALSE(fs::exists(added.File(kEtcdConfigFile)));
}

TEST(SiteFolders, NothingIsAddedAfterAMistake) {
  const std::string out = NewDirectory();
  const auto problem = [&](const std::string& address) {
    return AddSiteFolders(out, {"new", address}).status().ToString();
  };
  EXPECT_THAT(problem("c"), HasSubstr("has no folder of a site"));
  ASSERT_TRUE(WriteSiteFolders(out, {"a", "b"}).ok());
  EXPECT_THAT(problem("b"), HasSubstr("sites 1 and 3 share ports of b"));
  EXPECT_THAT(problem("localhost"), HasSubstr("loopback address"));
  ASSERT_TRUE(WriteSiteFolders(out, {"x", "y"}).ok());
  EXPECT_THAT(problem("c"), HasSubstr("belong to different runs"));
  EXPECT_FALSE(fs::exists(out + "/new"));
}

TEST(SiteFolders, DamageIsNamed) {
  const SiteFolder site = WriteSiteFolders(NewDirectory(), {"a", "b"}).value()[0];
  const auto problem = [&] { return std::string(ReadSite(site.folder).status().message()); };
  ASSERT_TRUE(WriteFileAtomically(site.File(kSecretFile), "short").ok());
  EXPECT_THAT(problem(), HasSubstr("the secret is not a CURVE key"));
  ASSERT_TRUE(WriteFileAtomically(site.File(kSiteFile), "").ok());
  EXPECT_THAT(problem(), HasSubstr("at least 2 sites"));
  fs::remove(site.File(kSiteFile));
  EXPECT_THAT(problem(), HasSubstr("`starling sites` writes"));
}

}  // namespace
}  // namespace starling
