#include "data/similar_names.h"

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;
using NamePairs = std::vector<std::pair<std::string, std::string>>;

TEST(SimilarNamesTest, SpellingsOfOneNameAreFoundHoweverFrequent) {
  for (const auto& [a, b] : NamePairs{{"north", "NORTH"},
                                      {"north", "north "},
                                      {"St. Mary's", "st marys"},
                                      {"New York", "New\u00a0York"},
                                      {"site_1", "Site 01"},
                                      {"7", "007"},
                                      {"Zürich", "ZURICH"},
                                      {"Zürich", "Zu\u0308rich"},
                                      {"Zürich", "Z\xfcrich"},
                                      {"Łódź", "Lodz"},
                                      {"Київ", "КИЇВ"}}) {
    EXPECT_THAT(SimilarNames({a, b}, {9, 9}), ElementsAre(Pair(1, 0))) << b;
  }
}

TEST(SimilarNamesTest, ASlipIsFoundIfItIsRare) {
  for (const char* slip : {"nort", "orth", "nroth", "norht", "norrth", "morth", "Nortj"}) {
    EXPECT_THAT(SimilarNames({slip, "south", "north"}, {1, 40, 40}), ElementsAre(Pair(0, 2)))
        << slip;
    EXPECT_THAT(SimilarNames({slip, "north"}, {30, 40}), IsEmpty()) << slip;
  }
}

TEST(SimilarNamesTest, NamesThatCountAreDifferent) {
  for (const auto& [a, b] : NamePairs{{"site1", "site2"},
                                      {"site1", "site10"},
                                      {"ward A", "ward B"},
                                      {"wardA", "wardB"},
                                      {"f1_11", "f11_1"},
                                      {"-1", "1"},
                                      {"1.5", "1.05"},
                                      {"+", "*"},
                                      {"ann", "ian"},
                                      {"north", "south"},
                                      {"北京", "南京"}}) {
    EXPECT_THAT(SimilarNames({a, b}, {1, 99}), IsEmpty()) << b;
  }
}

}  // namespace
}  // namespace starling
