#include "comm/relay/tunnel.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/substitute.h"
#include "absl/time/clock.h"
#include "comm/relay/ssh_login.h"
#include "core/status.h"
#include "openssl/sha.h"

namespace starling {
namespace {

constexpr absl::Duration kBetweenNameChecks = absl::Seconds(4);
constexpr absl::Duration kBetweenFileChecks = absl::Minutes(5);  // Somebody may clean /tmp.

std::string HashForRelay(const std::string& text) {
  unsigned char digest[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest);
  return absl::BytesToHexString({reinterpret_cast<const char*>(digest), 8});
}

sockaddr_in TunnelAddress(int port) { return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}}; }

// ZeroMQ speaks first, so a byte proves the whole path.
bool RespondsAt(int port, const std::function<bool()>& should_continue) {
  pollfd item{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), POLLIN, 0};
  if (item.fd < 0) return false;
  const absl::Cleanup closer = [&] { close(item.fd); };
  const sockaddr_in to = TunnelAddress(port);
  const int result = connect(item.fd, reinterpret_cast<const sockaddr*>(&to), sizeof(to));
  if (result != 0 && errno != EINPROGRESS) return false;
  while (poll(&item, 1, 50) <= 0 && should_continue()) {
  }
  char byte = 0;
  return recv(item.fd, &byte, 1, 0) == 1;
}

}  // namespace

Tunnel::Tunnel(std::string relay, std::string secret, std::string name, int port)
    : relay_(std::move(relay)),
      secret_(std::move(secret)),
      name_(std::move(name)),
      port_(port),
      error_(absl::StrCat("`ssh ", relay_, "` has not logged in yet")) {
  thread_ = ThreadWithoutSignals([this] { ReconnectLoop(); });
}

Tunnel::~Tunnel() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stop_ = true;
  }
  wakeup_.notify_all();
  thread_.join();
  for (const auto& [name, forward] : forwards_) close(forward.reservation);
}

std::string Tunnel::Folder() const { return "/tmp/starling-relay-" + HashForRelay(secret_); }

std::string Tunnel::FileOf(const std::string& name) const {
  return absl::StrCat(Folder(), "/", HashForRelay(name));
}

absl::Status Tunnel::status() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return {code_, error_};
}

absl::Status Tunnel::AwaitFirstTry() const {
  std::unique_lock<std::mutex> lock(mutex_);
  wakeup_.wait(lock, [this] { return has_tried(); });
  return {code_, error_};
}

absl::StatusOr<int> Tunnel::Reserve(const std::string& name) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (forwards_.count(name) > 0) return forwards_.at(name).port;
  sockaddr_in address = TunnelAddress(0);
  socklen_t size = sizeof(address);
  const int reservation = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int yes = 1;
  if (reservation < 0 || bind(reservation, reinterpret_cast<sockaddr*>(&address), size) != 0) {
    const int error = errno;
    if (reservation >= 0) close(reservation);
    return absl::ErrnoToStatus(error, "cannot open a port for the tunnel");
  }
  setsockopt(reservation, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
  getsockname(reservation, reinterpret_cast<sockaddr*>(&address), &size);
  has_new_forward_ = true;
  wakeup_.notify_all();
  const int port = ntohs(address.sin_port);
  forwards_[name] = {reservation, port, false};
  return port;
}

absl::StatusOr<int> Tunnel::PortTo(const std::string& name) {
  ASSIGN_OR_RETURN(const int port, Reserve(name));
  std::unique_lock<std::mutex> lock(mutex_);
  wakeup_.wait_for(lock, std::chrono::seconds(5), [&] {
    return code_ != absl::StatusCode::kOk || forwards_.at(name).is_forwarded;
  });
  return port;
}

bool Tunnel::RespondsSoonAt(int port) const {
  const absl::Time end = absl::Now() + absl::Seconds(4);
  return RespondsAt(port, [&] { return !stop_ && absl::Now() < end; });
}

bool Tunnel::Answers(const std::string& name) {
  const absl::StatusOr<int> port = PortTo(name);
  return port.ok() && RespondsSoonAt(*port);
}

