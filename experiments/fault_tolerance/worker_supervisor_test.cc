#include "experiments/fault_tolerance/worker_supervisor.h"

#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "experiments/record/era_log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

// Runs a script of the shell as worker 3 of the run at `run`.
int ApplySnapshot(const std::string& run, const std::string& script) {
  const auto code =
      SuperviseWorker(3, run, {"/bin/sh", "-c", absl::StrCat("cd ", run, "; ", script)});
  EXPECT_TRUE(code.ok()) << code.status();
  return code.value_or(-1);
}

TEST(SuperviseWorker, StartsAWorkerAgainThatWasLost) {
  const std::string run = NewDirectory();
  EXPECT_EQ(ApplySnapshot(run,
                          "echo $STARLING_WORKER >> log; case $(wc -l < log) in "
                          "1|2|3) kill -9 $$;; *) exit 5;; esac"),
            5);
  EXPECT_EQ(ReadFile(run + "/log").value_or(""), "3\n3\n3\n3\n");
  EXPECT_THAT(ReadFile(WorkersDirectory(run) + "/3.end").value_or(""),
              HasSubstr("ended by signal 9 (Killed)"));
}

TEST(SuperviseWorker, StartsAProgramWithAnEqualsSignInItsPath) {
  const std::string run = NewDirectory();
  const std::string program = run + "/lr=0.1";
  std::filesystem::create_symlink("/bin/sh", program);
  EXPECT_EQ(SuperviseWorker(3, run, {program, "-c", "exit $STARLING_WORKER"}).value_or(-1), 3);
}

TEST(SuperviseWorker, NamesAProgramThatIsGone) {
  const std::string run = NewDirectory();
  EXPECT_THAT(SuperviseWorker(3, run, {run + "/gone"}).status().ToString(),
              HasSubstr(run + "/gone"));
}

TEST(SuperviseWorker, LeavesAWorkerAloneWhoseRunIsOver) {
  const std::string run = NewDirectory();
  EXPECT_EQ(ApplySnapshot(run, "echo x >> log; echo done > STATUS; kill -9 $$"), 0);
  EXPECT_EQ(ReadFile(run + "/log").value_or(""), "x\n");
}

// It keeps its word in STATUS until its workers have met.
TEST(SuperviseWorker, StartsAWorkerAgainOfARunThatGoesOnAfterItsEnd) {
  const std::string run = NewDirectory();
  ASSERT_TRUE(WriteFileAtomically(run + "/STATUS", "done\n").ok());
  EXPECT_EQ(ApplySnapshot(run, "echo x >> log; test $(wc -l < log) = 1 && kill -9 $$; exit 5"), 5);
}

TEST(SuperviseWorker, ARunThatMakesNoProgressHasFailed) {
  const std::string run = NewDirectory();
  const auto code = SuperviseWorker(3, run, {"/bin/sh", "-c", "kill -9 $$"});
  EXPECT_EQ(code.status().message(),
            "worker 3 was started 12 times since the run has made a checkpoint, and at last was "
            "ended by signal 9 (Killed); the run has failed");
  EXPECT_EQ(ReadFile(run + "/STATUS").value_or(""), "failed\n");
}

}  // namespace
}  // namespace starling
