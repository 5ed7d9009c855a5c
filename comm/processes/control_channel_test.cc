#include "comm/processes/control_channel.h"

#include <netinet/in.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "comm/processes/knock.h"
#include "comm/processes/lost_lead.h"
#include "comm/processes/network.h"
#include "comm/processes/sockets.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "zmq.hpp"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

const absl::Duration kPatience = absl::Seconds(20);

// What one end has been told.
class Log {
 public:
  ControlChannel::Events Events() {
    return {[this](int from, std::string message) {
              Add(std::to_string(from) + ":" + message.substr(0, 20));
            },
            [this](int process, std::string who, std::string how) {
              {
                std::lock_guard<std::mutex> lock(mutex_);
                how_ = who + " " + how;
              }
              Add("lost " + std::to_string(process));
            }};
  }

  void Add(std::string entry) {
    std::lock_guard<std::mutex> lock(mutex_);
    entries_.push_back(std::move(entry));
    changed_.notify_all();
  }

  std::vector<std::string> Await(size_t count) {
    std::unique_lock<std::mutex> lock(mutex_);
    changed_.wait_for(lock, absl::ToChronoSeconds(kPatience),
                      [&] { return entries_.size() >= count; });
    return entries_;
  }

  // Who was lost last, and how.
  std::string how() {
    std::lock_guard<std::mutex> lock(mutex_);
    return how_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::string> entries_;
  std::string how_;
};

std::unique_ptr<ControlChannel> Listen(int processes) {
  auto channel = ControlChannel::Listen(processes);
  CHECK_OK(channel);
  return *std::move(channel);
}

std::unique_ptr<ControlChannel> Join(const ControlChannel& lead, int process, Log* log) {
  std::unique_ptr<ControlChannel> joined;
  std::thread([&] {
    auto channel = ControlChannel::Join(lead.address(), process, kPatience);
    CHECK_OK(channel);
    CHECK_OK((*channel)->Start(log->Events(), kPatience));
    joined = *std::move(channel);
  }).join();
  return joined;
}

// A lead and one other in this process.
class ControlChannelTest : public testing::Test {
 protected:
  ControlChannelTest() {
    lead_ = Listen(2);
    std::thread start([this] { CHECK_OK(lead_->Start(of_lead_.Events(), kPatience)); });
    other_ = Join(*lead_, 1, &of_other_);
    start.join();
  }

  Log of_lead_, of_other_;
  std::unique_ptr<ControlChannel> lead_, other_;
};

TEST_F(ControlChannelTest, CarriesMessagesInOrder) {
  EXPECT_EQ(lead_->process(), 0);
  EXPECT_EQ(other_->process(), 1);
  EXPECT_EQ(other_->processes(), 2);
  lead_->Send(1, "a");
  lead_->SendToAll("");
  lead_->Send(1, std::string(5 << 20, 'c'));
  EXPECT_THAT(of_other_.Await(3), ElementsAre("0:a", "0:", "0:cccccccccccccccccccc"));
  other_->SendToAll("x");
  other_->Send(0, "y");
  EXPECT_THAT(of_lead_.Await(2), ElementsAre("1:x", "1:y"));
}

TEST_F(ControlChannelTest, AFarewellIsNoLoss) {
  other_->Send(0, "last words");
  other_->Close();
  EXPECT_THAT(of_lead_.Await(1), ElementsAre("1:last words"));
  other_.reset();
  lead_->Send(1, "nobody hears this");
  lead_->Close();
  EXPECT_THAT(of_lead_.Await(1), ElementsAre("1:last words"));
  EXPECT_THAT(of_other_.Await(0), IsEmpty());
}

// Processes that were forked while this one had no threads yet. Each joins the lead whose address
// it is told.
class Children {
 public:
  explicit Children(int count) {
    PCHECK(pipe(pipe_) == 0);
    for (int process = 1; process <= count; ++process) {
      pids_.push_back(fork());
      if (pids_.back() == 0) Live(process);
    }
  }

  ~Children() {
    for (pid_t pid : pids_) {
      kill(pid, SIGKILL);
      waitpid(pid, nullptr, 0);
    }
    for (int end : pipe_) close(end);
  }

  void Tell(const ControlChannel& lead) {
    char address[kAddress] = "";
    lead.address().copy(address, kAddress - 1);
    for (size_t i = 0; i < pids_.size(); ++i) {
      PCHECK(write(pipe_[1], address, kAddress) == kAddress);
    }
  }

  pid_t pid(int process) const { return pids_[process - 1]; }

 private:
  static constexpr int kAddress = 1024;

  void Live(int process) {
    char address[kAddress];
    if (read(pipe_[0], address, kAddress) != kAddress) _exit(1);
    auto channel = ControlChannel::Join(address, process, kPatience);
    if (channel.ok() && (*channel)->Start({}, kPatience).ok()) (*channel)->Send(0, "here");
    while (true) pause();
  }