bool Tunnel::Reach(const std::string& name, const std::function<bool()>& should_continue) {
  const absl::StatusOr<int> port = PortTo(name);
  for (int tries = 1; port.ok() && should_continue(); ++tries) {
    // A connection to a file that is replaced meanwhile would stay silent.
    const absl::Time end = absl::Now() + absl::Seconds(5);
    if (RespondsAt(*port, [&] { return should_continue() && absl::Now() < end; })) return true;
    // The relay logs each failure.
    for (int i = std::min(tries, 20); i > 0 && should_continue(); --i)
      absl::SleepFor(absl::Milliseconds(50));
  }
  return false;
}

void Tunnel::ReconnectLoop() {
  for (absl::Duration pause; !stop_;) {
    const absl::Status end = RunConnection();
    pause = RedialPause(/*was_connected=*/status().ok(), end, pause);
    if (!stop_) SetStatus(end);
    Pause(pause);
  }
}

// Returns why the connection has ended.
absl::Status Tunnel::RunConnection() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    for (auto& [name, forward] : forwards_) forward.is_forwarded = false;
  }
  SshLogin login(relay_, &stop_);
  RETURN_IF_ERROR(login.Open());
  if (!name_.empty()) RETURN_IF_ERROR(OpenRemoteForward(&login));
  for (absl::Time checked = absl::Now(); !stop_;) {
    RETURN_IF_ERROR(login.Check());
    RETURN_IF_ERROR(OpenLocalForwards(&login));
    SetStatus(absl::OkStatus());
    if (!name_.empty() && absl::Now() - checked > kBetweenFileChecks) {
      if (absl::IsFailedPrecondition(login.Run("test -S " + FileOf(name_)))) {
        return absl::UnavailableError(absl::StrCat(relay_, " has lost ", FileOf(name_)));
      }
      checked = absl::Now();
    }
    std::unique_lock<std::mutex> lock(mutex_);
    wakeup_.wait_for(lock, std::chrono::milliseconds(100),
                     [this] { return stop_ || has_new_forward_; });
  }
  return absl::OkStatus();
}

absl::Status Tunnel::OpenRemoteForward(SshLogin* login) {
  ASSIGN_OR_RETURN(const int own, Reserve(name_));
  RETURN_IF_ERROR(OpenLocalForwards(login));
  // Taking the name of a store that lives on another node would split its clients.
  for (; !stop_ && RespondsSoonAt(own); Pause(kBetweenNameChecks)) {
    SetStatus(
        absl::UnavailableError(absl::StrCat("another process is the ", name_, " at ", relay_)));
  }
  if (stop_) return absl::CancelledError();
  RETURN_IF_ERROR(login->Run(absl::Substitute(
      "umask 077; mkdir -p $0 || exit; if test -h $0; then false; else test -O $0; fi || "
      "{ echo $0 belongs to another user.; exit 1; }; rm -f $1",
      Folder(), FileOf(name_))));
  return login->Forward(absl::StrCat("-R", FileOf(name_), ":", kTunnelHost, ":", port_));
}

absl::Status Tunnel::OpenLocalForwards(SshLogin* login) {
  std::unique_lock<std::mutex> lock(mutex_);
  has_new_forward_ = false;
  for (auto& [name, forward] : forwards_) {  // None is ever erased.
    if (forward.is_forwarded) continue;
    lock.unlock();
    RETURN_IF_ERROR(
        login->Forward(absl::StrCat("-L", kTunnelHost, ":", forward.port, ":", FileOf(name))));
    lock.lock();
    forward.is_forwarded = true;
  }
  return absl::OkStatus();
}

void Tunnel::SetStatus(const absl::Status& status) {
  const std::lock_guard<std::mutex> lock(mutex_);
  error_ = std::string(status.message());
  if (was_connected_ && !name_.empty() && status.ok() != (code_ == absl::StatusCode::kOk)) {
    const std::string site = name_.substr(0, name_.find(':'));  // A port and a machine may follow.
    std::fprintf(stderr, "starling: the tunnel of %s %s%s\n", site.c_str(),
                 status.ok() ? "is open again" : "has broken: ", error_.c_str());
  }
  code_ = was_connected_ && !status.ok() ? absl::StatusCode::kUnavailable : status.code();
  was_connected_ |= status.ok();
  has_tried_ = true;
  wakeup_.notify_all();
}

void Tunnel::Pause(absl::Duration time) {
  std::unique_lock<std::mutex> lock(mutex_);
  wakeup_.wait_for(lock, absl::ToChronoMilliseconds(time), [this] { return stop_.load(); });
}

}  // namespace starling
