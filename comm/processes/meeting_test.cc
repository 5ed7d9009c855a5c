#include "comm/processes/meeting.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/processes/control_channel.h"
#include "comm/processes/meeting_endpoints.h"
#include "core/clock.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "zmq.hpp"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Key;
using ::testing::MatchesRegex;

const absl::Duration kPatience = absl::Seconds(30);

// What a worker has come to.
struct Arrival {
  absl::Status status;
  std::unique_ptr<Meeting> meeting;
  Gathering gathering;
};

class MeetingTest : public testing::Test {
 protected:
  Meeting::Options OptionsOf(int worker) {
    Meeting::Options options;
    options.directory = directory_;
    options.worker = worker;
    options.workers = workers_;
    options.patience = patience_;
    options.beat = absl::Milliseconds(20);
    options.newest = [this] {
      std::lock_guard<std::mutex> lock(mutex_);
      return newest_;
    };
    options.begin = [this](const Writers& from, const std::vector<int>& workers) {
      ++eras_;
      return absl::StrCat("after ", from.step, " with ", absl::StrJoin(workers, ","));
    };
    return options;
  }

  // Lets a worker come, on a thread of its own.
  std::future<Arrival> Arrive(Meeting::Options options) {
    return std::async(std::launch::async, [options = std::move(options)] {
      Arrival arrival;
      auto meeting = Meeting::Open(options);
      CHECK_OK(meeting);
      arrival.meeting = *std::move(meeting);
      auto gathering = arrival.meeting->Join();
      arrival.status = gathering.status();
      if (!gathering.ok()) return arrival;
      arrival.gathering = *std::move(gathering);
      arrival.status = arrival.gathering.channel->Start({}, kPatience);
      return arrival;
    });
  }

  // Lets several come, and expects that an era begins with exactly these.
  std::map<int, Arrival> ArriveTogether(const std::vector<int>& workers) {
    std::map<int, std::future<Arrival>> coming;
    for (int worker : workers) coming[worker] = Arrive(OptionsOf(worker));
    std::map<int, Arrival> arrivals;
    for (auto& [worker, arrival] : coming) arrivals[worker] = arrival.get();
    for (auto& [worker, arrival] : arrivals) ExpectEra(arrival, worker, workers);
    return arrivals;
  }

  void ExpectEra(const Arrival& arrival, int worker, const std::vector<int>& workers) {
    ASSERT_EQ(arrival.status, absl::OkStatus()) << worker;
    EXPECT_EQ(arrival.gathering.workers, workers);
    EXPECT_EQ(arrival.gathering.step, newest_.step);
    EXPECT_EQ(arrival.gathering.text,
              absl::StrCat("after ", newest_.step, " with ", absl::StrJoin(workers, ",")));
    EXPECT_EQ(workers[arrival.gathering.channel->process()], worker);
    EXPECT_EQ(arrival.gathering.channel->processes(), workers.size());
  }

  const std::string directory_ = NewDirectory() + "/workers";
  int workers_ = 4;
  absl::Duration patience_ = kPatience;
  std::mutex mutex_;
  Writers newest_ = {0, {0, 1, 2, 3}};
  std::atomic<int> eras_{0};
};

TEST_F(MeetingTest, ARunBeginsWhenAllHaveCome) {
  ArriveTogether({0, 1, 2, 3});
  EXPECT_EQ(eras_, 1);
}

TEST_F(MeetingTest, OneWorkerMeetsItself) {
  workers_ = 1;
  newest_ = {0, {0}};
  ArriveTogether({0});
}

TEST_F(MeetingTest, TheOthersGoOnWithoutWorker0AndLetItInLater) {
  newest_ = {100, {0, 1, 2, 3}};
  auto arrivals = ArriveTogether({1, 2, 3});
  EXPECT_FALSE(arrivals[1].meeting->somebody_waits());

  auto late = Arrive(OptionsOf(0));
  while (!arrivals[1].meeting->somebody_waits()) {
    WallClock().SleepUntil(WallClock().NowSeconds() + 1e-3);
  }
  EXPECT_FALSE(arrivals[2].meeting->somebody_waits());  // Only the lead knows.
  arrivals.clear();

  // All who wrote this checkpoint come at once, and yet they wait for worker 0.
  {
    std::lock_guard<std::mutex> lock(mutex_);
    newest_ = {200, {1, 2, 3}};
  }
  std::map<int, std::future<Arrival>> coming;
  for (int worker : {1, 2, 3}) coming[worker] = Arrive(OptionsOf(worker));
  coming[0] = std::move(late);
  for (auto& [worker, arrival] : coming) arrivals[worker] = arrival.get();
  for (auto& [worker, arrival] : arrivals) ExpectEra(arrival, worker, {0, 1, 2, 3});
  EXPECT_EQ(eras_, 2);
}

