#include "comm/live/decision.h"

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

// Change 0 has made sites 0 to 2 the members. The job of site n is "jn".
class DecisionTest : public testing::Test {
 protected:
  DecisionTest() {
    rules_.first_sites = {0, 1, 2};
    live::Entry entry;
    for (const int site : rules_.first_sites) {
      (*entry.mutable_place())[site].set_job(absl::StrCat("j", site));
      (*entry.mutable_place())[site].add_address();
    }
    Write("0.entry", "change { at_step: 5 worker: [0, 1, 2] }", entry);
  }

  // Maps come in `note`: Debian's library cannot parse them into code with ThreadSanitizer.
  template <typename Note>
  void Write(const std::string& key, const std::string& text, Note note = {}) {
    ASSERT_TRUE(google::protobuf::TextFormat::MergeFromString(text, &note)) << text;
    ASSERT_EQ(ledger_.Add(key, note.SerializeAsString(), absl::UnixEpoch()), absl::OkStatus());
  }
  void Alarm(const std::string& text) { Write<live::Alarm>("1.alarm", text); }
  void Report(int site, const std::string& text, const std::string& job = "j",
              const std::string& model = "a") {
    live::Report report;
    (*report.mutable_agreement())["the model"] = model;
    Write(LedgerKey(1, "report", {site, absl::StrCat(job, site), 0}), "shards: 1 " + text, report);
  }
  void ReportMembers() {
    for (const int site : {0, 1, 2}) Report(site, "is_member: true promise: 10");
  }
  std::optional<live::Entry> After(int seconds, const std::set<std::string>& gone = {}) {
    return Decide(ledger_, 1, rules_, gone, absl::FromUnixSeconds(seconds), &awaited_);
  }

  Ledger ledger_;
  ChangeRules rules_;
  std::vector<int> awaited_;
};

TEST_F(DecisionTest, TheCutIsTheFewestAveragesAndTheStepTheLatestPromise) {
  Alarm("suspect: 1");
  Report(0, "is_member: true held: 5 cut: 9 promise: 6 waits: 3");
  Report(1, "is_member: true held: 1 promise: 9");
  Report(2, "is_member: true held: 4 cut: 8 promise: 7");
  EXPECT_EQ(After(0).value().change().ShortDebugString(),
            "at_step: 7 worker: 0 worker: 2 lost: 1 cut: 8 lapse { worker: 0 shard: 0 after: 3 } "
            "lapse { worker: 2 shard: 0 after: 0 }");
  EXPECT_EQ(After(0).value().held(), 4);
}

TEST_F(DecisionTest, WhoSuspectsSeveralThatLiveIsDroppedAlsoIfOneStillDownloads) {
  Alarm("by: 0 suspect: [1, 2]");
  for (const int site : {0, 1}) Report(site, "is_member: true");
  EXPECT_FALSE(After(0));
  Report(2, "");
  EXPECT_THAT(After(0).value().change().worker(), ElementsAre(1, 2));
}

TEST_F(DecisionTest, WhoReachesNoNewcomerStaysAndTheyAreDropped) {
  Alarm("by: 0 suspect: [1, 2]");
  Report(0, "is_member: true");
  for (const int site : {1, 2}) Report(site, "");
  EXPECT_THAT(After(0).value().change().worker(), ElementsAre(0));
}

TEST_F(DecisionTest, NoChangeComesBeforeTheLastOne) {
  Alarm("suspect: 1");
  for (const int site : {0, 2}) Report(site, "is_member: true promise: 4");
  EXPECT_EQ(After(0).value().change().at_step(), 5);
}

TEST_F(DecisionTest, AMemberIsAwaitedUntilTheSilenceEndsOrItsPortIsClosed) {
  Alarm("suspect: 1");
  Report(0, "is_member: true");
  EXPECT_FALSE(After(29));
  EXPECT_THAT(awaited_, ElementsAre(2));
  EXPECT_THAT(After(30).value().change().lost(), ElementsAre(1, 2));
  EXPECT_THAT(After(0, {"j2"}).value().change().lost(), ElementsAre(1, 2));
}

TEST_F(DecisionTest, SoIsAnApplicant) {
  Alarm("by: 3 job: 'j3' applies: true");
  ReportMembers();
  EXPECT_FALSE(After(0));
  EXPECT_THAT(After(0, {"j3"}).value().change().worker(), ElementsAre(0, 1, 2));
}

