#include "comm/live/testing/test_sites.h"

#include <pthread.h>
#include <sched.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "comm/live/live_members.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

std::string AddressOf(const TestJob& job, int shard) { return absl::StrCat(job.name, ":", shard); }

// A test starts thousands of threads, which wake each other for every message. A sanitizer clears
// the shadow of each stack, and makes every preemption costly.
void MakeThreadsCheapForSanitizers() {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, 2 << 20);
  pthread_setattr_default_np(&attributes);
  pthread_attr_destroy(&attributes);
  const sched_param priority{};
  pthread_setschedparam(pthread_self(), SCHED_BATCH, &priority);  // New threads inherit it.
#endif
}

}  // namespace

MembershipOptions TestSites::Options(std::vector<int> first_sites, int shards) {
  MembershipOptions options;
  options.shards = shards;
  options.rules.first_sites = std::move(first_sites);
  options.rules.silence = options.rules.timeout;
  options.rules.start_timeout = options.rules.timeout;
  options.rules.probe_interval = absl::Milliseconds(5);
  options.rules.first_backoff = absl::Milliseconds(1);
  options.rules.long_wait = absl::Milliseconds(50);
  return options;
}

TestSites::TestSites(MembershipOptions options, uint64_t seed, Loop loop)
    : options_(std::move(options)),
      loop_(std::move(loop)),
      network_(/*drops_in_flight=*/seed % 2 == 1),
      queue_(seed) {
  for (const int site : options_.rules.first_sites) Start(site);
}

TestSites::~TestSites() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    for (TestJob& job : jobs_) KillJob(&job);
  }
  for (TestJob& job : jobs_) {
    for (TestJob::Shard& shard : job.shards) shard.thread.join();
  }
}

void TestSites::Start(int site, std::optional<PlannedCrash> crash) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const std::string name = absl::StrCat("job", 10000 + jobs_.size());
  TestJob* const job = &jobs_.emplace_back(site, name, options_.shards);
  latest_[site] = job;
  job->crash = crash;
  job->writes_before = store_.requests();
  for (int shard = 0; shard < options_.shards; ++shard) {
    ProcessLiveness* const liveness = &job->shards[shard].liveness;
    liveness->before_message = [this, job, shard] { BeforeMessage(job, shard); };
    MembershipOptions options = options_;
    options.name = {site, name, shard};
    options.interruption = [liveness] {
      return liveness->is_dead ? absl::AbortedError("killed") : absl::OkStatus();
    };
    auto links = network_.Attach(AddressOf(*job, shard), site * options.shards + shard,
                                 kRanks * options.shards, liveness, &queue_);
    job->shards[shard].thread = std::thread([=, links = std::move(links)]() mutable {
      const auto members =
          MakeLiveMembers(options, store_.Connect(liveness, &queue_), std::move(links));
      Run(job, shard, members.get());
    });
  }
}

void TestSites::Run(TestJob* job, int shard, Members* members) {
  TestJob::Shard& own = job->shards[shard];
  TestProcess process{job->site, shard, members, &job->sum, nullptr, nullptr, nullptr};
  process.plan = [&](PlannedCrash crash) { Plan(job->site, crash); };
  process.should_continue = [&](int64_t step) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (step >= job->end || own.liveness.is_dead) return false;
    job->asked = std::max(job->asked, step);
    return true;
  };
  process.note = [&](CompletedStep step) {
    if (!members->IsMember()) return;
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!own.liveness.is_dead) own.steps.push_back(std::move(step));
    wakeup_.notify_all();
  };
  const absl::Status status = loop_(process);
  members->Leave(/*waits=*/status.ok() && !own.liveness.is_dead);
  std::vector<Faults::Change> history = members->History();
  const std::lock_guard<std::mutex> lock(mutex_);
  own.history = std::move(history);
  if (!status.ok() && !job->is_killed) own.error = status.ToString();
  own.has_ended = true;
  wakeup_.notify_all();
}

void TestSites::KillJob(TestJob* job) {
  job->is_killed = true;
  for (int shard = 0; shard < options_.shards; ++shard) network_.Kill(AddressOf(*job, shard));
  job->sum.Abort();
  wakeup_.notify_all();
}

void TestSites::Kill(int site) {
  const std::lock_guard<std::mutex> lock(mutex_);
  KillJob(latest_.at(site));
}

void TestSites::Plan(int site, PlannedCrash crash) {
  const std::lock_guard<std::mutex> lock(mutex_);
  latest_.at(site)->crash = crash;
  latest_.at(site)->writes_before = store_.requests();
}

void TestSites::Freeze(int site) {
  const std::lock_guard<std::mutex> lock(mutex_);
  latest_.at(site)->is_frozen = true;
  for (int shard = 0; shard < options_.shards; ++shard)
    network_.DropHeartbeats(AddressOf(job(site), shard));
}

void TestSites::Block(int from, int to) {
  const int shards = options_.shards;
  for (int shard = 0; shard < shards; ++shard)
    network_.Block(from * shards + shard, to * shards + shard);
}

void TestSites::Heal() {
  const std::lock_guard<std::mutex> lock(mutex_);
  network_.Heal();
  for (TestJob& job : jobs_) job.is_frozen = false;
  wakeup_.notify_all();
}

void TestSites::BeforeMessage(TestJob* job, int shard) {
  std::unique_lock<std::mutex> lock(mutex_);
  wakeup_.wait(lock, [&] { return !job->is_frozen || job->is_killed; });
  if (!job->crash || (job->crash->in_change && store_.requests() == job->writes_before)) return;
  if (job->crash->message-- != 0) return;
  if (job->crash->is_whole) return KillJob(job);
  job->is_killed = true;
  network_.Kill(AddressOf(*job, shard));
  wakeup_.notify_all();
}

