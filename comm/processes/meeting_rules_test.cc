// Who begins an era and who is turned away, in virtual time and on a network that loses nothing.
#include "comm/processes/meeting_rules.h"

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using Next = MeetingRules::Next;

class MeetingRulesTest : public testing::Test {
 protected:
  struct Worker final : MeetingRules::Wire {
    void Find(const std::set<int>& /*workers*/) override {}
    void Say(int to, const MeetingHello& hello) override {
      test->Post(to, [this, hello](MeetingRules* rules) { rules->OnHello(hello, test->now_); });
    }
    void Answer(int to, const MeetingAnswer& answer) override {
      test->Post(to, [this, answer](MeetingRules* rules) { rules->OnAnswer(answer, test->now_); });
    }

    MeetingRulesTest* test = nullptr;
    Meeting::Options options;
    std::unique_ptr<MeetingRules> rules;
    Next next = Next::kWait;
    std::vector<std::string> notices;
  };

  // Identities fit if they begin with the same letter.
  void Start(int number, const std::string& identity) {
    Worker* const worker = &workers_[number];
    worker->test = this;
    worker->next = Next::kWait;
    worker->options = common_;
    worker->options.worker = number;
    worker->options.workers = 3;
    worker->options.identity = identity;
    worker->options.newest = [this] { return newest_; };
    worker->options.misfit = [identity](int other, const std::string& theirs) {
      return theirs[0] == identity[0] ? "" : absl::StrCat(other, " has ", theirs);
    };
    worker->options.notice = [worker](const std::string& news) { worker->notices.push_back(news); };
    worker->rules = std::make_unique<MeetingRules>(&worker->options, worker, now_);
  }

  void Post(int to, const std::function<void(MeetingRules*)>& deliver) {
    mail_.emplace_back([this, to, deliver] {
      const auto found = workers_.find(to);
      if (found == workers_.end()) return;
      const Next next = found->second.next;
      if (next == Next::kWait || next == Next::kBegin) deliver(found->second.rules.get());
    });
  }

  void Pass(double seconds) {
    for (const double end = now_ + seconds; now_ < end; now_ += 0.05) {
      for (auto& [number, worker] : workers_) {
        if (worker.next != Next::kWait) continue;
        worker.next = worker.rules->Decide(now_);
        if (worker.next == Next::kBegin) worker.rules->Begin("", "", now_);
      }
      for (; !mail_.empty(); mail_.pop_front()) mail_.front()();
    }
  }

  std::vector<int> EraOf(int lead) {
    return workers_[lead].next == Next::kBegin ? workers_[lead].rules->workers()
                                               : std::vector<int>();
  }

  absl::Status EndOf(int worker) {
    return workers_[worker].next == Next::kGiveUp ? workers_[worker].rules->Failure()
                                                  : absl::OkStatus();
  }

  Meeting::Options common_;
  Writers newest_{0, {0, 1, 2}};
  double now_ = 1;
  std::map<int, Worker> workers_;
  std::deque<std::function<void()>> mail_;
};

TEST_F(MeetingRulesTest, IdentitiesMayDifferAndFit) {
  for (int i = 0; i < 3; ++i) Start(i, absl::StrCat("a", i));
  Pass(1);
  EXPECT_THAT(EraOf(0), ElementsAre(0, 1, 2));
}

TEST_F(MeetingRulesTest, TheMajorityBeginsWithoutAMisfitEvenIfThatIsWorker0) {
  common_.min_workers = 2;
  for (int i = 0; i < 3; ++i) Start(i, i == 0 ? "b" : "a");
  Pass(5);
  EXPECT_THAT(EraOf(1), ElementsAre(1, 2));
  EXPECT_THAT(workers_[1].notices, ElementsAre("0 has b"));
  EXPECT_EQ(EndOf(0),
            absl::FailedPreconditionError("worker 0 cannot train with workers 1, 2: 1 has a"));
}

TEST_F(MeetingRulesTest, WhereAllAreNeededAllLearnTheReasonEvenWhoComesLate) {
  common_.min_workers = 3;
  Start(0, "a");
  Start(2, "b");
  Pass(20);
  Start(1, "a");
  Pass(5);
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(absl::IsFailedPrecondition(EndOf(i))) << i;
  EXPECT_THAT(workers_[1].notices, Contains("2 has b"));
}

TEST_F(MeetingRulesTest, AMisfitDoesNotDisturbAnEra) {
  newest_.step = 10;
  for (int i = 0; i < 2; ++i) Start(i, "a");
  Pass(5);
  ASSERT_THAT(EraOf(0), ElementsAre(0, 1));
  Start(2, "b");
  Pass(1);
  EXPECT_FALSE(workers_[0].rules->somebody_waits(now_));
  Pass(3);
  EXPECT_EQ(EndOf(2),
            absl::FailedPreconditionError("worker 2 cannot train with worker 0: 0 has a"));
  Start(2, "a");
  Pass(1);
  EXPECT_TRUE(workers_[0].rules->somebody_waits(now_));
}

TEST_F(MeetingRulesTest, ARunThatHasBegunWaitsUntilAMistakeIsCorrected) {
  common_.min_workers = 3;
  newest_.step = 10;
  for (int i = 0; i < 3; ++i) Start(i, i == 2 ? "b" : "a");
  Pass(100);
  EXPECT_TRUE(absl::IsFailedPrecondition(EndOf(2)));
  Start(2, "a");
  Pass(2);
  EXPECT_THAT(EraOf(0), ElementsAre(0, 1, 2));
}

TEST_F(MeetingRulesTest, WithAStoreAMajorityOfAllWorkersNeedsOneWriter) {
  newest_ = {10, {0, 1}};
  for (const bool fenced : {false, true}) {
    common_.fenced = fenced;
    for (int i = 1; i < 3; ++i) Start(i, "a");
    Pass(10);
    EXPECT_EQ(EraOf(1).size(), fenced ? 2 : 0);
  }
}

TEST_F(MeetingRulesTest, WithAStoreTheStartWaitsOnlySoLong) {
  common_.fenced = true;
  common_.start_patience = absl::Seconds(60);
  for (int i = 0; i < 2; ++i) Start(i, "a");
  Pass(59);
  EXPECT_THAT(EraOf(0), ElementsAre());
  Pass(7);
  EXPECT_THAT(EraOf(0), ElementsAre(0, 1));
}

TEST_F(MeetingRulesTest, NobodyWaitsForAWorkerThatIsKnownToBeGone) {
  newest_.step = 10;
  common_.fenced = true;
  for (const int gone : {1, 2}) {
    common_.is_gone = [gone](int worker) { return worker == gone; };
    for (int i = 0; i < 2; ++i) Start(i, "a");
    Pass(0.5);
    EXPECT_EQ(EraOf(0).size(), gone == 2 ? 2 : 0);
  }
}

TEST_F(MeetingRulesTest, TheNewestCheckpointMayBePassedOver) {
  common_.min_workers = 3;
  newest_.step = 20;
  for (int i = 0; i < 2; ++i) Start(i, "a");
  Pass(3);
  newest_.step = 10;
  Start(2, "a");
  Pass(3);
  EXPECT_THAT(EraOf(0), ElementsAre(0, 1, 2));
}

}  // namespace
}  // namespace starling
