#include "core/events.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace starling {
namespace {

constexpr char kEventsVariable[] = "STARLING_EVENTS_FD";
// mpirun copies variables with this prefix to every host. Its option -x would be refused where a
// cluster sets mca_base_env_list.
constexpr char kWorkerEventsVariable[] = "OMPI_STARLING_EVENTS_FD";
// Progress is dropped beyond so many unread bytes, which leaves room for the last events.
constexpr int kMostUnreadProgress = PIPE_BUF;

struct EventStream {
  std::mutex mutex;
  int descriptor = -1;
  struct stat file = {};

  // Standard output and error belong to the text too. Events wait there as the text does.
  bool IsShared() const { return descriptor <= STDERR_FILENO; }

  // The user's code may have closed the descriptor, and another file may have got its number.
  bool IsOpen() const {
    struct stat now = {};
    return descriptor >= 0 && fstat(descriptor, &now) == 0 && now.st_dev == file.st_dev &&
           now.st_ino == file.st_ino;
  }

  // Asks with poll, because O_NONBLOCK would also affect the caller's copies of the descriptor.
  bool TakesChunk() const {
    pollfd request = {descriptor, POLLOUT, 0};
    return IsShared() || (poll(&request, 1, 0) == 1 && request.revents == POLLOUT);
  }

  bool IsBehind() const {
    int unread = 0;
    return !IsShared() && S_ISFIFO(file.st_mode) && ioctl(descriptor, FIONREAD, &unread) == 0 &&
           unread > kMostUnreadProgress;
  }
};

EventStream& OwnEventStream() {
  static auto* const stream = new EventStream;
  return *stream;
}

// Unlike JsonText, this keeps bytes that are no UTF-8, so that every path arrives as it is.
std::string EventString(absl::string_view text) {
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\' || static_cast<unsigned char>(c) < ' ') {
      absl::StrAppendFormat(&quoted, "\\u%04x", static_cast<int>(c));
    } else {
      quoted += c;
    }
  }
  return quoted + "\"";
}

void SendEvent(absl::string_view kind, absl::string_view fields, bool is_dispensable = false) {
  // The record separator of RFC 7464 marks an event among text, and after one that was cut short.
  const std::string record = absl::StrCat("\x1e{\"event\":\"", kind, "\",", fields, "}\n");
  EventStream& stream = OwnEventStream();
  const std::lock_guard<std::mutex> lock(stream.mutex);
  if (!stream.IsOpen() || (is_dispensable && stream.IsBehind())) return;
  absl::string_view rest = record;
  while (!rest.empty() && stream.TakesChunk()) {
    const ssize_t sent =
        write(stream.descriptor, rest.data(), std::min<size_t>(rest.size(), PIPE_BUF));
    if (sent < 0 && errno == EINTR) continue;
    if (sent <= 0) return;
    rest.remove_prefix(sent);
  }
}

}  // namespace

void OpenEvents(bool may_be_worker) {
  EventStream& stream = OwnEventStream();
  stream.descriptor = -1;
  if (!may_be_worker) unsetenv(kWorkerEventsVariable);
  for (const char* name : {kWorkerEventsVariable, kEventsVariable}) {
    const char* const value = std::getenv(name);
    int descriptor = -1;
    // A descriptor that closes on exec cannot have been inherited: a library has opened it.
    if (value != nullptr && absl::SimpleAtoi(value, &descriptor) && descriptor > STDIN_FILENO &&
        fcntl(descriptor, F_GETFD) == 0 && (fcntl(descriptor, F_GETFL) & O_ACCMODE) != O_RDONLY &&
        fstat(descriptor, &stream.file) == 0) {
      stream.descriptor = descriptor;
      if (!stream.IsShared()) fcntl(descriptor, F_SETFD, FD_CLOEXEC);
    } else if (value != nullptr && *value != '\0') {
      std::fprintf(stderr,
                   "note: %s=%s is no inherited file descriptor that is open for writing, so it "
                   "gets no events\n",
                   name, value);
    }
    unsetenv(name);
  }
}

void KeepEventsAcrossExec() {
  const EventStream& stream = OwnEventStream();
  if (!stream.IsOpen()) return;
  fcntl(stream.descriptor, F_SETFD, 0);
  setenv(kEventsVariable, absl::StrCat(stream.descriptor).c_str(), 1);
}

void RequestEventsOfWorkers() {
  if (OwnEventStream().IsOpen()) setenv(kWorkerEventsVariable, "2", 1);
}

void SendProgressEvent(int64_t step, int64_t steps, absl::string_view text) {
  SendEvent("progress",
            absl::StrCat("\"step\":", step, ",\"steps\":", steps, ",\"text\":", EventString(text)),
            /*is_dispensable=*/true);
}

void SendResultsEvent(absl::string_view directory) {
  SendEvent("results", "\"directory\":" + EventString(directory));
}

void PrintAndSendError(absl::string_view message) {
  std::fprintf(stderr, "starling: %s\n", std::string(message).c_str());
  SendEvent("error", "\"message\":" + EventString(message));
}

}  // namespace starling
