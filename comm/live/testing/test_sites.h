// A test harness that runs the sites' processes as threads. They train without end while a test
// starts and kills them and waits for what should follow, so no test depends on how fast they are.
#ifndef COMM_LIVE_TESTING_TEST_SITES_H_
#define COMM_LIVE_TESTING_TEST_SITES_H_

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "comm/faults.pb.h"
#include "comm/live/members.h"
#include "comm/live/membership_agent.h"
#include "comm/live/testing/delivery_queue.h"
#include "comm/live/testing/memory_links.h"
#include "comm/live/testing/memory_store.h"
#include "comm/live/testing/process_liveness.h"
#include "comm/live/testing/shard_sum.h"

namespace starling {

// A step that a process has made as a member.
struct CompletedStep {
  int64_t step = 0;
  std::vector<int> members;
  uint64_t digest = 0;      // of the state afterwards that all members share, or 0
  bool is_first = false;    // since it has started, or taken over a peer's state
  uint64_t own_digest = 0;  // of the rest
};

// A crash that is injected in place of a chosen message.
struct PlannedCrash {
  int message = 0;         // the index of that message; writes to the store count too
  bool in_change = false;  // The count begins with the next change, and not at once.
  bool is_whole = true;    // Otherwise only the sending process crashes.
};

// The identity, group and callbacks that a test's training loop gets.
struct TestProcess {
  int site = 0;
  int shard = 0;
  Members* members = nullptr;
  ShardSum* local_peers = nullptr;
  std::function<bool(int64_t step)> should_continue;  // It is asked before Members::Next.
  std::function<void(CompletedStep)> note;
  std::function<void(PlannedCrash)> plan;
};

// One incarnation of a simulated site.
struct TestJob {
  // One process of the job, and its results.
  struct Shard {
    ProcessLiveness liveness;
    std::thread thread;
    std::vector<CompletedStep> steps;
    std::vector<Faults::Change> history;
    std::string error;
    bool has_ended = false;
  };
  TestJob(int site, std::string name, int count)
      : site(site), name(std::move(name)), shards(count), sum(count) {}

  const int site;
  const std::string name;
  std::deque<Shard> shards;
  ShardSum sum;
  bool is_killed = false;
  bool is_frozen = false;
  int64_t end = std::numeric_limits<int64_t>::max();  // the first step that it does not make
  int64_t asked = 0;                                  // the latest step that it has continued to
  std::optional<PlannedCrash> crash;
  int64_t writes_before = 0;  // that the store had when the crash was planned
};

// A simulated cluster whose sites a test starts, crashes, pauses and partitions.
class TestSites {
 public:
  static constexpr int kRanks = 4;
  using Loop = std::function<absl::Status(const TestProcess&)>;

  // Returns options under which only closed ports end a wait, and never the clock.
  static MembershipOptions Options(std::vector<int> first_sites, int shards);

  // Starts the first sites. Under odd seeds a link that closes loses what it has sent last.
  TestSites(MembershipOptions options, uint64_t seed, Loop loop);
  ~TestSites();

  // These refer to a site's latest job.
  void Start(int site, std::optional<PlannedCrash> crash = {});
  void Kill(int site);
  void Plan(int site, PlannedCrash crash);

  // A frozen job sends nothing, neither to its peers nor to the store. Heal ends both faults.
  void Freeze(int site);
  void Block(int from, int to);
  void Heal();

  // Lets it end its loop after the step that it is making.
  void EndEarly(int site);

  // These return false, and fail the test, if a process fails or nothing happens for long.

  // Waits until those of `sites` that live have made `steps` more steps as the only members.
  bool AwaitMembers(const std::vector<int>& sites, int steps = 2);
  bool AwaitCrash(int site);
  bool Await(const std::function<bool()>& has_happened);

  // Lets all end at one step, and expects that none has skipped or repeated a step as a member.
  bool Finish();

  MemoryStore* store() { return &store_; }
  std::unique_ptr<WriteOnceStore> ConnectToStore() { return store_.Connect(&outsider_, &queue_); }

  // Only within Await, or after Finish.
  const std::deque<TestJob>& jobs() const { return jobs_; }
  const TestJob& job(int site) const { return *latest_.at(site); }

 private:
  void Run(TestJob* job, int shard, Members* members);
  void BeforeMessage(TestJob* job, int shard);

  // These are called with the mutex held.
  void KillJob(TestJob* job);
  std::string FirstError() const;
  std::string Describe() const;

  const MembershipOptions options_;
  const Loop loop_;
  std::mutex mutex_;
  std::condition_variable wakeup_;
  std::deque<TestJob> jobs_;
  std::map<int, TestJob*> latest_;
  ProcessLiveness outsider_{[] {}};
  MemoryStore store_;
  MemoryNetwork network_;
  DeliveryQueue queue_;
};

// Expects that any two members that have made a step had the same state after it.
void ExpectEqualStates(const TestSites& sites, size_t first_job = 0);

// Returns how often `job` has become a member.
int JoinCount(const TestJob& job);

// Returns the members of the last step that `job` has made.
std::vector<int> LastMembers(const TestJob& job);

// Returns --gtest_random_seed, which is 0 by default, or the seed of this repetition of a shuffle.
int TestSeed();

// Calls `run` with 0, 1, 2, ... until it returns false, and returns how often it has not. Runs
// mostly wait, so several are made at once.
int ForEachUntilFalse(const std::function<bool(int)>& run);

}  // namespace starling

#endif  // COMM_LIVE_TESTING_TEST_SITES_H_
