// SSH tunnels between processes that accept no inbound connections, through a relay with a default
// sshd.
//
// A listener has a name, which stands for a socket file on that relay. A port would not do, because
// sshd holds that of a vanished machine for hours, while a file can be replaced. A thread keeps one
// SSH connection, and reopens it with the same names and local ports.
#ifndef COMM_RELAY_TUNNEL_H_
#define COMM_RELAY_TUNNEL_H_

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace starling {

class SshLogin;

inline constexpr char kTunnelHost[] = "127.0.0.1";  // of all ports below

// ssh gives each stream a window of 2 MB, and these together fill that of its TCP connection.
inline constexpr int kTunnelStreams = 8;

// A self-reconnecting SSH tunnel through which a process reaches named peers. Thread-safe.
class Tunnel {
 public:
  // Does not wait. `relay` is ssh's destination. Tunnels with the same `secret` share their names,
  // and the relay sees only hashes of it. With a `name`, the others reach the ZeroMQ socket at
  // `port` by it, as soon as no other one answers to it.
  Tunnel(std::string relay, std::string secret, std::string name = "", int port = 0);
  ~Tunnel();

  // Returns OK while connected. Any error but UNAVAILABLE means that the tunnel has never been
  // connected, and that the user must act.
  absl::Status status() const;
  absl::Status AwaitFirstTry() const;
  bool has_tried() const { return has_tried_; }

  // Returns the local port that leads to `name` whenever the tunnel is connected. It accepts
  // connections whether or not anybody has that name.
  absl::StatusOr<int> PortTo(const std::string& name);

  // Returns whether `name` responds to a connection. Reach tries again as long as `should_continue`
  // allows.
  bool Answers(const std::string& name);
  bool Reach(const std::string& name, const std::function<bool()>& should_continue);

 private:
  // A local port that ssh forwards to a peer's socket on the relay.
  struct LocalForward {
    int reservation, port;  // A bound socket keeps the port while no ssh listens at it.
    bool is_forwarded;
  };

  std::string Folder() const;
  std::string FileOf(const std::string& name) const;
  absl::StatusOr<int> Reserve(const std::string& name);
  bool RespondsSoonAt(int port) const;

  // These run on the background thread.
  void ReconnectLoop();
  absl::Status RunConnection();
  absl::Status OpenRemoteForward(SshLogin* login);
  absl::Status OpenLocalForwards(SshLogin* login);
  void SetStatus(const absl::Status& status);
  void Pause(absl::Duration time);

  const std::string relay_;
  const std::string secret_;
  const std::string name_;
  const int port_;
  std::atomic<bool> stop_{false};
  std::atomic<bool> has_tried_{false};

  mutable std::mutex mutex_;  // guards what follows
  mutable std::condition_variable wakeup_;
  std::map<std::string, LocalForward> forwards_;  // by name
  absl::StatusCode code_ = absl::StatusCode::kUnavailable;
  std::string error_;
  bool was_connected_ = false;
  bool has_new_forward_ = false;
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_RELAY_TUNNEL_H_
