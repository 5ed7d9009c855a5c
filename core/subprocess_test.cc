#include "core/subprocess.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string Printed(const std::vector<std::string>& command, const SubprocessOptions& options) {
  return Subprocess::Run(command, options).value().output;
}

// Returns whether a child's set `field`, such as SigBlk, holds `signal`.
bool ChildHas(const std::string& field, int signal, const SubprocessOptions& options) {
  const std::string line = Printed({"grep", field, "/proc/self/status"}, options);
  return ((std::stoull(line.substr(field.size() + 1), nullptr, 16) >> (signal - 1)) & 1) != 0;
}

TEST(SubprocessTest, ASiblingIsTheChildOfTheParentAndKnowsItsOwnThread) {
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  const pid_t parent = getpid();
  const auto sibling = [parent] {
    // glibc signals another thread by the id that it keeps for it.
    sigset_t user;
    sigemptyset(&user);
    sigaddset(&user, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &user, nullptr);
    int error = 0;
    std::thread([&error, own = pthread_self()] { error = pthread_kill(own, SIGUSR1); }).join();
    return error == 0 && getppid() == parent ? 7 : 1;
  };
  const auto child = [&] {
    const pid_t id = Subprocess::ForkSibling(sibling).value();
    return write(ends[1], &id, sizeof(id)) == sizeof(id) ? 3 : 1;
  };
  ASSERT_EQ(Subprocess::Fork(child).value().Wait(), W_EXITCODE(3, 0));
  pid_t id = 0;
  ASSERT_EQ(read(ends[0], &id, sizeof(id)), sizeof(id));
  EXPECT_EQ(Subprocess::Adopt(id, SubprocessOptions::Group::kParent).Wait(), W_EXITCODE(7, 0));
  close(ends[0]);
  close(ends[1]);
}

TEST(SubprocessTest, CollectsBothStreamsAndTheStatus) {
  // Each stream gets more than a pipe holds.
  const char script[] = "head -c 200000 /dev/zero >&2; head -c 300000 /dev/zero; exit 3";
  const Subprocess::Result result = Subprocess::Run({"sh", "-c", script}).value();
  EXPECT_EQ(result.output.size(), 300000);
  EXPECT_EQ(result.errors.size(), 200000);
  EXPECT_EQ(result.status, W_EXITCODE(3, 0));
}

TEST(SubprocessTest, AProgramThatCannotBeExecutedIsAnErrorAndLeavesNoChild) {
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kDetached;
  EXPECT_EQ(Subprocess::Start({"no-such-program"}, options).status(),
            absl::NotFoundError("cannot start no-such-program: No such file or directory"));
  EXPECT_EQ(Subprocess::Run({"/dev/null"}).status(),
            absl::PermissionDeniedError("cannot start /dev/null: Permission denied"));
  options.directory = "/nowhere";
  EXPECT_TRUE(absl::IsNotFound(Subprocess::Start({"true"}, options).status()));
  EXPECT_EQ(waitpid(-1, nullptr, WNOHANG), -1);
}

TEST(SubprocessTest, SetsVariablesDirectoryInputAndCores) {
  setenv("COLOUR", "red", 1);
  setenv("COLOURS", "many", 1);
  SubprocessOptions options;
  options.variables = {"COLOUR=blue"};
  options.directory = "/proc";
  options.empty_input = true;
  options.cores = {sched_getcpu()};
  EXPECT_THAT(Printed({"env"}, options),
              testing::AllOf(HasSubstr("COLOUR=blue\n"), HasSubstr("COLOURS=many\n"),
                             Not(HasSubstr("COLOUR=red"))));
  EXPECT_EQ(Printed({"readlink", "self/fd/0"}, options), "/dev/null\n");
  options.variables = {"OMP_NUM_THREADS="};  // which nproc would print
  EXPECT_EQ(Printed({"nproc"}, options), "1\n");
}

TEST(SubprocessTest, OnlyADetachedChildLosesInheritedDescriptors) {
  const int inherited = open("/dev/zero", O_RDONLY);
  const std::vector<std::string> command = {"readlink", absl::StrCat("/proc/self/fd/", inherited)};
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  EXPECT_EQ(Printed(command, options), "/dev/zero\n");
  options.group = SubprocessOptions::Group::kDetached;
  EXPECT_EQ(Printed(command, options), "");
  EXPECT_EQ(fcntl(inherited, F_GETFD), 0);
  close(inherited);
}