  int pipe_[2];
  std::vector<pid_t> pids_;
};

TEST(ControlChannel, AKilledProcessIsNoticedAndNamed) {
  Children children(2);
  auto lead = Listen(3);
  children.Tell(*lead);
  Log log;
  ASSERT_EQ(lead->Start(log.Events(), kPatience), absl::OkStatus());
  log.Await(2);
  kill(children.pid(2), SIGKILL);
  EXPECT_THAT(log.Await(3).back(), "lost 2");
  EXPECT_THAT(log.how(), StartsWith("pid " + std::to_string(children.pid(2)) + " on "));
  EXPECT_THAT(log.how(), EndsWith(" has died: it was killed or crashed"));
  kill(children.pid(1), SIGKILL);
  EXPECT_THAT(log.Await(4).back(), "lost 1");
}

TEST(ControlChannel, EndsWhenNoDescriptorsAreLeft) {
  Children children(1);
  auto lead = Listen(2);
  rlimit before;
  PCHECK(getrlimit(RLIMIT_NOFILE, &before) == 0);
  const int next = dup(0);  // the number that the next descriptor would get
  close(next);
  const rlimit none{static_cast<rlim_t>(next), before.rlim_max};
  PCHECK(setrlimit(RLIMIT_NOFILE, &none) == 0);
  children.Tell(*lead);
  const absl::Status status = lead->Start({}, kPatience);
  PCHECK(setrlimit(RLIMIT_NOFILE, &before) == 0);
  EXPECT_EQ(status, absl::UnavailableError("control channel: Too many open files"));
}

TEST(ControlChannel, WhoGoesBeforeAllHaveComeIsLost) {
  auto lead = Listen(3);
  Log of_lead, of_other;
  std::thread start([&] { CHECK_OK(lead->Start(of_lead.Events(), kPatience)); });
  ASSERT_EQ(ControlChannel::Join(lead->address(), 1, kPatience).status(), absl::OkStatus());
  auto other = Join(*lead, 2, &of_other);
  start.join();
  EXPECT_THAT(of_lead.Await(1), ElementsAre("lost 1"));
}

TEST(ControlChannel, WaitsForASlowLead) {
  auto lead = Listen(2);
  Log of_lead, of_other;
  auto join = std::async(std::launch::async, [&] { return Join(*lead, 1, &of_other); });
  ASSERT_EQ(join.wait_for(std::chrono::seconds(3)), std::future_status::timeout);
  ASSERT_EQ(lead->Start(of_lead.Events(), kPatience), absl::OkStatus());
  join.get()->Send(0, "at last");
  EXPECT_THAT(of_lead.Await(1), ElementsAre("1:at last"));
}

int PortOf(const ControlChannel& lead) {
  const std::vector<std::string> words = absl::StrSplit(lead.address(), ' ');
  return std::stoi(words[2]);
}

// A connection of somebody who does not belong to the run.
class Stranger {
 public:
  explicit Stranger(const ControlChannel& lead) : socket_(socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(static_cast<uint16_t>(PortOf(lead)));
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const timeval soon{0, 100000};
    setsockopt(socket_, SOL_SOCKET, SO_SNDTIMEO, &soon, sizeof(soon));
    connected_ = connect(socket_, reinterpret_cast<sockaddr*>(&to), sizeof(to)) == 0;
  }
  ~Stranger() { close(socket_); }

  bool connected() const { return connected_; }
  void Say(const std::string& text) { send(socket_, text.data(), text.size(), MSG_NOSIGNAL); }

