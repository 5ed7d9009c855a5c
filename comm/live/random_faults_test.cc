// Draws schedules of faults for sites with checkpoints. A seed fixes the schedule, but not the
// timing, so each invariant holds however slow the machine is:
//
//   one line     Members have the same state after each step since a start.
//   no usurper   No run goes on from a step that a dropped site has made alone.
//   no relapse   Once all have stopped and returned, the run is past its newest checkpoint.
//   no secret    A start from an earlier step than the run had made says so, to its sites and in
//                the store.
//   no solo      A site that the run has gone on without does not resume it alone.
//   no silence   While a fault lasts, the sites train, or one says what it waits for.
//   end          Once the faults have healed, all train together and end with one state.
#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "comm/live/live_members.h"
#include "comm/live/testing/summing_loop.h"
#include "comm/live/testing/test_sites.h"
#include "core/random/random.h"
#include "core/test_sample.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

// ThreadSanitizer makes a schedule ten times as slow, and a sample of them takes the same locks.
#ifdef THREAD_SANITIZER
constexpr int kSchedules = 2;
constexpr absl::Duration kScheduleSilence = absl::Seconds(3);
#else
constexpr int kSchedules = 12;
constexpr absl::Duration kScheduleSilence = absl::Seconds(1);
#endif

constexpr absl::Duration kResumeTimeout = absl::Milliseconds(100);

// Holds all sites but one at the beginning of an interval, so that this one runs ahead.
class StepGate {
 public:
  void Close(int fast_site, int64_t step) {
    const std::lock_guard<std::mutex> lock(mutex_);
    fast_site_ = fast_site;
    step_ = step;
  }

  void Open() {
    Close(-1, INT64_MAX);
    opened_.notify_all();
  }

