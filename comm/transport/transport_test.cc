#include "comm/transport/transport.h"

#include <future>
#include <memory>
#include <mutex>
#include <numeric>
#include <string>
#include <vector>

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "comm/processes/connection_watch.h"
#include "comm/processes/network.h"
#include "comm/testing/wiretap.h"
#include "comm/transport/tickets.h"
#include "core/buffer.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;

constexpr char kHost[] = "127.0.0.1";
constexpr int kLarge = 1 << 20;
const MessageKey kKey{1, 2, 3, 4};

// The transports of two workers, both in this process.
class TransportTest : public testing::Test {
 protected:
  // Has worker 0 reach worker 1 at `address`, or where it listens if that is empty.
  void Connect(const std::string& word_of_1, const std::string& address = "") {
    const auto own = zero_.Listen(kHost, "word");
    const auto other = one_->Listen(kHost, word_of_1);
    CHECK_OK(own);
    CHECK_OK(other);
    zero_.SetAddresses({*own, address.empty() ? *other : address});
    one_->SetAddresses({*own, *other});
  }

  std::unique_ptr<Work> Begin(TcpTransport* transport, int rank, const std::vector<Send>& sends,
                              const std::vector<Receive>& receives,
                              absl::Duration patience = absl::Seconds(20), bool paired = false) {
    ExchangeOptions options;
    options.paired = paired;
    options.deadline = patience;
    auto exchange = std::make_shared<Exchanging>(rank, sends, receives, options);
    transport->Post(exchange);
    return std::make_unique<TcpWork>(transport, &slots_, exchange);
  }

  std::vector<float> out_ = std::vector<float>(kLarge, 1), in_ = std::vector<float>(kLarge, 0);
  const Send send_{1, kKey, AsBuffer(absl::MakeSpan(out_))};
  const Receive receive_{0, kKey, AsBuffer(absl::MakeSpan(in_))};
  ComputeSlots slots_{2};
  std::promise<int> lost_;
  std::once_flag told_;
  TcpTransport zero_{
      0, 2, [this](int worker) { std::call_once(told_, [&] { lost_.set_value(worker); }); }};
  std::unique_ptr<TcpTransport> one_ = std::make_unique<TcpTransport>(1, 2, [](int) {});
};

TEST_F(TransportTest, LargeMessagesArriveWhole) {
  Connect("word");
  const auto receive = Begin(one_.get(), 1, {}, {receive_});
  const auto send = Begin(&zero_, 0, {send_}, {});
  EXPECT_EQ(send->Wait(), absl::OkStatus());
  EXPECT_EQ(receive->Wait(), absl::OkStatus());
  EXPECT_EQ(in_, out_);
}

// The first round goes in short pieces over several streams. Later ones, once the round trip is
// known to be short, go in long pieces over one.
TEST_F(TransportTest, PiecesOfEncryptedMessagesFindTheirPlaces) {
  Network network;
  network.secret = NewSecret().value();
  TcpTransport sender(
      0, 2, [](int) {}, network),
      receiver(
          1, 2, [](int) {}, network);
  const std::vector<std::string> addresses = {sender.Listen(kHost, "word").value(),
                                              receiver.Listen(kHost, "word").value()};
  sender.SetAddresses(addresses);
  receiver.SetAddresses(addresses);
  for (int round = 0; round < 2; ++round) {
    const std::vector<int> sizes = {kLarge + 1, 1, kLarge / 16, kLarge / 16 + 1, kLarge / 32};
    std::vector<std::vector<float>> out(sizes.size()), in(sizes.size());
    std::vector<Send> sends;
    std::vector<Receive> receives;
    for (int i = 0; i < static_cast<int>(sizes.size()); ++i) {
      out[i].resize(sizes[i]);
      in[i].resize(sizes[i]);
      std::iota(out[i].begin(), out[i].end(), static_cast<float>(1 + i + round));
      sends.push_back({1, {1, round, i, 0}, AsBuffer(absl::MakeSpan(out[i]))});
      receives.push_back({0, {1, round, i, 0}, AsBuffer(absl::MakeSpan(in[i]))});
    }
    const auto send = Begin(&sender, 0, sends, {}, absl::Seconds(20), /*paired=*/true);
    const auto receive = Begin(&receiver, 1, {}, receives, absl::Seconds(20), /*paired=*/true);
    EXPECT_EQ(receive->Wait(), absl::OkStatus());
    EXPECT_EQ(send->Wait(), absl::OkStatus());
    EXPECT_TRUE(in == out);
  }
}

TEST(Stripes, ALongerRoundTripGetsMoreStreams) {
  EXPECT_EQ(StreamsFor(absl::Milliseconds(1)), 1);
  EXPECT_EQ(StreamsFor(absl::Milliseconds(150)), 13);
  EXPECT_EQ(StreamsFor(absl::Seconds(10)), 16);
}

