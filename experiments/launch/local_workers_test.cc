#include "experiments/launch/local_workers.h"

#include <csignal>
#include <string>

#include "absl/time/time.h"
#include "experiments/launch/launch.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

int CodeOf(int workers, const std::string& script) {
  return RunLocalWorkers(workers, {"/bin/sh", "-c", script}, absl::Milliseconds(100)).value_or(-1);
}

TEST(LocalWorkersTest, EachLearnsItsRank) {
  testing::internal::CaptureStdout();
  EXPECT_EQ(CodeOf(2, "echo $STARLING_RANK/$STARLING_WORLD_SIZE"), 0);
  EXPECT_THAT(testing::internal::GetCapturedStdout(), testing::AnyOf("0/2\n1/2\n", "1/2\n0/2\n"));
}

TEST(LocalWorkersTest, AFailureEndsEvenThoseThatIgnoreSigterm) {
  EXPECT_EQ(CodeOf(3, "[ $STARLING_RANK = 1 ] && exit 2; trap '' TERM; exec sleep 1000"), 2);
}

TEST(LocalWorkersTest, NamesAProgramThatIsMissing) {
  EXPECT_EQ(RunLocalWorkers(2, {"/nowhere"}).status(),
            absl::UnavailableError("cannot start /nowhere: No such file or directory"));
}

TEST(LocalWorkersTest, NamesAWorkerThatWasKilled) {
  testing::internal::CaptureStderr();
  EXPECT_EQ(CodeOf(2, "[ $STARLING_RANK = 1 ] && kill -9 $$; exec sleep 1000"), 128 + SIGKILL);
  EXPECT_EQ(testing::internal::GetCapturedStderr(),
            "starling: worker 1 was ended by signal 9 (Killed)\n");
}

TEST(LocalWorkersTest, SignalsAskForAnOrderlyStop) {
  const auto after = [](const std::string& signal) {
    return CodeOf(1, "trap 'exit 75' USR1; kill -" + signal + " $PPID; while :; do :; done");
  };
  EXPECT_EQ(after("TERM"), kResumableExitCode);
  EXPECT_EQ(after("INT"), kCtrlCExitCode);
}

TEST(LocalWorkersTest, ASecondCtrlCEndsAWorkerThatDoesNotStop) {
  EXPECT_EQ(CodeOf(1, "trap 'kill -INT $PPID' USR1; kill -INT $PPID; while :; do :; done"),
            kCtrlCExitCode);
}

TEST(LocalWorkersTest, ASecondSigtermLeavesWorkersTheirTime) {
  EXPECT_EQ(CodeOf(1,
                   "trap 'kill -TERM $PPID; sleep 0.2; exit 0' USR1; kill -TERM $PPID; "
                   "while :; do :; done"),
            0);
}

}  // namespace
}  // namespace starling
