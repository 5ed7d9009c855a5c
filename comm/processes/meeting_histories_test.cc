// Lets many imagined runs live through killed and frozen workers, slow starts and a network that
// splits, and checks that each has a single line of checkpoints and comes to its end. Only the
// rules of meetings are real. Time is virtual, so a history is the same each time.
#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "comm/processes/meeting.h"
#include "comm/processes/meeting.pb.h"
#include "comm/processes/meeting_rules.h"
#include "core/random/random.h"
#include "core/status.h"
#include "core/test_sample.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

constexpr double kTick = 0.02, kTroubles = 60, kEnd = 200;  // seconds

class History {
 public:
  explicit History(int number)
      : number_(number),
        fate_(StreamKey(number, Purpose::kTest, 0, 0)),
        workers_(2 + fate_.Below(6)),
        sides_(workers_.size(), 0) {
    Writers all;
    for (int i = 0; i < size(); ++i) all.workers.push_back(i);
    checkpoints_.push_back(all);
    for (int i = 0; i < size(); ++i) {
      workers_[i].history = this;
      workers_[i].number = i;
      Restart(&workers_[i], 0);
    }
  }

  // Returns when all workers together have completed a checkpoint after the last trouble.
  double Run() {
    while (!done_ && now_ < kEnd) {
      now_ += kTick;
      if (now_ < kTroubles) {
        Trouble();
      } else {
        sides_.assign(size(), 0);
      }
      for (size_t i = 0; i < mail_.size(); ++i) {
        if (mail_[i].at > now_) continue;
        Letter letter = std::move(mail_[i]);
        mail_.erase(mail_.begin() + i--);
        Deliver(std::move(letter));
      }
      for (Worker& worker : workers_) Act(&worker);
    }
    return now_;
  }

  int eras() const { return static_cast<int>(eras_.size()); }

 private:
  struct Era {
    int64_t step;  // of the checkpoint that it began from, or has completed last
    std::vector<int> workers;
    std::set<int> inside, saved;  // who takes part, and who has written the next checkpoint
  };

  struct Worker final : MeetingRules::Wire {
    void Find(const std::set<int>& others) override {
      for (int i : others) known[i] = history->workers_[i].process;
    }
    void Say(int to, const MeetingHello& hello) override {
      history->Send({0, number, to, known[to], true, hello, {}});
    }
    void Answer(int to, const MeetingAnswer& answer) override {
      history->Send({0, number, to, callers[to], false, {}, answer});
    }

    History* history;
    int number;
    int process = 0;    // counts how often it has been started
    double begins = 0;  // when the program is ready to meet
    double wakes = 0;   // until then it does nothing
    double lonely = 0;  // since when it has missed somebody in its era
    double saves = 0;   // when it writes the next checkpoint
    int era = -1;       // in which it takes part
    int64_t seen = 0;   // the newest checkpoint that its machine shows
    Meeting::Options options;
    std::unique_ptr<MeetingRules> rules;
    std::map<int, int> known, callers;  // the processes behind its connections
  };

  struct Letter {
    double at;
    int from, to, process;
    bool is_hello;
    MeetingHello hello;
    MeetingAnswer answer;
    int from_process = 0;
  };

  int size() const { return static_cast<int>(workers_.size()); }
  double Between(double low, double high) { return low + (high - low) * fate_.Uniform(); }

  // Ends the worker's process. After a while there is a new one.
  void Restart(Worker* worker, double away) {
    if (worker->era >= 0) eras_[worker->era].inside.erase(worker->number);
    worker->era = -1;
    worker->rules.reset();
    ++worker->process;
    worker->begins = now_ + away + Between(0.3, 3);
    worker->wakes = 0;
    worker->known.clear();
  }

  void Trouble() {
    if (fate_.Uniform() > kTick / 4) return;  // every 4 seconds
    Worker& worker = workers_[fate_.Below(size())];
    switch (fate_.Below(4)) {
      case 0:
        return Restart(&worker, 0);
      case 1:
        return Restart(&worker, Between(0, 20));
      case 2:
        worker.wakes = now_ + Between(0, 15);
        return;
      default:
        const bool split = std::count(sides_.begin(), sides_.end(), 1) == 0;
        for (int& side : sides_) side = split ? static_cast<int>(fate_.Below(2)) : 0;
    }
  }

  void Send(Letter letter) {
    letter.at = now_ + Between(0, 0.05);
    letter.from_process = workers_[letter.from].process;
    mail_.push_back(std::move(letter));
  }

