#include "comm/processes/sockets.h"

#include <cstdint>
#include <string>

#include "comm/processes/network.h"
#include "comm/testing/wiretap.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

TEST(Sockets, WithoutADoorNobodyComesIn) {
  const std::string secret = NewSecret().value();
  zmq::context_t context;
  zmq::socket_t server = OpenReconnectingSocket(&context, zmq::socket_type::pull, kSiteSilence);
  AskForPass(&server, {"word", secret});
  EXPECT_GT(server.get(zmq::sockopt::maxmsgsize), int64_t{0});
  server.bind("tcp://127.0.0.1:*");
  zmq::socket_t client = OpenReconnectingSocket(&context, zmq::socket_type::push, kSiteSilence);
  ShowPass(&client, {"an earlier era's", secret});
  zmq::socket_t events =
      WatchSocket(&context, &client, ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED);
  client.connect(server.get(zmq::sockopt::last_endpoint));
  EXPECT_EQ(ReadEvent(&events).kind, ZMQ_EVENT_DISCONNECTED);
  CloseWatched(&client, &events);
}

TEST(Sockets, NeitherTheWordNorAMessageCrossesTheNetworkInClear) {
  const Pass pass{"the word of this run"};
  const std::string text = "the word of the next listener";
  zmq::context_t context;
  zmq::socket_t door = OpenDoor(&context);
  zmq::socket_t server = OpenReconnectingSocket(&context, zmq::socket_type::pull, kSiteSilence);
  AskForPass(&server, pass);
  server.bind("tcp://127.0.0.1:*");
  Wiretap tap(server.get(zmq::sockopt::last_endpoint));
  zmq::socket_t client = OpenReconnectingSocket(&context, zmq::socket_type::push, kSiteSilence);
  ShowPass(&client, pass);
  client.connect(tap.endpoint());
  client.send(zmq::buffer(text), zmq::send_flags::none);
  AnswerDoor(&door, pass);
  zmq::message_t message;
  ASSERT_TRUE(server.recv(message));
  EXPECT_EQ(message.to_string(), text);

  const std::string recorded = tap.Stop();
  EXPECT_NE(recorded.find("CURVE"), std::string::npos);
  EXPECT_EQ(recorded.find(pass.word), std::string::npos);
  EXPECT_EQ(recorded.find(text), std::string::npos);
}

}  // namespace
}  // namespace starling