TEST_F(TransportTest, PairedMessagesBeyondTheAllowanceWaitForTheirReceiver) {
  Connect("word");
  const auto paired = [&](int rank, int bucket, absl::Duration patience) {
    Send send = send_;
    Receive receive = receive_;
    send.key.bucket = receive.key.bucket = bucket;
    return rank == 0 ? Begin(&zero_, 0, {send}, {}, patience, /*paired=*/true)
                     : Begin(one_.get(), 1, {}, {receive}, patience, /*paired=*/true);
  };
  EXPECT_EQ(paired(0, 0, absl::Seconds(20))->Wait(), absl::OkStatus());
  const auto held = paired(0, 1, absl::Milliseconds(100));
  EXPECT_THAT(held->Wait().ToString(), HasSubstr("for worker 1 to take"));
  paired(0, 2, absl::Seconds(20)).reset();  // Giving one up does not wait for the receiver.
  EXPECT_EQ(paired(1, 1, absl::Seconds(20))->Wait(), absl::OkStatus());
  EXPECT_EQ(in_, out_);
}

TEST_F(TransportTest, WhoDoesNotKnowTheWordGetsNothingIn) {
  Connect("another word");
  const auto receive = Begin(one_.get(), 1, {}, {receive_}, absl::Milliseconds(200));
  const auto send = Begin(&zero_, 0, {{1, kKey, AsBuffer(absl::MakeSpan(out_)).Slice(0, 1)}}, {});
  EXPECT_THAT(receive->Wait().ToString(), HasSubstr("waited 200ms for worker 0 to send"));
  EXPECT_EQ(lost_.get_future().get(), 1);
}

TEST_F(TransportTest, TheWordDoesNotCrossTheNetwork) {
  const std::string word = "the word of this run";
  Wiretap tap(one_->Listen(kHost, word).value());
  const std::vector<std::string> addresses = {zero_.Listen(kHost, word).value(), tap.endpoint()};
  zero_.SetAddresses(addresses);
  one_->SetAddresses(addresses);
  const auto receive = Begin(one_.get(), 1, {}, {receive_});
  const auto send = Begin(&zero_, 0, {send_}, {});
  EXPECT_EQ(receive->Wait(), absl::OkStatus());
  const std::string recorded = tap.Stop();
  EXPECT_GT(recorded.size(), out_.size() * sizeof(float));
  EXPECT_EQ(recorded.find(word), std::string::npos);
}

TEST(Tickets, EachAdmitsOnceAndOnlyAtItsReceiver) {
  const Tickets sender("word", 0);
  Tickets receiver("word", 1);
  const std::string ticket = sender.Issue(1);
  EXPECT_FALSE(Tickets("word", 2).Redeem(ticket));
  EXPECT_FALSE(Tickets("another word", 1).Redeem(ticket));
  EXPECT_FALSE(receiver.Redeem(""));
  EXPECT_FALSE(receiver.Redeem(ticket.substr(0, ticket.size() - 1)));
  EXPECT_TRUE(receiver.Redeem(ticket));
  EXPECT_FALSE(receiver.Redeem(ticket));
  EXPECT_TRUE(receiver.Redeem(sender.Issue(1)));
}

TEST_F(TransportTest, TellsWhichWorkerItCannotReachAnyMore) {
  Connect("word");
  auto receive = Begin(one_.get(), 1, {}, {receive_});
  const auto send = Begin(&zero_, 0, {send_}, {});
  EXPECT_EQ(receive->Wait(), absl::OkStatus());
  receive.reset();
  one_.reset();
  EXPECT_EQ(lost_.get_future().get(), 1);
}

// The other end takes connections and says nothing, as a process does that has been stopped.
TEST_F(TransportTest, AnAbortFreesTheBuffersOfMessagesThatNobodyTakes) {
  zmq::context_t context;
  zmq::socket_t silent(context, zmq::socket_type::stream);
  silent.bind("tcp://127.0.0.1:*");
  Connect("word", silent.get(zmq::sockopt::last_endpoint));
  auto send = Begin(&zero_, 0, {send_}, {}, absl::Milliseconds(50));
  EXPECT_THAT(send->Wait().ToString(), HasSubstr("for worker 1 to take stream 1, round 2"));
  zero_.Abort(absl::InternalError("enough"));
  send.reset();  // would wait for ever
}

TEST_F(TransportTest, AnOverdueMessageThatNobodyTakesDoesNotHoldItsSender) {
  zmq::context_t context;
  zmq::socket_t silent(context, zmq::socket_type::stream);
  silent.bind("tcp://127.0.0.1:*");
  Connect("word", silent.get(zmq::sockopt::last_endpoint));
  Begin(&zero_, 0, {send_}, {}, absl::Milliseconds(50)).reset();
  EXPECT_TRUE(absl::IsAborted(Begin(&zero_, 0, {}, {{1, kKey, receive_.into}})->Wait()));
}

TEST_F(TransportTest, PatienceCountsFromTheLastProgress) {
  Connect("word");
  const absl::Duration patience = absl::Milliseconds(200);
  const auto receive = Begin(one_.get(), 1, {}, {receive_}, patience);
  absl::SleepFor(patience);
  const absl::Time moved = absl::Now();
  one_->mailbox()->NoteProgress();
  EXPECT_TRUE(absl::IsDeadlineExceeded(receive->Wait()));
  EXPECT_GE(absl::Now() - moved, patience);
}

}  // namespace
}  // namespace starling