TEST(SubprocessTest, JoinsOrLeadsAGroupAndASession) {
  const auto leads = [](SubprocessOptions::Group group) {
    SubprocessOptions options;
    options.group = group;
    const char script[] =
        "read pid name state parent group session rest < /proc/self/stat; "
        "echo $((group == pid)) $((session == pid))";
    return Printed({"sh", "-c", script}, options);
  };
  EXPECT_EQ(leads(SubprocessOptions::Group::kParent), "0 0\n");
  EXPECT_EQ(leads(SubprocessOptions::Group::kOwn), "1 0\n");
  EXPECT_EQ(leads(SubprocessOptions::Group::kDetached), "1 1\n");
}

TEST(SubprocessTest, InheritsMaskAndIgnoredSignalsUnlessTold) {
  sigset_t blocked, before, after;
  sigemptyset(&blocked);
  for (const int number : {SIGTERM, SIGUSR1}) sigaddset(&blocked, number);
  pthread_sigmask(SIG_SETMASK, &blocked, &before);
  const auto handler = signal(SIGINT, SIG_IGN);
  SubprocessOptions options;
  EXPECT_TRUE(ChildHas("SigBlk", SIGUSR1, options));
  EXPECT_FALSE(ChildHas("SigBlk", SIGUSR2, options));
  EXPECT_TRUE(ChildHas("SigIgn", SIGINT, options));
  sigaddset(&options.unblocked, SIGUSR1);
  options.default_sigint = true;
  EXPECT_FALSE(ChildHas("SigBlk", SIGUSR1, options));
  EXPECT_TRUE(ChildHas("SigBlk", SIGTERM, options));
  EXPECT_FALSE(ChildHas("SigIgn", SIGINT, options));

  EXPECT_EQ(signal(SIGINT, handler), SIG_IGN);
  pthread_sigmask(SIG_SETMASK, &before, &after);
  EXPECT_EQ(sigismember(&after, SIGUSR1), 1);
  EXPECT_EQ(sigismember(&after, SIGUSR2), 0);
}

TEST(SubprocessTest, KeepsTheStatusWhereSigchldWasIgnored) {
  signal(SIGCHLD, SIG_IGN);
  EXPECT_EQ(Subprocess::Start({"sh", "-c", "exit 4"}).value().Wait(), W_EXITCODE(4, 0));
}

TEST(SubprocessTest, RunsUntilItsGroupIsKilled) {
  int ends[2];
  ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  options.output = ends[1];
  Subprocess child = Subprocess::Start({"sh", "-c", "sleep 1000 & echo; wait"}, options).value();
  close(ends[1]);
  char byte = 0;
  EXPECT_EQ(read(ends[0], &byte, 1), 1);
  EXPECT_FALSE(child.Poll().has_value());
  child.SignalGroup(SIGKILL);
  EXPECT_EQ(read(ends[0], &byte, 1), 0);  // So the grandchild has ended too.
  close(ends[0]);
  EXPECT_EQ(child.Wait(), SIGKILL);
  EXPECT_EQ(child.Poll().value_or(-1), SIGKILL);
}

TEST(SubprocessTest, EndsWithTheThreadThatStartedIt) {
  SubprocessOptions options;
  options.death_signal = SIGKILL;
  std::optional<Subprocess> child;
  std::thread([&] { child = Subprocess::Start({"sleep", "1000"}, options).value(); }).join();
  EXPECT_EQ(child->Wait(), SIGKILL);
}

TEST(SubprocessTest, ThreadsStartChildrenAtTheSameTime) {
  std::vector<std::thread> threads(4);
  for (size_t i = 0; i < threads.size(); ++i) {
    threads[i] = std::thread([word = absl::StrCat(i)] {
      for (int turn = 0; turn < 5; ++turn) EXPECT_EQ(Printed({"echo", word}, {}), word + "\n");
    });
  }
  for (std::thread& thread : threads) thread.join();
}

}  // namespace
}  // namespace starling