 private:
  int socket_;
  bool connected_;
};

TEST(ControlChannel, StrangersAreTurnedAway) {
  auto lead = Listen(2);
  std::vector<std::unique_ptr<Stranger>> strangers;
  for (int i = 0; i < 22; ++i) {
    strangers.push_back(std::make_unique<Stranger>(*lead));
    ASSERT_TRUE(strangers.back()->connected());
  }
  strangers[0]->Say("GET / HTTP/1.0\r\n\r\n");
  strangers[1]->Say(std::string(100000, '\xff'));
  // Someone who speaks ZeroMQ, but knows no word.
  zmq::context_t context;
  zmq::socket_t wordless(context, zmq::socket_type::dealer);
  wordless.set(zmq::sockopt::linger, 0);
  wordless.connect(absl::StrCat("tcp://127.0.0.1:", PortOf(*lead)));
  wordless.send(zmq::message_t(1000), zmq::send_flags::none);

  Log of_lead, of_other;
  std::thread start([&] { CHECK_OK(lead->Start(of_lead.Events(), kPatience)); });
  std::string wrong = lead->address();
  wrong[0] = wrong[0] == 'a' ? 'b' : 'a';
  const auto stranger = ControlChannel::Join(wrong, 1, absl::Seconds(1));
  EXPECT_EQ(stranger.status().code(), absl::StatusCode::kUnavailable);
  EXPECT_TRUE(IsLostLead(stranger.status()));
  EXPECT_THAT(stranger.status().ToString(), HasSubstr("process 1 (pid "));
  EXPECT_THAT(stranger.status().ToString(), HasSubstr("cannot reach process 0 at port "));
  EXPECT_THAT(stranger.status().ToString(), HasSubstr("as a run with another secret does"));
  auto other = Join(*lead, 1, &of_other);
  start.join();
  other->Send(0, "mine");
  EXPECT_THAT(of_lead.Await(1), ElementsAre("1:mine"));
  EXPECT_FALSE(Stranger(*lead).connected()) << "the port is still open";
}

TEST(ControlChannel, WithASecretItTakesTheSecretAndTheWord) {
  Network ours, theirs;
  ours.secret = *NewSecret();
  theirs.secret = *NewSecret();
  auto lead = ControlChannel::ListenAt("127.0.0.1", 0, "this-era", 2, ours);
  CHECK_OK(lead);
  const int port = PortOf(**lead);
  Log log;
  std::thread start([&] { CHECK_OK((*lead)->Start(log.Events(), 5 * kPatience)); });
  const auto join = [&](const std::string& word, const Network& network, absl::Duration patience) {
    return ControlChannel::Join(*ControlChannel::KnownAddress("127.0.0.1", port, word, 2), 1,
                                patience, network);
  };
  const absl::Duration moment = absl::Milliseconds(300);
  EXPECT_FALSE(join("last-era", ours, moment).ok());
  EXPECT_FALSE(join("this-era", theirs, moment).ok());
  EXPECT_FALSE(join("this-era", {}, moment).ok());
  EXPECT_EQ(Knock("127.0.0.1", port, ours.secret, kPatience), PortState::kOurs);
  EXPECT_EQ(Knock("127.0.0.1", port, theirs.secret, kPatience), PortState::kOtherKeys);
  zmq::context_t context;
  zmq::socket_t keyless(context, zmq::socket_type::dealer);
  keyless.bind("tcp://127.0.0.1:*");
  EXPECT_EQ(Knock("127.0.0.1", BoundPort(keyless), ours.secret, kPatience),
            PortState::kOtherProgram);

  auto other = join("this-era", ours, kPatience);
  CHECK_OK(other);
  CHECK_OK((*other)->Start({}, kPatience));
  start.join();
  (*other)->Send(0, "mine");
  EXPECT_THAT(log.Await(1), ElementsAre("1:mine"));
}

// Has the system drop all that comes over the connections to the lead's port, as if a cable had
// been pulled: nobody is told, and nobody answers.
void PullCable(const ControlChannel& lead) {
  const int least_ttl = 255;  // more than any packet has; a socket filter would need root
  const uint16_t port = htons(static_cast<uint16_t>(PortOf(lead)));
  int found = 0;
  for (int i = 0; i < 1024; ++i) {
    sockaddr_in here{}, there{};
    socklen_t size = sizeof(here);
    if (getsockname(i, reinterpret_cast<sockaddr*>(&here), &size) != 0) continue;
    size = sizeof(there);
    if (getpeername(i, reinterpret_cast<sockaddr*>(&there), &size) != 0) continue;
    if (here.sin_family != AF_INET || (here.sin_port != port && there.sin_port != port)) continue;
    PCHECK(setsockopt(i, IPPROTO_IP, IP_MINTTL, &least_ttl, sizeof(least_ttl)) == 0);
    ++found;
  }
  CHECK_GE(found, 2);
}

TEST_F(ControlChannelTest, AMachineThatVanishesIsNoticed) {
  PullCable(*lead_);
  const absl::Time begin = absl::Now();
  EXPECT_THAT(of_lead_.Await(1), ElementsAre("lost 1"));
  EXPECT_THAT(of_other_.Await(1), ElementsAre("lost 0"));
  EXPECT_THAT(of_lead_.how(),
              EndsWith(" does not answer any more: its machine or its network is down"));
  EXPECT_LT(absl::Now() - begin, absl::Seconds(8));  // 5 s, and time for a busy machine
}

TEST_F(ControlChannelTest, AMachineThatVanishesWhileMegabytesAreUnderWayIsNoticed) {
  PullCable(*lead_);
  const absl::Time begin = absl::Now();
  lead_->Send(1, std::string(30 << 20, 'x'));
  EXPECT_THAT(of_lead_.Await(1), ElementsAre("lost 1"));
  EXPECT_THAT(of_lead_.how(),
              EndsWith(" does not answer any more: its machine or its network is down"));
  EXPECT_LT(absl::Now() - begin, absl::Seconds(8));
}

TEST(ControlChannel, NamesWhoDoesNotCome) {
  auto lead = Listen(4);
  absl::Status told;
  std::thread other([&] {
    const auto channel = ControlChannel::Join(lead->address(), 2, kPatience);
    CHECK_OK(channel);
    told = (*channel)->Start({}, kPatience);
  });
  const absl::Status status = lead->Start({}, absl::Seconds(1));
  EXPECT_EQ(status.code(), absl::StatusCode::kDeadlineExceeded);
  EXPECT_THAT(status.ToString(), HasSubstr("of 4 processes these have not come within 1s: 1, 3"));
  other.join();
  EXPECT_EQ(told, status);
}

TEST(ControlChannel, RefusesWhatIsNoAddress) {
  for (const char* address : {"", "word", "a b c d", "a 2 c d"}) {
    EXPECT_EQ(ControlChannel::Join(address, 1, kPatience).status().code(),
              absl::StatusCode::kInvalidArgument);
  }
}

}  // namespace
}  // namespace starling