  void Pass(int site, int64_t step) {
    std::unique_lock<std::mutex> lock(mutex_);
    opened_.wait(lock, [&] { return site == fast_site_ || step < step_; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable opened_;
  int fast_site_ = -1;
  int64_t step_ = INT64_MAX;
};

// The sites' disks, and what they have trained. A loop saves whatever it has, and applies again
// from memory. `train` saves only as a member, and goes back to its checkpoint when it is dropped.
class Scripts {
 public:
  Scripts(bool is_train, int shards, int64_t interval, StepGate* gate)
      : is_train_(is_train), shards_(shards), interval_(interval), gate_(gate) {}

  absl::Status Run(const TestProcess& process) {
    MembershipAgent* const agent = static_cast<LiveMembers*>(process.members)->agent();
    const std::string& job = agent->options().name.job;
    SummingLoop loop(process);
    loop.interval = interval_;
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      const Saved saved = loaded_.emplace(job, disks_[process.site]).first->second[process.shard];
      loop.Load(saved.step, saved.state);
      if (!is_train_) agent->SetOrigin(saved.origin);
    }
    loop.after_step = [&] {
      const Saved now{loop.step() + 1, loop.state(), agent->origin(), process.members->IsMember()};
      if (is_train_ && !now.is_member) return absl::AbortedError("dropped");
      Note(process, job, now);
      return absl::OkStatus();
    };
    const auto before_step = [&] {
      if (loop.is_first()) NoteEntrance(agent, loop.state());
      gate_->Pass(process.site, loop.step());
    };
    loop.Run(before_step).IgnoreError();  // The launcher starts a job again that has failed.
    return absl::OkStatus();
  }

  void Wipe(int site) {
    const std::lock_guard<std::mutex> lock(mutex_);
    disks_.erase(site);
  }

  int64_t NewestCheckpoint() {
    const std::lock_guard<std::mutex> lock(mutex_);
    int64_t newest = 0;
    for (auto& [site, files] : disks_) {
      const auto is_of_member = [](const auto& file) { return file.second.is_member; };
      if (absl::c_all_of(files, is_of_member)) newest = std::max(newest, files[0].step);
    }
    return newest;
  }

  void ExpectNoUsurper() {
    const std::lock_guard<std::mutex> lock(mutex_);
    for (const uint64_t state : entrances_) EXPECT_EQ(legitimate_.count(state), 1u);
  }

  void NoteMessage(const std::string& message) {
    const std::lock_guard<std::mutex> lock(mutex_);
    messages_.insert(message);
  }

  void ExpectNoSecretRollback() {
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto is_shown = [this](const std::string& news) {
      return absl::StrContains(news, "goes back to step") && messages_.count(news) > 0;
    };
    for (const auto& [start, entry] : starts_) {
      const auto first = lines_.lower_bound({start, 0});
      if (first == lines_.begin()) continue;
      const int64_t made = std::prev(first)->first.second;
      if (entry.change().at_step() >= made) continue;
      EXPECT_TRUE(absl::c_any_of(entry.news(), is_shown))
          << "change " << start << " goes from step " << made << " to " << entry.change().at_step();
    }
  }

 private:
  struct Saved {
    int64_t step = 0;
    uint64_t state = 0;
    live::Origin origin;
    bool is_member = true;
  };
  using Files = std::map<int, Saved>;  // by shard

  void NoteEntrance(MembershipAgent* agent, uint64_t state) {
    const int64_t start = agent->origin().start();
    const live::Entry& entry = agent->EntryOf(start);
    const std::lock_guard<std::mutex> lock(mutex_);
    entrances_.insert(state);
    starts_.emplace(start, entry);
  }

  void Note(const TestProcess& process, const std::string& job, const Saved& now) {
    const bool lives = process.should_continue(0);
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto line = std::pair(now.origin.start(), now.step);
    if (now.is_member) {
      EXPECT_EQ(lines_.emplace(line, now.state).first->second, now.state) << "step " << now.step;
    } else if (lines_.count(line) > 0 && lines_[line] != now.state) {
      EXPECT_NE(now.origin.parting(), live::Origin::WITH_RUN) << "step " << now.step;
    }
    if (now.origin.parting() != live::Origin::DROPPED) legitimate_.insert(now.state);
    if (!lives || now.step % (1 + process.site) != 0) return;
    Files& files = written_[{job, now.origin.start(), now.step}];
    files[process.shard] = now;
    if (static_cast<int>(files.size()) == shards_) disks_[process.site] = files;
  }

  const bool is_train_;
  const int shards_;
  const int64_t interval_;
  StepGate* const gate_;
  std::mutex mutex_;
  std::set<std::string> messages_;
  std::map<int64_t, live::Entry> starts_;  // by change
  std::map<int, Files> disks_;
  std::map<std::string, Files> loaded_;  // by job
  std::map<std::tuple<std::string, int64_t, int64_t>, Files> written_;
  std::map<std::pair<int64_t, int64_t>, uint64_t> lines_;  // by start and step
  std::set<uint64_t> entrances_;
  std::set<uint64_t> legitimate_ = {0};
};

// A random sequence of faults, applied to a set of test sites.
class FaultSchedule {
 public:
  FaultSchedule(bool is_train, uint64_t seed)
      : random_(StreamKey(seed, Purpose::kTest, is_train, 1)),
        shards_(is_train ? 1 : 1 + static_cast<int>(random_.Below(2))),
        interval_(seed % 2 == 0 ? 1 : 6),
        scripts_(is_train, shards_, interval_, &gate_),
        sites_(Options(is_train), seed,
               [this](const TestProcess& one) { return scripts_.Run(one); }) {}

  void Run() {
    bool should_continue = Settle();
    for (int faults = 0; faults < 8 && should_continue; ++faults) {
      // Some strike while the last one is still being repaired.
      should_continue = Inject() && (random_.Below(3) == 0 || Settle());
    }
    if (should_continue && Settle()) sites_.Finish();
    scripts_.ExpectNoUsurper();
    scripts_.ExpectNoSecretRollback();
  }

 private:
  MembershipOptions Options(bool is_train) {
    MembershipOptions options = TestSites::Options(ranks_, shards_);
    ChangeRules& rules = options.rules;
    rules.furthest_wins = true;
    rules.awaits_members = true;
    rules.awaits_absent_sites = true;
    rules.interval = interval_;
    rules.resume_timeout = kResumeTimeout;
    rules.has_checkpoints = is_train;
    rules.min_workers = 1 + static_cast<int>(random_.Below(2));
    rules.silence = kScheduleSilence;
    options.finishes_step = !is_train;
    options.notify = [this](const std::string& news) {
      scripts_.NoteMessage(news);
      words_ += absl::StrContains(news, " has waited ");
    };
    return options;
  }

  bool Inject() {
    for (size_t i = 1; i < ranks_.size(); ++i) std::swap(ranks_[i], ranks_[random_.Below(i + 1)]);
    const int site = ranks_[0];
    const int other = ranks_[1];
    switch (random_.Below(10)) {
      case 0:
        return Restart({site});
      case 1:
        return Restart({site, other});
      case 2:  // The others have to have checkpoints, or only the user could let the run continue.
        if (!Settle()) return false;
        sites_.Kill(site);
        scripts_.Wipe(site);
        return Restart({site}) && Settle();
      case 3:
        sites_.Freeze(site);
        return Endure();
      case 4:
        sites_.Block(site, other);
        return Endure();
      case 5:
        for (const int rest : ranks_) {
          if (rest != site) sites_.Block(rest, site);
        }
        return Endure();
      case 6:
        if (ranks_.size() == 3) sites_.Start(ranks_.emplace_back(3));
        return true;
      case 7:
        return LoseFastSiteAndThenAll();
      case 8:  // The batch system ends all processes of a job, and the store is among them.
        sites_.store()->SetUnavailable(true);
        sites_.Kill(site);
        LeaveGap();
        sites_.store()->SetUnavailable(false);
        return Restart({site});
      default:
        return StopAll();
    }
  }

  bool Restart(const std::vector<int>& sites) {
    for (const int site : sites) sites_.Kill(site);
    for (const int site : sites) sites_.Start(site);
    return true;
  }

  // The passing time is the fault here: the sites that are present stop waiting for the others.
  static void LeaveGap() { absl::SleepFor(3 * kResumeTimeout); }

  // Only within Await.
  int64_t LastStep(int site) const {
    const std::vector<CompletedStep>& steps = sites_.job(site).shards[0].steps;
    return steps.empty() ? -1 : steps.back().step;
  }

  bool RunAheadAndDie(int site) {
    int64_t held_at = -1;
    const bool is_ahead = sites_.Await([&] {
      if (held_at < 0) {
        held_at = (LastStep(site) / interval_ + 2) * interval_;
        gate_.Close(site, held_at);
      }
      return LastStep(site) >= held_at + interval_ - 2;
    });
    LeaveGap();
    sites_.Kill(site);
    LeaveGap();
    gate_.Open();
    return is_ahead;
  }

  bool LoseFastSiteAndThenAll() {
    const int fast = ranks_[0];
    const std::vector<int> others(ranks_.begin() + 1, ranks_.end());
    if (!Settle() || !RunAheadAndDie(fast)) return false;
    ranks_ = others;
    if (!Settle() || !KillAll()) return false;
    ranks_.push_back(fast);
    sites_.Start(fast);
    LeaveGap();
    const bool should_continue = sites_.Await([&] {
      EXPECT_EQ(LastStep(fast), -1) << "site " << fast << " has resumed the run alone";
      return true;
    });
    return should_continue && Restart(others);
  }

  bool KillAll() {
    for (const int site : ranks_) sites_.Kill(site);
    const auto have_ended = [&](int site) {
      return absl::c_all_of(sites_.job(site).shards, [](auto& one) { return one.has_ended; });
    };
    return sites_.Await([&] { return absl::c_all_of(ranks_, have_ended); });
  }

  bool StopAll() {
    if (!KillAll()) return false;
    const int64_t newest = scripts_.NewestCheckpoint();
    std::swap(ranks_[0], ranks_[random_.Below(ranks_.size())]);
    for (const int site : ranks_) {
      sites_.Start(site);
      if (random_.Below(3) == 0) LeaveGap();
      if (random_.Below(2) == 0 && !AwaitStepsOrWords(/*restarts=*/false)) return false;
    }
    return Settle() && sites_.Await([&] {
      const std::vector<CompletedStep>& steps = sites_.job(ranks_[0]).shards[0].steps;
      const auto has_all = [&](const CompletedStep& one) {
        return one.members.size() == ranks_.size();
      };
      EXPECT_GE(absl::c_find_if(steps, has_all)->step, newest);
      return true;
    });
  }

  bool Endure() {
    const bool should_continue = AwaitStepsOrWords(/*restarts=*/true);
    sites_.Heal();
    return should_continue;
  }

  bool AwaitStepsOrWords(bool restarts) {
    const int words = words_ + 1 + static_cast<int>(random_.Below(3));
    size_t goal = 0;
    const auto has_happened = [&] {
      size_t steps = 0;
      for (const TestJob& job : sites_.jobs()) steps += job.shards[0].steps.size();
      if (goal == 0) goal = steps + 30;
      return steps >= goal || words_ >= words;
    };
    return restarts ? Supervise(has_happened) : sites_.Await(has_happened);
  }

  // Waits until all have trained together for as long as their checkpoints are apart.
  bool Settle() {
    constexpr int kSteps = 6;
    std::map<const TestJob*, size_t> before;
    const auto trains_with_all = [&](int site) {
      const std::vector<CompletedStep>& steps = sites_.job(site).shards[0].steps;
      return steps.size() >=
                 before.emplace(&sites_.job(site), steps.size()).first->second + kSteps &&
             std::all_of(steps.end() - kSteps, steps.end(), [&](const CompletedStep& one) {
               return one.members.size() == ranks_.size();
             });
    };
    return Supervise([&] { return absl::c_all_of(ranks_, trains_with_all); });
  }

  bool Supervise(const std::function<bool()>& has_happened) {
    const auto has_failed = [&](int site) {
      return absl::c_any_of(sites_.job(site).shards, [](auto& one) { return one.has_ended; });
    };
    for (auto failed = ranks_.end();; Restart({*failed})) {
      const auto is_over = [&] {
        failed = absl::c_find_if(ranks_, has_failed);
        return failed != ranks_.end() || has_happened();
      };
      if (!sites_.Await(is_over)) return false;
      if (failed == ranks_.end()) return true;
    }
  }

  Random random_;
  const int shards_;
  const int64_t interval_;
  StepGate gate_;
  std::vector<int> ranks_ = {0, 1, 2};
  std::atomic<int> words_ = 0;
  Scripts scripts_;
  TestSites sites_;
};

void RunSchedules(bool is_train) {
  const int count = std::max(2, Repetitions(kSchedules));
  ForEachUntilFalse([&](int number) {
    if (number < count) FaultSchedule(is_train, TestSeed() * kSchedules + number).Run();
    return number < count;
  });
}

TEST(RandomFaultsTest, OfALoop) { RunSchedules(/*is_train=*/false); }
TEST(RandomFaultsTest, OfTrain) { RunSchedules(/*is_train=*/true); }

}  // namespace
}  // namespace starling