TEST_F(MeetingTest, HalfOfThemGoOnOnlyWithTheLowest) {
  newest_ = {100, {1, 2}};
  ArriveTogether({1});
  patience_ = absl::Seconds(1);
  EXPECT_EQ(Arrive(OptionsOf(2)).get().status.code(), absl::StatusCode::kUnavailable);
}

TEST_F(MeetingTest, NamesWhoIsMissing) {
  patience_ = absl::Milliseconds(1200);
  auto highest = Arrive(OptionsOf(3));
  EXPECT_EQ(Arrive(OptionsOf(1)).get().status,
            absl::UnavailableError("worker 1 has waited 1.2s for workers 0, 2; the run begins when "
                                   "all 4 have come"));
  EXPECT_EQ(highest.get().status.code(), absl::StatusCode::kUnavailable);

  newest_ = {100, {0, 1, 2}};
  EXPECT_EQ(Arrive(OptionsOf(1)).get().status,
            absl::UnavailableError(
                "worker 1 has waited 1.2s for workers 0, 2; to go on after step 100, it needs at "
                "least 1 workers, and more than half of those who were there: 0, 1, 2. Start "
                "all workers again with --resume, on whatever machines there are"));
  EXPECT_EQ(eras_, 0);
}

TEST_F(MeetingTest, NoEraBeginsWithFewerThanMinWorkers) {
  patience_ = absl::Milliseconds(1200);
  newest_ = {100, {0, 1}};
  Meeting::Options options = OptionsOf(0);
  options.min_workers = 2;
  EXPECT_THAT(std::string(Arrive(options).get().status.message()),
              HasSubstr("for worker 1; to go on after step 100, it needs at least 2 workers"));
}

// NFS may show a new checkpoint to some machines later than to others.
TEST_F(MeetingTest, NobodyGoesBackBehindACheckpointThatAnotherOneSees) {
  newest_ = {200, {1, 2}};
  Meeting::Options lead = OptionsOf(0);
  lead.newest = [calls = 0]() mutable {
    return ++calls < 100 ? Writers{100, {0, 1, 2}} : Writers{200, {1, 2}};
  };
  auto other = Arrive(OptionsOf(1));
  ExpectEra(Arrive(lead).get(), 0, {0, 1});
  ExpectEra(other.get(), 1, {0, 1});

  patience_ = absl::Seconds(2);
  lead.patience = patience_;
  lead.newest = [] { return Writers{100, {0, 1, 2}}; };
  other = Arrive(OptionsOf(1));
  EXPECT_EQ(Arrive(lead).get().status,
            absl::UnavailableError(absl::StrCat(
                "worker 0 has waited 2s for the checkpoint after step 200, which another worker "
                "sees; is ",
                directory_, " the same directory on all machines?")));
  other.wait();
}

TEST_F(MeetingTest, WithoutCallbacksAllMustCome) {
  workers_ = 3;
  const auto arrive = [&](int worker) {
    Meeting::Options options = OptionsOf(worker);
    options.newest = nullptr;
    options.begin = nullptr;
    options.fenced = true;
    options.start_patience = absl::ZeroDuration();
    return Arrive(options);
  };
  auto lead = arrive(0), second = arrive(1);
  EXPECT_EQ(lead.wait_for(absl::ToChronoSeconds(absl::Seconds(4))), std::future_status::timeout);
  auto last = arrive(2);
  const Arrival arrivals[] = {lead.get(), second.get(), last.get()};
  for (const Arrival& arrival : arrivals) {
    EXPECT_EQ(arrival.status, absl::OkStatus());
    EXPECT_THAT(arrival.gathering.workers, ElementsAre(0, 1, 2));
    EXPECT_EQ(arrival.gathering.text, "");
  }
}

TEST_F(MeetingTest, AllAreToldWhoDoesNotFit) {
  std::vector<std::future<Arrival>> coming;
  for (int worker = 0; worker < 4; ++worker) {
    Meeting::Options options = OptionsOf(worker);
    options.newest = nullptr;
    options.identity = worker == 2 ? "other" : "usual";
    options.misfit = [](int, const std::string& identity) { return "it is " + identity; };
    coming.push_back(Arrive(options));
  }
  for (const int worker : {0, 1, 3}) {
    EXPECT_EQ(coming[worker].get().status,
              absl::FailedPreconditionError(
                  absl::StrCat("worker ", worker, " cannot train with worker 2: it is other")));
  }
  EXPECT_THAT(coming[2].get().status.ToString(), HasSubstr("workers 0, 1, 3: it is usual"));
  EXPECT_EQ(eras_, 0);
}

