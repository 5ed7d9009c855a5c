#include "core/events.h"

#include <fcntl.h>
#include <unistd.h>

#include <cstdlib>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::internal::CaptureStderr;
using ::testing::internal::GetCapturedStderr;

constexpr char kResultsOfRun[] = "\x1e{\"event\":\"results\",\"directory\":\"run\"}\n";

class EventsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(pipe(ends_), 0);
    fcntl(ends_[0], F_SETFL, O_NONBLOCK);
    Open(std::to_string(ends_[1]));
  }

  void TearDown() override {
    for (const int end : ends_) close(end);
  }

  static void Open(const std::string& value) {
    setenv("STARLING_EVENTS_FD", value.c_str(), 1);
    OpenEvents(/*may_be_worker=*/true);
  }

  std::string Received() const {
    std::string text;
    char block[4096];
    for (ssize_t size = 0; (size = read(ends_[0], block, sizeof block)) > 0;) {
      text.append(block, size);
    }
    return text;
  }

  int ends_[2] = {-1, -1};
};

TEST_F(EventsTest, AreOneLineEachAndKeepEveryByte) {
  SendProgressEvent(3, 20, "3/20");
  SendResultsEvent("a\"\\\n\xff");
  CaptureStderr();
  PrintAndSendError("no file");
  EXPECT_EQ(GetCapturedStderr(), "starling: no file\n");
  EXPECT_EQ(Received(),
            "\x1e{\"event\":\"progress\",\"step\":3,\"steps\":20,\"text\":\"3/20\"}\n"
            "\x1e{\"event\":\"results\",\"directory\":\"a\\u0022\\u005c\\u000a\xff\"}\n"
            "\x1e{\"event\":\"error\",\"message\":\"no file\"}\n");
}

TEST_F(EventsTest, AreHiddenFromChildrenButSurviveAnExec) {
  EXPECT_EQ(std::getenv("STARLING_EVENTS_FD"), nullptr);
  EXPECT_EQ(fcntl(ends_[1], F_GETFD), FD_CLOEXEC);
  KeepEventsAcrossExec();
  OpenEvents(/*may_be_worker=*/true);
  SendResultsEvent("run");
  EXPECT_EQ(Received(), kResultsOfRun);
}

TEST_F(EventsTest, OfWorkersGoToStandardError) {
  RequestEventsOfWorkers();
  CaptureStderr();
  OpenEvents(/*may_be_worker=*/true);
  SendResultsEvent("run");
  EXPECT_EQ(GetCapturedStderr(), kResultsOfRun);
  EXPECT_EQ(std::getenv("OMPI_STARLING_EVENTS_FD"), nullptr);

  RequestEventsOfWorkers();
  CaptureStderr();
  OpenEvents(/*may_be_worker=*/false);
  SendResultsEvent("run");
  EXPECT_EQ(GetCapturedStderr(), "");
}

TEST_F(EventsTest, ASlowReaderMissesProgressButNotTheResults) {
  for (int step = 0; step < 5000; ++step) SendProgressEvent(step, 5000, "a step");
  SendResultsEvent("run");
  EXPECT_THAT(Received(), EndsWith(kResultsOfRun));
}

TEST_F(EventsTest, AFullPipeDoesNotBlock) {
  SendResultsEvent(std::string(4 << 20, 'x'));
  EXPECT_LT(Received().size(), 4u << 20);
  SendResultsEvent("run");
  EXPECT_EQ(Received(), kResultsOfRun);
}

TEST_F(EventsTest, ALostReaderRaisesNoSignal) {
  close(ends_[0]);
  ends_[0] = -1;
  EXPECT_EXIT((SendResultsEvent("run"), _exit(0)), ::testing::ExitedWithCode(0), "");
}

TEST_F(EventsTest, DoNotGoToAnotherFileWithTheSameNumber) {
  TearDown();
  ASSERT_EQ(pipe2(ends_, O_NONBLOCK), 0);
  SendResultsEvent("run");
  EXPECT_EQ(Received(), "");
}

TEST_F(EventsTest, AWrongVariableGetsANote) {
  // The write end closes on exec by now, like a file of the program's own.
  for (const std::string& value : {std::string("three"), std::string("-1"), std::string("999999"),
                                   std::to_string(ends_[0]), std::to_string(ends_[1])}) {
    CaptureStderr();
    Open(value);
    SendResultsEvent("run");
    EXPECT_THAT(GetCapturedStderr(), HasSubstr("STARLING_EVENTS_FD=" + value + " is no inherited"));
    EXPECT_EQ(Received(), "");
  }
}

}  // namespace
}  // namespace starling
