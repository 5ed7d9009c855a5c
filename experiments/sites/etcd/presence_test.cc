#include "experiments/sites/etcd/presence.h"

#include "gtest/gtest.h"

namespace starling {
namespace {

absl::Time Minute(int minute) { return absl::UnixEpoch() + absl::Minutes(minute); }

TEST(PresenceWatch, TheLastSiteThatExitsIsMissedAtOnce) {
  PresenceWatch watch;
  EXPECT_FALSE(watch.AnyPresent(Minute(0)));
  watch.See({{"a", "1"}, {"b", "2"}}, Minute(0));
  watch.See({{"b", "2"}}, Minute(1));
  EXPECT_TRUE(watch.AnyPresent(Minute(1)));
  watch.See({}, Minute(2));
  EXPECT_FALSE(watch.AnyPresent(Minute(2)));
}

TEST(PresenceWatch, AKilledSiteCountsForTenMinutesAfterItsLastWrite) {
  PresenceWatch watch;
  watch.See({{"a", "1"}}, Minute(0));
  watch.See({{"a", "2"}}, Minute(5));
  watch.See({{"a", "2"}}, Minute(14));
  EXPECT_TRUE(watch.AnyPresent(Minute(14)));
  EXPECT_FALSE(watch.AnyPresent(Minute(15)));
}

}  // namespace
}  // namespace starling