  void Deliver(Letter letter) {
    Worker& to = workers_[letter.to];
    if (to.process != letter.process || to.rules == nullptr) return;
    if (sides_[letter.from] != sides_[letter.to]) return;
    if (to.wakes > now_) {  // The system keeps it so long.
      letter.at = to.wakes;
      mail_.push_back(std::move(letter));
    } else if (letter.is_hello) {
      to.callers[letter.from] = letter.from_process;
      to.rules->OnHello(letter.hello, now_);
    } else {
      to.rules->OnAnswer(letter.answer, now_);
    }
  }

  void Act(Worker* worker) {
    if (worker->wakes > now_ || worker->begins > now_) return;
    if (worker->era >= 0) return Train(worker);
    if (worker->rules == nullptr) {
      Meeting::Options& options = worker->options;
      options.worker = worker->number;
      options.workers = size();
      options.min_workers = 1 + number_ % 2;
      options.patience = absl::Seconds(30);
      options.newest = [this, worker] { return Newest(worker); };
      worker->rules = std::make_unique<MeetingRules>(&options, worker, now_);
    }
    switch (worker->rules->Decide(now_)) {
      case MeetingRules::Next::kWait:
        return;
      case MeetingRules::Next::kGiveUp:
        return Restart(worker, 0);
      case MeetingRules::Next::kBegin:
        eras_.push_back({worker->rules->newest().step, worker->rules->workers(), {}, {}});
        worker->rules->Begin(absl::StrCat(eras_.size() - 1), "", now_);
        return Enter(worker, static_cast<int>(eras_.size()) - 1);
      case MeetingRules::Next::kEnter:
        int era = 0;
        CHECK(absl::SimpleAtoi(worker->rules->invitation().text(), &era));
        const int lead = eras_[era].workers[0];
        if (workers_[lead].era != era || sides_[lead] != sides_[worker->number]) {
          worker->wakes = now_ + 1;  // It tries to join the channel for so long.
          return;
        }
        worker->rules.reset();
        return Enter(worker, era);
    }
  }

  void Enter(Worker* worker, int era) {
    worker->era = era;
    worker->lonely = now_;
    worker->saves = now_ + Between(0.5, 3);
    eras_[era].inside.insert(worker->number);
  }

  void Train(Worker* worker) {
    Era& era = eras_[worker->era];
    bool closed = false, silent = false;
    for (int i : era.workers) {
      closed |= era.inside.count(i) == 0;
      silent |= workers_[i].wakes > now_ || sides_[i] != sides_[worker->number];
    }
    if (!closed && !silent) worker->lonely = now_;
    if (now_ - worker->lonely > (silent ? 4 : 2)) return Restart(worker, 0);
    if (now_ < worker->saves || !era.saved.insert(worker->number).second) return;
    if (era.saved.size() < era.workers.size() || closed) return;
    // This is what the whole test is about: nobody else has gone on from the same checkpoint.
    EXPECT_EQ(era.step, checkpoints_.back().step) << "history " << number_ << " goes on twice";
    era.saved.clear();
    ++era.step;
    checkpoints_.push_back({era.step, era.workers});
    done_ = now_ > kTroubles && static_cast<int>(era.workers.size()) == size();
    const bool ends = workers_[era.workers[0]].rules->somebody_waits(now_);
    for (int i : era.workers) {
      workers_[i].seen = era.step;
      workers_[i].saves = now_ + Between(0.5, 3);
    }
    if (!ends) return;
    for (int i : std::vector<int>(era.workers)) Restart(&workers_[i], 0);
  }

  // Some machines see a new checkpoint later than others. Who wrote it sees it at once.
  Writers Newest(Worker* worker) {
    if (fate_.Uniform() < 0.05) worker->seen = checkpoints_.back().step;
    return checkpoints_[worker->seen];
  }

  const int number_;
  Random fate_;
  double now_ = 0;
  std::vector<Worker> workers_;
  std::vector<int> sides_;  // of a split network, by worker
  std::vector<Letter> mail_;
  std::vector<Writers> checkpoints_;  // the first entry stands for the beginning
  std::vector<Era> eras_;
  bool done_ = false;
};

TEST(MeetingHistories, ARunNeverGoesOnTwiceAndComesToItsEnd) {
  int eras = 0;
  double latest = 0;
  for (int number = 0; number < Repetitions(300); ++number) {
    History history(number);
    const double end = history.Run();
    EXPECT_LT(end, kEnd) << "history " << number << " hangs";
    latest = std::max(latest, end);
    eras += history.eras();
  }
  std::cout << eras << " eras; " << latest << " s\n";
  EXPECT_GT(eras, Repetitions(1000));
}

}  // namespace
}  // namespace starling
