#include "comm/processes/meeting.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <set>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "comm/processes/control_channel.h"
#include "comm/processes/key_check.h"
#include "comm/processes/meeting.pb.h"
#include "comm/processes/meeting_endpoints.h"
#include "comm/processes/meeting_place.h"
#include "comm/processes/meeting_rules.h"
#include "comm/processes/names.h"
#include "comm/processes/sockets.h"
#include "core/clock.h"
#include "core/status.h"
#include "zmq.hpp"

namespace starling {
namespace {

// ZeroMQ does not connect again to where another program has answered, and a site keeps its port.
constexpr double kSecondsOfSilentLine = 30;

double Now() { return WallClock().NowSeconds(); }

// Calls a function of ZeroMQ, and again if a signal has interrupted it. Returns false if it would
// have to wait. Throws all other errors, as zmq.hpp does.
template <typename Function>
bool Persist(const Function& function) {
  while (function() < 0) {
    if (zmq_errno() == EAGAIN) return false;
    if (zmq_errno() != EINTR) throw zmq::error_t();
  }
  return true;
}

// Sends a part of a message, or drops it if nobody can take it.
void Send(zmq::socket_t* socket, const std::string& part, int flags = 0) {
  Persist(
      [&] { return zmq_send(socket->handle(), part.data(), part.size(), flags | ZMQ_DONTWAIT); });
}

// Returns the parts of the next message at `socket`, or nothing if none has come.
std::vector<std::string> NextMessage(zmq::socket_t* socket) {
  std::vector<std::string> parts;
  zmq::message_t part;
  do {
    if (!Persist([&] { return zmq_msg_recv(part.handle(), socket->handle(), ZMQ_DONTWAIT); })) {
      return {};
    }
    parts.push_back(part.to_string());
  } while (part.more());
  return parts;
}

class RunMeeting final : public Meeting, private MeetingRules::Wire {
 public:
  // May throw zmq::error_t.
  RunMeeting(Options options, std::string secret)
      : options_(std::move(options)),
        pass_{kMeetingWord, std::move(secret)},
        door_(OpenDoor(&context_)),
        port_(NewSocket(zmq::socket_type::router)),
        rules_(&options_, this, Now()),
        keys_(&options_.network) {
    // Strangers do not know the key, so they get no further than the handshake. Nor does a stranger
    // learn anything who has got the port of a worker that died.
    AskForPass(&port_, pass_);
    const std::string place = absl::StrCat("tcp://", OwnHost(), ":", OwnPort(kMeetingPort));
    Persist([&] { return zmq_bind(port_.handle(), place.c_str()); });
    if (at_sites()) watch_ = WatchSocket(&context_, &port_, ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL);
  }

  ~RunMeeting() override {
    if (thread_.joinable()) {
      context_.shutdown();  // This ends the wait of the thread.
      thread_.join();
    }
    CloseWatched(&port_, &watch_);
  }

  std::string endpoint() const { return port_.get(zmq::sockopt::last_endpoint); }

  absl::StatusOr<Gathering> Join() override {
    try {
      while (true) {
        Gathering gathering = NewGathering();
        switch (rules_.Decide(Now())) {
          case MeetingRules::Next::kBegin:
            RETURN_IF_ERROR(Begin(&gathering));
            return gathering;
          case MeetingRules::Next::kEnter:
            // If this fails although the lead still lives, there will be another invitation.
            if (Enter(&gathering)) return gathering;
            break;
          case MeetingRules::Next::kGiveUp:
            return rules_.Failure();
          case MeetingRules::Next::kWait:
            if (options_.is_over && options_.is_over()) {
              return rules_.is_turned_away() ? rules_.Failure()
                                             : absl::CancelledError("the run has ended");
            }
            break;
        }
        CheckKeys();
        Listen(std::max(0.0, rules_.next_beat() - Now()));
      }
    } catch (const zmq::error_t& error) {
      return absl::UnavailableError(
          absl::StrCat("worker ", options_.worker, " cannot talk to the others: ", error.what()));
    }
  }

  bool somebody_waits() override { return rules_.somebody_waits(Now()); }

 private:
  struct Line {
    std::string endpoints;  // where it leads to
    zmq::socket_t socket;
    double heard = 0;  // when it was made or last brought an answer
  };

