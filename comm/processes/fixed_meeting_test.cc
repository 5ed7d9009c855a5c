#include "comm/processes/fixed_meeting.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <future>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "comm/processes/control_channel.h"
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

constexpr absl::Duration kFixedPatience = absl::Seconds(30);

// What a worker has come to.
struct FixedArrival {
  absl::Status status;
  std::unique_ptr<FixedMeeting> meeting;
  Gathering gathering;
};

class FixedMeetingTest : public testing::Test {
 protected:
  FixedMeeting::Options OptionsOf(int worker) {
    FixedMeeting::Options options;
    options.directory = directory_;
    options.worker = worker;
    options.workers = workers_;
    options.patience = patience_;
    options.beat = absl::Milliseconds(20);
    return options;
  }

  // Lets a worker come, on a thread of its own.
  std::future<FixedArrival> Arrive(FixedMeeting::Options options) {
    return std::async(std::launch::async, [options = std::move(options)] {
      FixedArrival arrival;
      auto meeting = FixedMeeting::Open(options);
      CHECK_OK(meeting);
      arrival.meeting = *std::move(meeting);
      auto gathering = arrival.meeting->Join();
      arrival.status = gathering.status();
      if (!gathering.ok()) return arrival;
      arrival.gathering = *std::move(gathering);
      arrival.status = arrival.gathering.channel->Start({}, kFixedPatience);
      return arrival;
    });
  }

  // Lets several come, and expects that the run begins with exactly these.
  std::map<int, FixedArrival> ArriveTogether(const std::vector<int>& workers) {
    std::map<int, std::future<FixedArrival>> coming;
    for (int worker : workers) coming[worker] = Arrive(OptionsOf(worker));
    std::map<int, FixedArrival> arrivals;
    for (auto& [worker, arrival] : coming) arrivals[worker] = arrival.get();
    for (auto& [worker, arrival] : arrivals) ExpectGathered(arrival, worker, workers);
    return arrivals;
  }

  void ExpectGathered(const FixedArrival& arrival, int worker, const std::vector<int>& workers) {
    ASSERT_EQ(arrival.status, absl::OkStatus()) << worker;
    EXPECT_EQ(arrival.gathering.workers, workers);
    EXPECT_EQ(workers[arrival.gathering.channel->process()], worker);
    EXPECT_EQ(arrival.gathering.channel->processes(), workers.size());
  }

  const std::string directory_ = NewDirectory() + "/workers";
  int workers_ = 4;
  absl::Duration patience_ = kFixedPatience;
};

TEST_F(FixedMeetingTest, ARunBeginsWhenAllHaveCome) { ArriveTogether({0, 1, 2, 3}); }

TEST_F(FixedMeetingTest, OneWorkerMeetsItself) {
  workers_ = 1;
  ArriveTogether({0});
}

TEST_F(FixedMeetingTest, NamesWhoIsMissing) {
  patience_ = absl::Milliseconds(1200);
  EXPECT_EQ(Arrive(OptionsOf(1)).get().status,
            absl::UnavailableError("worker 1 has waited 1.2s for worker 0; the run begins when "
                                   "all 4 have come"));
  EXPECT_EQ(Arrive(OptionsOf(0)).get().status,
            absl::UnavailableError("worker 0 has waited 1.2s for others; the run begins when all 4 "
                                   "have come (control channel: of 4 processes these have not "
                                   "come within 1.2s: 1, 2, 3)"));
}

TEST_F(FixedMeetingTest, AllAreToldWhoDoesNotFit) {
  std::vector<std::future<FixedArrival>> coming;
  for (int worker = 0; worker < 4; ++worker) {
    FixedMeeting::Options options = OptionsOf(worker);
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
}

TEST_F(FixedMeetingTest, AWorkerOutlastsALeadThatGivesUp) {
  workers_ = 3;
  auto early = Arrive(OptionsOf(1));
  FixedMeeting::Options impatient = OptionsOf(0);
  impatient.patience = absl::Milliseconds(300);
  EXPECT_TRUE(absl::IsUnavailable(Arrive(impatient).get().status));
  auto lead = Arrive(OptionsOf(0)), late = Arrive(OptionsOf(2));
  ExpectGathered(early.get(), 1, {0, 1, 2});
  ExpectGathered(lead.get(), 0, {0, 1, 2});
  ExpectGathered(late.get(), 2, {0, 1, 2});
}

TEST_F(FixedMeetingTest, StrangersNeitherGetInNorHoldAnybodyUp) {
  workers_ = 2;
  auto lead = FixedMeeting::Open(OptionsOf(0));
  ASSERT_EQ(lead.status(), absl::OkStatus());
  const std::vector<std::string> address = absl::StrSplit(*ReadFile(directory_ + "/0"), ' ');
  const std::string& port = address[2];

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
  EXPECT_EQ(gathering->channel->Start({}, kFixedPatience), absl::OkStatus());
  EXPECT_EQ(other.get().status, absl::OkStatus());
  // Nobody has answered them.
  for (zmq::socket_t* stranger : {&open, &wrong}) {
    zmq::message_t answer;
    EXPECT_FALSE(stranger->recv(answer, zmq::recv_flags::dontwait));
  }
  for (int socket : sockets) close(socket);
}

}  // namespace
}  // namespace starling
