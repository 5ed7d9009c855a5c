#include "comm/live/decision.h"

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::string OneLine(const google::protobuf::Message& message) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  printer.PrintToString(message, &text);
  return std::string(absl::StripAsciiWhitespace(text));
}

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
    Write("0.entry",
          "change { at_step: 5 worker: [0, 1, 2] } "
          "run { origin { store: 's' } reached: 5 total: 60 member: [0, 1, 2] }",
          entry);
  }

  // Maps come in `note`: Debian's library cannot parse them into code with ThreadSanitizer.
  template <typename Note>
  void Write(const std::string& key, const std::string& text, Note note = {}) {
    ASSERT_TRUE(google::protobuf::TextFormat::MergeFromString(text, &note)) << text;
    ASSERT_EQ(log_.Add(key, note.SerializeAsString(), absl::UnixEpoch()), absl::OkStatus());
  }
  void Alarm(const std::string& text) { Write<live::Alarm>("1.alarm", text); }
  void Report(int site, const std::string& text, const std::string& job = "j",
              const std::string& model = "a") {
    live::Report report;
    (*report.mutable_agreement())["the model"] = model;
    const ProcessName process{site, absl::StrCat(job, site), 0};
    Write(LogKey(1, "report", process), "shards: 1 " + text, report);
    if (!do_probes_succeed_) return;
    live::Greetings probes;
    for (int other = 0; other < kMostSites; ++other) {
      for (const char* its_job : {"j", "k"}) probes.add_open(absl::StrCat(its_job, other));
    }
    Write(LogKey(1, "greet0", process), "", probes);
  }
  void ReportMembers() {
    for (const int site : {0, 1, 2}) Report(site, "is_member: true promise: 10");
  }
  std::optional<live::Entry> After(int seconds, const std::set<std::string>& gone = {}) {
    return Decide(log_, 1, rules_, gone, absl::FromUnixSeconds(seconds), &pending_);
  }

  static constexpr int kMostSites = 8;
  bool do_probes_succeed_ = true;  // Otherwise the test writes their results.
  MembershipLog log_;
  ChangeRules rules_;
  PendingDecision pending_;
};

TEST_F(DecisionTest, TheCutIsTheFewestTransactionsAndTheStepTheLatestPromise) {
  Alarm("suspect: 1");
  Report(0, "is_member: true held: 5 cut: 9 promise: 6 waits: 3");
  Report(1, "is_member: true held: 1 promise: 9");
  Report(2, "is_member: true held: 4 cut: 8 promise: 7");
  EXPECT_EQ(OneLine(After(0).value().change()),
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
  EXPECT_THAT(pending_.awaited, ElementsAre(2));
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

std::string WithVersion(const std::string& version, int protocol) {
  return absl::StrCat(" property { name: 'the version of Starling' value: '", version,
                      "' } protocol: ", protocol);
}

TEST_F(DecisionTest, AnotherProtocolIsRefusedWithBothVersionsAndNothingElse) {
  rules_.incompatibility = [](const auto&...) { return "a detail"; };
  Alarm("by: 3 job: 'j3' applies: true");
  for (const int site : {0, 1, 2}) Report(site, "is_member: true" + WithVersion("2.0.0", 2));
  Report(3, WithVersion("1.0.0", 1), "j", "b");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2));
  EXPECT_EQ(entry.refusal().at("j3"),
            "site 3 has version 1.0.0 (protocol 1) of Starling, and site 0 has version 2.0.0 "
            "(protocol 2), which cannot train together: install the same version at all sites");
  EXPECT_THAT(entry.news(), ElementsAre(HasSubstr("site 3 has version 1.0.0")));
}

TEST_F(DecisionTest, VersionsWithOneProtocolTrainTogether) {
  Alarm("by: 3 job: 'j3' applies: true");
  for (const int site : {0, 1, 2}) Report(site, "is_member: true" + WithVersion("2.0.0", 2));
  Report(3, WithVersion("2.0.1", 2));
  EXPECT_THAT(After(0).value().change().worker(), ElementsAre(0, 1, 2, 3));
}