  bool at_sites() const { return !options_.network.sites.empty(); }
  const std::string& OwnHost() const {
    return at_sites() ? options_.network.listen_host : options_.host;
  }
  int OwnPort(int offset) const {
    return at_sites() ? options_.network.sites[options_.worker].port + offset : 0;
  }

  zmq::socket_t NewSocket(zmq::socket_type type) {
    zmq::socket_t socket = OpenReconnectingSocket(&context_, type, options_.network.silence);
    socket.set(zmq::sockopt::sndhwm, 1000);  // What a stopped process does not take is dropped.
    return socket;
  }

  Gathering NewGathering() const {
    Gathering gathering;
    gathering.network = options_.network;
    gathering.patience = absl::Seconds(3) + options_.network.silence / 2;
    return gathering;
  }

  void CheckKeys() {
    for (int i = 0; at_sites() && i < options_.workers; ++i) {
      if (rules_.Knows(i)) continue;
      if (const auto reason = keys_.Poll(i)) rules_.Refuse(i, *reason);
    }
  }

  absl::Status Begin(Gathering* gathering) {
    gathering->workers = rules_.workers();
    gathering->step = rules_.newest().step;
    ASSIGN_OR_RETURN(const std::string word, RandomWord());
    ASSIGN_OR_RETURN(
        gathering->channel,
        ControlChannel::ListenAt(OwnHost(), OwnPort(kControlPort), word,
                                 static_cast<int>(gathering->workers.size()), options_.network));
    if (options_.begin) {
      ASSIGN_OR_RETURN(gathering->text, options_.begin(rules_.newest(), gathering->workers));
    }
    lines_.clear();
    rules_.Begin(gathering->text, at_sites() ? word : gathering->channel->address(), Now());
    thread_ = std::thread([this] {
      try {
        while (true) Listen(-1);
      } catch (const zmq::error_t&) {  // The destructor has ended the context.
      }
    });
    return absl::OkStatus();
  }

  bool Enter(Gathering* gathering) {
    const MeetingAnswer era = rules_.invitation();
    gathering->workers.assign(era.workers().begin(), era.workers().end());
    gathering->step = era.step();
    gathering->text = era.text();
    const auto own =
        std::find(gathering->workers.begin(), gathering->workers.end(), options_.worker);
    absl::StatusOr<std::string> address = era.channel();
    if (at_sites()) {
      const SiteAddress& lead = options_.network.sites[era.from()];
      address = ControlChannel::KnownAddress(lead.host, lead.port + kControlPort, era.channel(),
                                             era.workers_size());
      if (!address.ok()) return false;
    }
    // A handshake takes several round trips. Meanwhile the hellos tell whether the lead still
    // lives.
    const auto is_invited = [&] {
      Listen(0);
      return rules_.Decide(Now()) == MeetingRules::Next::kEnter &&
             rules_.invitation().channel() == era.channel();
    };
    auto channel =
        ControlChannel::Join(*address, static_cast<int>(own - gathering->workers.begin()),
                             gathering->patience, options_.network, is_invited);
    if (!channel.ok()) return false;
    gathering->channel = *std::move(channel);
    CloseWatched(&port_, &watch_);
    lines_.clear();
    return true;
  }

  // Waits for messages, for so many seconds at most or without end if that is -1, and handles all
  // that have come.
  void Listen(double seconds) {
    std::vector<zmq_pollitem_t> items = {{door_.handle(), 0, ZMQ_POLLIN, 0},
                                         {port_.handle(), 0, ZMQ_POLLIN, 0}};
    if (watch_) items.push_back({watch_.handle(), 0, ZMQ_POLLIN, 0});
    for (auto& [to, line] : lines_) items.push_back({line.socket.handle(), 0, ZMQ_POLLIN, 0});
    // A signal may end this earlier, which does no harm.
    zmq_poll(items.data(), static_cast<int>(items.size()),
             seconds < 0 ? -1 : std::lround(std::ceil(1000 * seconds)));
    if (items[0].revents != 0) AnswerDoor(&door_, pass_);
    if (watch_ && items[2].revents != 0 &&
        ReadEvent(&watch_).value == ZMQ_PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC &&
        !std::exchange(has_told_of_keys_, true) && options_.notice) {
      options_.notice("a site with the keys of another run has tried to connect");
    }
    for (auto parts = NextMessage(&port_); !parts.empty(); parts = NextMessage(&port_)) {
      MeetingHello hello;
      if (!hello.ParseFromString(parts.back()) || hello.to() != options_.worker) continue;
      ways_back_[hello.from()] = parts.front();
      rules_.OnHello(hello, Now());
    }
    for (auto& [to, line] : lines_) {
      for (auto parts = NextMessage(&line.socket); !parts.empty();
           parts = NextMessage(&line.socket)) {
        MeetingAnswer answer;
        if (answer.ParseFromString(parts.back()) && answer.from() == to) {
          line.heard = Now();
          rules_.OnAnswer(answer, Now());
        }
      }
    }
  }