void TestSites::EndEarly(int site) {
  const std::lock_guard<std::mutex> lock(mutex_);
  latest_.at(site)->end = latest_.at(site)->asked + 1;
}

std::string TestSites::FirstError() const {
  for (const TestJob& job : jobs_) {
    for (const TestJob::Shard& shard : job.shards) {
      if (!shard.error.empty()) return absl::StrCat("site ", job.site, ": ", shard.error);
    }
  }
  return "";
}

std::string TestSites::Describe() const {
  std::string text;
  for (const TestJob& job : jobs_) {
    for (const TestJob::Shard& shard : job.shards) {
      absl::StrAppend(&text, "\nsite ", job.site, ", ", job.name, job.is_killed ? ", killed" : "",
                      shard.has_ended ? ", ended" : "");
      if (shard.steps.empty()) continue;
      absl::StrAppend(&text, ", step ", shard.steps.back().step, " with ",
                      absl::StrJoin(shard.steps.back().members, " "));
    }
  }
  return text;
}

bool TestSites::Await(const std::function<bool()>& has_happened) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(40);
  std::unique_lock<std::mutex> lock(mutex_);
  while (FirstError().empty() && std::chrono::steady_clock::now() < end) {
    if (has_happened()) return true;
    wakeup_.wait_for(lock, std::chrono::milliseconds(10));  // Not all that happens is announced.
  }
  const std::string text = (FirstError().empty() ? "the sites hang" : FirstError()) + Describe();
  lock.unlock();
  ADD_FAILURE() << text << "\nkeys: " << absl::StrJoin(store_.names(), " ");
  return false;
}

bool TestSites::AwaitMembers(const std::vector<int>& sites, int steps) {
  std::map<const TestJob::Shard*, size_t> before;
  return Await([&] {
    std::vector<int> living;
    absl::c_copy_if(sites, std::back_inserter(living), [&](int i) { return !job(i).is_killed; });
    bool have_stepped = true;
    for (const int site : living) {
      for (const TestJob::Shard& shard : job(site).shards) {
        const size_t known = before.emplace(&shard, shard.steps.size()).first->second;
        have_stepped = have_stepped && shard.steps.size() >= known + steps &&
                       std::all_of(shard.steps.end() - steps, shard.steps.end(),
                                   [&](const CompletedStep& one) { return one.members == living; });
      }
    }
    return have_stepped;
  });
}

bool TestSites::AwaitCrash(int site) {
  return Await([&] { return job(site).is_killed; });
}

bool TestSites::Finish() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    int64_t end = 0;
    for (const TestJob& job : jobs_) end = std::max(end, job.is_killed ? 0 : job.asked + 1);
    for (TestJob& job : jobs_) job.end = std::min(job.end, end);
  }
  const auto is_dead = [](const TestJob& job) {
    return job.is_killed || absl::c_all_of(job.shards, [](auto& one) { return one.has_ended; });
  };
  if (!Await([&] { return absl::c_all_of(jobs_, is_dead); })) return false;
  const std::lock_guard<std::mutex> lock(mutex_);
  for (TestJob& job : jobs_) {
    if (job.is_killed) KillJob(&job);  // with the processes that have stayed behind
    for (const TestJob::Shard& shard : job.shards) {
      for (size_t i = 1; i < shard.steps.size(); ++i) {
        if (shard.steps[i].is_first) continue;
        EXPECT_EQ(shard.steps[i].step, shard.steps[i - 1].step + 1) << "site " << job.site;
      }
    }
  }
  return true;
}

int JoinCount(const TestJob& job) {
  return absl::c_count_if(job.shards[0].steps,
                          [](const CompletedStep& one) { return one.is_first; });
}

std::vector<int> LastMembers(const TestJob& job) {
  return job.shards[0].steps.empty() ? std::vector<int>() : job.shards[0].steps.back().members;
}

void ExpectEqualStates(const TestSites& sites, size_t first_job) {
  std::map<std::pair<size_t, int64_t>, const CompletedStep*> first;  // by shard and step
  for (size_t number = first_job; number < sites.jobs().size(); ++number) {
    const TestJob& job = sites.jobs()[number];
    for (size_t shard = 0; shard < job.shards.size(); ++shard) {
      for (const CompletedStep& own : job.shards[shard].steps) {
        if (own.digest == 0) continue;
        const CompletedStep& other = *first.emplace(std::pair(shard, own.step), &own).first->second;
        ASSERT_TRUE(own.digest == other.digest && own.members == other.members)
            << "site " << job.site << " differs after step " << own.step;
      }
    }
  }
}

int TestSeed() {
  return GTEST_FLAG_GET(shuffle) ? testing::UnitTest::GetInstance()->random_seed()
                                 : GTEST_FLAG_GET(random_seed);
}

int ForEachUntilFalse(const std::function<bool(int)>& run) {
  std::atomic<int> next = 0;
  std::atomic<int> count = 0;
  std::atomic<bool> should_continue = true;
  std::vector<std::thread> threads(4);
  for (std::thread& thread : threads) {
    thread = std::thread([&] {
      MakeThreadsCheapForSanitizers();
      while (should_continue && !testing::Test::HasFailure()) {
        const int number = next++;
        SCOPED_TRACE(absl::StrCat("run ", number));
        if (run(number)) {
          ++count;
        } else {
          should_continue = false;
        }
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  return count;
}

}  // namespace starling