TEST_F(MeetingTest, AWorkerOutlastsALeadThatGivesUp) {
  workers_ = 3;
  newest_ = {0, {0, 1, 2}};
  auto early = Arrive(OptionsOf(1));
  Meeting::Options impatient = OptionsOf(0);
  impatient.patience = absl::Milliseconds(300);
  EXPECT_TRUE(absl::IsUnavailable(Arrive(impatient).get().status));
  auto lead = Arrive(OptionsOf(0)), late = Arrive(OptionsOf(2));
  ExpectEra(early.get(), 1, {0, 1, 2});
  ExpectEra(lead.get(), 0, {0, 1, 2});
  ExpectEra(late.get(), 2, {0, 1, 2});
}

TEST_F(MeetingTest, AnEraThatCannotBeginEndsTheLeadsMeeting) {
  workers_ = 1;
  newest_ = {0, {0}};
  Meeting::Options options = OptionsOf(0);
  options.begin = [](const Writers&, const std::vector<int>&) {
    return absl::ResourceExhaustedError("no space");
  };
  EXPECT_EQ(Arrive(options).get().status, absl::ResourceExhaustedError("no space"));
}

TEST_F(MeetingTest, StrangersNeitherGetInNorHoldAnybodyUp) {
  workers_ = 2;
  newest_ = {0, {0, 1}};
  auto lead = Meeting::Open(OptionsOf(0));
  ASSERT_EQ(lead.status(), absl::OkStatus());
  const std::string endpoints = *ReadFile(directory_ + "/0");
  const std::string port = endpoints.substr(endpoints.rfind(':') + 1);

  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  to.sin_port = htons(static_cast<uint16_t>(std::stoi(port)));
  std::vector<int> sockets;
  for (int i = 0; i < 20; ++i) {
    sockets.push_back(socket(AF_INET, SOCK_STREAM, 0));
    ASSERT_EQ(connect(sockets.back(), reinterpret_cast<sockaddr*>(&to), sizeof(to)), 0);
    const std::string noise(i * 1000, static_cast<char>(i));  // The first one stays silent.
    send(sockets.back(), noise.data(), noise.size(), MSG_NOSIGNAL);
  }
  // These speak ZeroMQ. One has no key, and the other one a wrong one.
  zmq::context_t context;
  context.set(zmq::ctxopt::blocky, false);
  zmq::socket_t open(context, zmq::socket_type::dealer), wrong(context, zmq::socket_type::dealer);
  char public_key[41], secret_key[41];
  ASSERT_EQ(zmq_curve_keypair(public_key, secret_key), 0);
  wrong.set(zmq::sockopt::curve_serverkey, public_key);
  wrong.set(zmq::sockopt::curve_publickey, public_key);
  wrong.set(zmq::sockopt::curve_secretkey, secret_key);
  for (zmq::socket_t* stranger : {&open, &wrong}) {
    stranger->connect("tcp://127.0.0.1:" + port);
    stranger->send(zmq::str_buffer("hello"), zmq::send_flags::dontwait);
  }

  auto other = Arrive(OptionsOf(1));
  auto gathering = (*lead)->Join();
  ASSERT_EQ(gathering.status(), absl::OkStatus());
  EXPECT_THAT(gathering->workers, ElementsAre(0, 1));
  EXPECT_EQ(gathering->channel->Start({}, kPatience), absl::OkStatus());
  EXPECT_EQ(other.get().status, absl::OkStatus());
  // Nobody has answered them.
  for (zmq::socket_t* stranger : {&open, &wrong}) {
    zmq::message_t answer;
    EXPECT_FALSE(stranger->recv(answer, zmq::recv_flags::dontwait));
  }
  for (int socket : sockets) close(socket);
}

TEST(MeetingEndpoints, TellsWhereOthersListen) {
  const std::string directory = NewDirectory();
  CHECK_OK(WriteEndpoints(directory, 1, "tcp://0.0.0.0:4711"));
  CHECK_OK(WriteEndpoints(directory, 12, "tcp://127.0.0.1:4712"));
  CHECK_OK(WriteEndpoints(directory, 3, "tcp://0.0.0.0:4713"));
  CHECK_OK(WriteFileAtomically(directory + "/secret", "not an address"));
  const auto endpoints = ReadEndpoints(directory, {0, 1, 12});
  EXPECT_THAT(endpoints, ElementsAre(Key(1), Key(12)));
  EXPECT_THAT(endpoints.at(1), MatchesRegex("tcp://[0-9.]+:4711( tcp://[0-9.]+:4711)*"));
  EXPECT_EQ(endpoints.at(12), "tcp://127.0.0.1:4712");
  EXPECT_TRUE(ReadEndpoints(directory + "/none", {1}).empty());
}

}  // namespace
}  // namespace starling