TEST_F(DecisionTest, AStoredEntryWithoutARunHasItsOwnMembersAndStep) {
  Write<live::Entry>("1.entry", "change { at_step: 9 worker: [0, 2] }");
  EXPECT_THAT(RunAfter(log_, 1).member(), ElementsAre(0, 2));
  EXPECT_EQ(RunAfter(log_, 1).reached(), 9);
}

TEST_F(DecisionTest, APropertyRefusesASiteOnlyIfBothRequireIt) {
  Alarm("by: 3 job: 'j3' applies: true");
  for (const int site : {0, 1}) Report(site, "is_member: true");
  Report(2, "is_member: true property { name: 'the base' value: 'a' is_required: true }");
  Report(3, "property { name: 'the base' value: 'b' is_required: true advice: 'copy it' }");
  Report(4, "property { name: 'the base' value: 'b' }");
  Report(5, "");
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2, 4, 5));
  EXPECT_EQ(entry.refusal().at("j3"),
            "site 3 differs from site 2 in the base (b against a): copy it");
}

TEST_F(DecisionTest, OnlyARequiredPartOfAPropertyRefusesASiteAndIsNamed) {
  const auto base = [](const std::string& pooler, const std::string& layer) {
    return "property { name: 'the base' is_required: true value: '" + pooler + layer +
           "' part { name: 'pooler' value: '" + pooler +
           "' } part { name: 'layer' is_required: true value: '" + layer + "' } }";
  };
  Alarm("by: 3 job: 'j3' applies: true");
  for (const int site : {0, 1, 2}) Report(site, "is_member: true " + base("a", "x"));
  Report(3, base("b", "y"));
  Report(4, base("b", "x"));
  const live::Entry entry = After(0).value();
  EXPECT_THAT(entry.change().worker(), ElementsAre(0, 1, 2, 4));
  EXPECT_EQ(entry.refusal().at("j3"),
            "site 3 differs from site 0 in the base (by against ax), for example in layer");
}

