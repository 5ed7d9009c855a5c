#include "experiments/sites/etcd/etcd_program.h"

#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

TEST(EtcdProgram, AnOldVersionIsRefusedByName) {
  EXPECT_EQ(ParseEtcdVersion("etcd Version: 3.4.23\nGit SHA: 1\n").value(), EtcdVersion(3, 4));
  EXPECT_EQ(ParseEtcdVersion("a warning\netcd Version: 3.10.0-rc.1").value(), EtcdVersion(3, 10));
  EXPECT_THAT(ParseEtcdVersion("etcd Version: 3.3.25\n").status().ToString(),
              HasSubstr("is 3.3.25, which is too old; install version 3.4"));
  EXPECT_THAT(ParseEtcdVersion("unsupported platform\n").status().ToString(),
              HasSubstr("says \"unsupported platform\""));
}

TEST(EtcdProgram, EachVersionGetsItsOwnSpellingOnce) {
  const std::string config = "peer-transport-security:\n  cert-file: site.pem\nlogger: zap";
  const std::string v4 = EtcdConfigFor({3, 4}, config), v5 = EtcdConfigFor({3, 5}, config),
                    v6 = EtcdConfigFor({3, 6}, config);
  EXPECT_THAT(v4, HasSubstr(config + "\nPeerTLSInfo: {SkipClientSANVerify: true}\n"));
  EXPECT_THAT(v5, HasSubstr("true}\nexperimental-snapshot-catch-up-entries: 10\n"));
  EXPECT_THAT(v6, HasSubstr("security:\n  skip-client-san-verification: true\n  cert-file"));
  EXPECT_THAT(v6, Not(HasSubstr("experimental")));
  EXPECT_THAT(EtcdConfigFor({3, 5}, "experimental-snapshot-catch-up-entries: 7\n"),
              Not(HasSubstr("entries: 10")));
}

}  // namespace
}  // namespace starling