  std::map<int, std::string> EndpointsOf(const std::set<int>& workers) const {
    if (!at_sites()) return ReadEndpoints(options_.directory, workers);
    std::map<int, std::string> endpoints;
    for (const int worker : workers) {
      const SiteAddress& site = options_.network.sites[worker];
      endpoints[worker] = absl::StrCat("tcp://", site.host, ":", site.port + kMeetingPort);
    }
    return endpoints;
  }

  void Find(const std::set<int>& workers) override {
    for (const auto& [worker, endpoints] : EndpointsOf(workers)) {
      const Line& line = lines_[worker];
      if (endpoints == line.endpoints && Now() - line.heard < kSecondsOfSilentLine) continue;
      zmq::socket_t socket = NewSocket(zmq::socket_type::dealer);
      ShowPass(&socket, pass_);
      // Of several endpoints only those are used that can be reached.
      socket.set(zmq::sockopt::immediate, true);
      for (absl::string_view endpoint : absl::StrSplit(endpoints, ' ')) {
        Persist([&] { return zmq_connect(socket.handle(), std::string(endpoint).c_str()); });
      }
      lines_[worker] = {endpoints, std::move(socket), Now()};
    }
  }

  void Say(int to, const MeetingHello& hello) override {
    const auto line = lines_.find(to);
    if (line != lines_.end()) Send(&line->second.socket, hello.SerializeAsString());
  }

  void Answer(int to, const MeetingAnswer& answer) override {
    Send(&port_, ways_back_[to], ZMQ_SNDMORE);
    Send(&port_, answer.SerializeAsString());
  }

  const Options options_;
  const Pass pass_;
  zmq::context_t context_;
  zmq::socket_t door_, watch_;  // of port_; only sites have the watch
  bool has_told_of_keys_ = false;
  zmq::socket_t port_;                    // where others say hello
  std::map<int, std::string> ways_back_;  // to them, through port_
  std::map<int, Line> lines_;             // for hellos of this worker, by whom they are for
  MeetingRules rules_;
  KeyCheck keys_;
  std::thread thread_;  // answers while this worker leads an era
};

absl::StatusOr<std::unique_ptr<Meeting>> OpenAtSite(const Meeting::Options& options) {
  const Network& network = options.network;
  if (static_cast<int>(network.sites.size()) != options.workers) {
    return absl::InvalidArgumentError(absl::StrCat("the run has ", options.workers,
                                                   " workers, but there are ", network.sites.size(),
                                                   " sites"));
  }
  try {
    return std::make_unique<RunMeeting>(options, network.secret);
  } catch (const zmq::error_t& error) {
    return absl::FailedPreconditionError(absl::StrCat(
        "site ", options.worker, " cannot listen at ", network.listen_host, ":",
        network.sites[options.worker].port + kMeetingPort, ": ",
        error.num() == EADDRINUSE ? "the port is taken by another program or run" : error.what()));
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<Meeting>> Meeting::Open(Options options) {
  RETURN_IF_ERROR(CheckNetwork(options.network));
  if (!options.newest) {  // Only release 36e5f7e9 allowed this, and it waited for all.
    Writers all{0, std::vector<int>(options.workers)};
    std::iota(all.workers.begin(), all.workers.end(), 0);
    options.newest = [all] { return all; };
    options.min_workers = options.workers;
  }
  if (!options.network.sites.empty()) return OpenAtSite(options);
  const std::string directory = options.directory;
  const int worker = options.worker;
  ASSIGN_OR_RETURN(std::string secret, ReadOrMakeSecret(directory, worker));
  try {
    auto meeting = std::make_unique<RunMeeting>(std::move(options), std::move(secret));
    RETURN_IF_ERROR(WriteEndpoints(directory, worker, meeting->endpoint()));
    return meeting;
  } catch (const zmq::error_t& error) {
    return absl::UnavailableError(absl::StrCat("cannot listen for other workers: ", error.what()));
  }
}

}  // namespace starling