TEST_F(DecisionTest, ASiteThatIsFarAheadInAnotherRunIsRefused) {
  Alarm("by: 4 job: 'j4' applies: true");
  ReportMembers();
  Report(4, "step: 15 origin { store: 's' run: 7 }");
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
  EXPECT_EQ(OneLine(entry.change()),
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
  rules_.has_checkpoints = true;
  rules_.furthest_wins = true;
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
  EXPECT_LT(entry.change().at_step(), 0);  // `train` tells this from a mismatch by it
}

// The same run under the rules of sites, after all of its jobs have ended.
class RestartTest : public DecisionTest {
 protected:
  RestartTest() {
    rules_ = ChangeRules::OfSites(3, /*min_workers=*/1, /*timeout_seconds=*/600);
    Alarm("by: 0 job: 'k0' applies: true");
  }
  void RequestJoin(int site, int step, const std::string& origin = "",
                   const std::string& more = "total: 60") {
    Report(site, absl::StrCat("step: ", step, " origin { store: 's' ", origin, " } ", more), "k");
  }
  void EndRun(const std::string& done = "step: 59 is_end: true") {
    for (const int site : {0, 1, 2}) {
      Write<live::Done>(LogKey(0, "done", {site, absl::StrCat("j", site), 0}), done);
    }
  }
  void Greet(int site, const std::string& job, const std::string& text) {
    Write<live::Greetings>(LogKey(1, "greet0", {site, job, 0}), text);
  }
  void GiveUp() { ASSERT_TRUE(log_.Add(LogKey(1, kGiveUpKey), "1", {}).ok()); }
};

TEST_F(RestartTest, ARunThatWouldGoBackWaitsForItsMembersAndThenSaysWhatIsLost) {
  for (const int site : {0, 1}) RequestJoin(site, 4);
  EXPECT_FALSE(After(1'000'000));
  EXPECT_THAT(pending_.without_limit, HasSubstr("site 2, which may have a later state"));
  RequestJoin(2, 0);
  EXPECT_THAT(After(0).value().news(),
              ElementsAre(HasSubstr("at least step 5 and goes back to step 4")));
}

TEST_F(RestartTest, ASiteThatWasLeftBehindWaitsAlthoughItIsPastTheLastChange) {
  RequestJoin(3, 7);
  EXPECT_FALSE(After(1'000'000));
  EXPECT_THAT(pending_.awaited, ElementsAre(0, 1, 2));
  GiveUp();
  EXPECT_THAT(After(30).value().news(), ElementsAre(HasSubstr("goes back to step 7")));
}

TEST_F(RestartTest, ACopyOfAMembersCheckpointResumesTheRun) {
  RequestJoin(3, 7, "saved_by: 1");
  EXPECT_EQ(After(60).value().change().at_step(), 7);
}

TEST_F(RestartTest, AnyStateOfTheStepAtWhichAllStoppedLosesNothing) {
  EndRun("step: 6");
  RequestJoin(3, 7);
  EXPECT_THAT(After(60).value().news(), ElementsAre());
}

TEST_F(RestartTest, MembersThatLeftDuringAWaitResumeWithoutALoss) {
  for (const int site : {0, 1, 2}) Write<live::Done>(absl::StrCat("0.left", site), "step: 11");
  RequestJoin(0, 8);
  EXPECT_FALSE(After(1'000'000));
  RequestJoin(1, 12, "parting: LEFT");
  EXPECT_THAT(After(60).value().news(), ElementsAre());
}

TEST_F(RestartTest, ASiteThatWasAwayHearsOfAnEarlyStopUnlessAMemberResumes) {
  EndRun("step: 29 is_early_stop: true");
  RequestJoin(3, 7);
  EXPECT_FALSE(After(60));
  EXPECT_THAT(pending_.too_late, ElementsAre(3));
  RequestJoin(0, 30);
  EXPECT_EQ(After(60).value().change().at_step(), 30);
}

TEST_F(RestartTest, TooFewSitesWaitWithoutALimitAndHearOfARunThatTheyMissed) {
  rules_.min_workers = 2;
  EndRun();
  RequestJoin(0, 0);
  EXPECT_FALSE(After(1'000'000));
  EXPECT_THAT(pending_.without_limit, HasSubstr("sites 1, 2 to start"));
  EXPECT_THAT(pending_.without_limit, HasSubstr("the last run has ended at step 60"));
}

TEST_F(RestartTest, AJoinerSaysThatItGivesUpStepsFromBeforeTheResume) {
  for (const int site : {1, 2}) Report(site, "is_member: true made: 30 promise: 30");
  RequestJoin(0, 12, "start: -1");
  EXPECT_THAT(After(0).value().news(), ElementsAre(HasSubstr("gives up its state of step 12")));
}

TEST_F(RestartTest, TheUserMayGiveTheRestUp) {
  RequestJoin(0, 4);
  GiveUp();
  EXPECT_EQ(After(30).value().change().at_step(), 4);
}

TEST_F(RestartTest, ARunOfAnotherNameWaitsOnlyAsAtAFirstStart) {
  RequestJoin(0, 0, "", "run_name: 'next'");
  EXPECT_FALSE(After(59));
  EXPECT_EQ(After(60).value().run().origin().run(), 1);
}

TEST_F(RestartTest, AStateMadeAloneOrInAnotherRunLosesToAnEarlierOne) {
  RequestJoin(0, 12, "parting: DROPPED");
  RequestJoin(1, 10, "run: 7");
  RequestJoin(2, 8);
  EXPECT_EQ(After(0).value().change().at_step(), 8);
}

TEST_F(RestartTest, AStateMadeAloneIsNeitherUsedNorOverwrittenUnasked) {
  RequestJoin(0, 12, "parting: DROPPED");
  for (const int site : {1, 2}) RequestJoin(site, 0);
  EXPECT_FALSE(After(1'000'000));
  GiveUp();
  EXPECT_EQ(After(0).value().change().at_step(), 12);
}

TEST_F(RestartTest, AStateThatLeftAnAverageWinsUnlessAnotherHasFinishedThat) {
  RequestJoin(0, 12, "parting: LEFT");
  RequestJoin(1, 8);
  EXPECT_EQ(After(60).value().change().at_step(), 12);
  RequestJoin(2, 12);
  EXPECT_EQ(After(0).value().place().at(0).donor(), 2);
}

TEST_F(RestartTest, OnlyAStateFromAnotherStartOvertakesTheMembers) {
  for (const int site : {1, 2}) Report(site, "is_member: true made: 9 promise: 10");
  RequestJoin(0, 12);
  EXPECT_FALSE(After(0).value().starts_run());
  RequestJoin(3, 20, "start: 7");
  EXPECT_EQ(After(0).value().change().at_step(), 20);
}

TEST_F(RestartTest, ASiteHearsOfTheEndUnlessAllRepeatIt) {
  EndRun();
  RequestJoin(0, 56);
  EXPECT_FALSE(After(60));
  EXPECT_THAT(pending_.too_late, ElementsAre(0));
  for (const int site : {1, 2}) RequestJoin(site, 56);
  EXPECT_THAT(After(0).value().news(), ElementsAre(HasSubstr("had ended at step 60")));
}

TEST_F(RestartTest, AnEmptyStartOrALargerTotalFollowsTheEnd) {
  EndRun();
  RequestJoin(0, 0);
  EXPECT_EQ(After(60).value().run().origin().run(), 1);
  RequestJoin(1, 60, "", "total: 90");
  EXPECT_EQ(After(60).value().change().at_step(), 60);
  EXPECT_FALSE(After(60).value().run().has_ended_at());
}

TEST_F(RestartTest, AMemberThatNobodyReachesIsReplacedOnceItStallsTheRun) {
  do_probes_succeed_ = false;
  Report(2, "is_member: true address: 'c:7475:node'");
  for (const int site : {0, 1}) RequestJoin(site, 4, "", "is_shut_out: true");
  Greet(0, "k0", "open: 'k1' closed: 'j2'");
  Greet(1, "k1", "open: 'k0' closed: 'j2'");
  EXPECT_FALSE(After(0));
  Greet(2, "j2", "open: ['k0', 'k1']");
  EXPECT_EQ(After(0).value().closed_port().at("k0"), "site 0 cannot connect to site 2 at c:7475");
  rules_.min_workers = 2;
  EXPECT_THAT(After(0).value().change().worker(), ElementsAre(0, 1));
}

TEST(RulesOfRunTest, TheLargestGroupStaysAndThenTheOneThatTrains) {
  EXPECT_THAT(SitesOutOfStep({{0, 4}, {1, 7}, {2, 7}}), ElementsAre(0));
  EXPECT_THAT(SitesOutOfStep({{0, 7}, {1, 4}}), ElementsAre(0));
  EXPECT_THAT(SitesOutOfStep({{0, 7}, {1, 5}}), ElementsAre(1));
  EXPECT_THAT(SitesOutOfStep({{0, 4}, {1, 7}, {2, 7}}, /*stopping=*/{1, 2}), ElementsAre(1, 2));
}

TEST(RulesOfRunTest, AStepThatWasLeftCountsUnlessAllWhoStayedHadBegunIt) {
  live::Report left;
  left.set_step(24);
  left.mutable_origin()->set_parting(live::Origin::LEFT);
  live::Run run;
  run.set_reached(24);
  run.set_passed(22);
  EXPECT_EQ(KindOf(left, run), StateKind::kOfRun);
  run.set_passed(24);
  EXPECT_EQ(KindOf(left, run), StateKind::kMadeAlone);
}

TEST(RulesOfRunTest, BackoffDoublesUpToAMinuteAlsoIfEachTryTakesLong) {
  RetryBackoff backoff;
  absl::Time now;
  for (const double seconds : {0., .5, 1., 2., 4., 8., 16., 32., 60., 60.}) {
    EXPECT_EQ(backoff.AfterFailure(now += absl::Minutes(2)), absl::Seconds(seconds));
  }
  EXPECT_EQ(backoff.AfterFailure(now + absl::Hours(1)), absl::ZeroDuration());
}

}  // namespace
}  // namespace starling