TEST_F(DecisionTest, ASuspectStaysIfNobodyElseDoes) {
  Alarm("suspect: 1");
  Report(1, "is_member: true");
  EXPECT_THAT(After(0, {"j0", "j2"}).value().change().worker(), ElementsAre(1));
}

TEST_F(DecisionTest, ANewcomerCatchesUpFirstUnlessTheMembersWaitForIt) {
  rules_.catches_up = true;
  Alarm("by: 3 applies: true");
  ReportMembers();
  Report(3, "");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2));
  EXPECT_TRUE(entry.place().at(3).has_donor());
  rules_.min_workers = 4;
  EXPECT_THAT(After(0).value().change().worker(), ElementsAre(0, 1, 2, 3));
}

TEST_F(DecisionTest, ASiteThatDiffersIsRefused) {
  Alarm("by: 3 job: 'j3' applies: true");
  ReportMembers();
  Report(3, "", "j", "b");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2));
  EXPECT_EQ(entry.refusal().at("j3"), "site 3 and site 0 differ in the model");
}

TEST_F(DecisionTest, ASiteThatIsFarAheadIsRefused) {
  Alarm("by: 4 job: 'j4' applies: true");
  ReportMembers();
  Report(4, "step: 15");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2));
  EXPECT_THAT(entry.refusal().at("j4"), HasSubstr("joining would discard its progress"));
}

TEST_F(DecisionTest, AnswersToAnEarlierJobOfASiteDoNotRefuseItsNextOne) {
  Alarm("by: 3 job: 'j3' applies: true");
  ReportMembers();
  Report(3, "", "k", "b");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2));
  EXPECT_TRUE(entry.refusal().empty());
}

TEST_F(DecisionTest, AReportThatAStoppedMemberHasLeftRefusesNobody) {
  Alarm("by: 1 suspect: 0");
  Report(1, "is_member: true");
  Report(2, "", "k", "b");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(1));
  EXPECT_TRUE(entry.refusal().empty());
}

TEST_F(DecisionTest, WithoutMembersTheRunStartsFromTheLatestState) {
  Alarm("by: 0 applies: true");
  Report(0, "step: 10 state: 'a'", "k");
  Report(1, "step: 20 state: 'b'", "k");
  EXPECT_FALSE(After(59, {"j2"}));
  EXPECT_THAT(After(60).value().change().worker(), ElementsAre(0, 1));
  Report(2, "step: 20 state: 'b'", "k");
  const live::Entry entry = After(0).value();
  EXPECT_TRUE(entry.starts_run());
  EXPECT_EQ(entry.change().ShortDebugString(),
            "at_step: 20 worker: 0 worker: 1 worker: 2 cut: 20971520 join { worker: 0 donor: 1 }");
}

TEST_F(DecisionTest, ASiteThatReachesNoLivingPeerIsDroppedInTheirPlace) {
  Alarm("by: 0 suspect: [1, 2]");
  Report(0, "is_member: true");
  EXPECT_FALSE(After(1));
  EXPECT_THAT(After(4).value().change().lost(), ElementsAre(1, 2));
  for (const int site : {1, 2}) Report(site, "is_member: true");
  EXPECT_THAT(After(0).value().change().lost(), ElementsAre(0));
}

TEST_F(DecisionTest, ACheckpointThatIsFurtherThanTheMembersWins) {
  rules_.has_checkpoints = rules_.furthest_wins = true;
  Alarm("by: 3 applies: true");
  ReportMembers();
  Report(3, "step: 11");
  const live::Entry entry = After(0).value();
  EXPECT_TRUE(entry.starts_run());
  EXPECT_EQ(entry.change().at_step(), 11);
  EXPECT_THAT(entry.change().worker(), ElementsAre(3));
}

TEST_F(DecisionTest, NoRunStartsAnewBesideALostCheckpoint) {
  rules_.has_checkpoints = true;
  Alarm("by: 0 applies: true");
  Report(0, "step: -1", "k");
  Report(1, "step: 0", "k");
  EXPECT_FALSE(After(1000));
  Report(2, "step: 7", "k");
  EXPECT_EQ(After(0).value().change().at_step(), 7);
}

TEST_F(DecisionTest, NoRunStartsFromHalfADownload) {
  rules_.first_sites = {0};
  Alarm("by: 0 applies: true");
  Report(0, "step: -1", "k");
  const live::Entry entry = After(30).value();
  EXPECT_THAT(entry.refusal().at("k0"), HasSubstr("start again from a checkpoint"));
  EXPECT_LT(entry.change().at_step(), 0);  // by which `train` tells this from a misfit
}

}  // namespace
}  // namespace starling
