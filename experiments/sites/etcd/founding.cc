#include "experiments/sites/etcd/founding.h"

#include <cerrno>
#include <filesystem>
#include <set>
#include <system_error>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "comm/processes/network.h"
#include "comm/processes/sockets.h"
#include "core/files/checksum.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/record/era_log.h"
#include "zmq.hpp"

namespace starling {
namespace {

constexpr char kHasRunFile[] = "etcd-has-run", kClusterInRunFile[] = "/etcd-cluster";

// So long a majority waits for the rest, who otherwise need its quorum to join.
constexpr absl::Duration kWaitForAllFounders = absl::Seconds(2);

// So long a member that has decided waits to learn that the others have heard it.
constexpr absl::Duration kWaitToBeHeard = absl::Seconds(20);

constexpr absl::Duration kGreetingBeat = absl::Milliseconds(100);

// ZeroMQ does not connect again to where another program, such as etcd, has answered.
constexpr absl::Duration kRedialAfter = absl::Seconds(10);

// The sockets of one member. All functions may throw zmq::error_t.
class FounderGreetings {
 public:
  explicit FounderGreetings(const SiteFolder& site)
      : site_(site),
        pass_{"founding", site.network.secret},
        door_(OpenDoor(&context_)),
        port_(OpenReconnectingSocket(&context_, zmq::socket_type::pull, kSiteSilence)),
        blank_{{site.worker, ClusterHasRun(site)}} {
    AskForPass(&port_, pass_);
    port_.bind(Endpoint(site.network.listen_host, site.worker));
  }

  const std::map<int, bool>& blank() const { return blank_; }
  bool all_have_heard() const { return have_heard_.size() + 1 == blank_.size(); }

  // Greets all others once, and listens for one beat.
  void Beat() {
    const absl::Time now = absl::Now();
    const bool redials = now - dialed_ > kRedialAfter;
    if (redials) dialed_ = now;
    for (int other = 0; other < site_.store_members; ++other) {
      if (other == site_.worker) continue;
      if (redials && have_heard_.count(other) == 0) Dial(other);
      // The sender, whether it knows that the cluster has run, and whether it has heard `other`.
      const std::string greeting =
          absl::StrCat(site_.worker, blank_[site_.worker] ? " 1 " : " 0 ", blank_.count(other));
      (void)lines_[other].send(zmq::buffer(greeting), zmq::send_flags::dontwait);
    }
    while (absl::Now() < now + kGreetingBeat) Listen();
  }

 private:
  std::string Endpoint(const std::string& host, int member) const {
    return absl::StrCat("tcp://", host, ":", site_.network.sites[member].port + kStorePeerPort);
  }

  void Dial(int other) {
    zmq::socket_t& line = lines_[other];
    line = OpenReconnectingSocket(&context_, zmq::socket_type::push, kSiteSilence);
    ShowPass(&line, pass_);
    line.set(zmq::sockopt::immediate, true);  // Greetings are repeated, so none is queued.
    line.connect(Endpoint(site_.network.sites[other].host, other));
  }

  void Listen() {
    zmq_pollitem_t items[] = {{door_.handle(), 0, ZMQ_POLLIN, 0},
                              {port_.handle(), 0, ZMQ_POLLIN, 0}};
    zmq_poll(items, 2, absl::ToInt64Milliseconds(kGreetingBeat / 4));
    if (items[0].revents != 0) AnswerDoor(&door_, pass_);
    zmq::message_t message;
    if (items[1].revents == 0 || !port_.recv(message, zmq::recv_flags::dontwait)) return;
    const std::vector<std::string> words = absl::StrSplit(message.to_string(), ' ');
    int from = 0;
    if (words.size() != 3 || !absl::SimpleAtoi(words[0], &from)) return;
    if (from < 0 || from >= site_.store_members || from == site_.worker) return;
    blank_[from] = words[1] != "0";
    if (words[2] != "0") have_heard_.insert(from);
  }

  const SiteFolder& site_;
  const Pass pass_;
  zmq::context_t context_;
  zmq::socket_t door_, port_;
  std::map<int, zmq::socket_t> lines_;  // by member
  absl::Time dialed_ = absl::InfinitePast();
  std::map<int, bool> blank_;
  std::set<int> have_heard_;
};

bool GreetUntilAgreed(const SiteFolder& site, const std::function<bool()>& gives_up) {
  FounderGreetings greetings(site);
  for (absl::Time too_few = absl::Now(); !gives_up();) {
    greetings.Beat();
    if (!MayBootstrap(greetings.blank(), site.store_members)) {
      too_few = absl::Now();
      continue;
    }
    const absl::Duration waited = absl::Now() - too_few;
    const bool all = static_cast<int>(greetings.blank().size()) == site.store_members;
    if (waited > kWaitToBeHeard ||
        (greetings.all_have_heard() && (all || waited > kWaitForAllFounders))) {
      greetings.Beat();  // tells the last one that it has been heard
      return true;
    }
  }
  return false;
}

// Each `starling sites` makes an authority of its own.
absl::StatusOr<std::string> ClusterNameOf(const SiteFolder& site) {
  ASSIGN_OR_RETURN(const std::string authority, ReadFile(site.File(kAuthorityFile)));
  Crc64 crc;
  crc.Add(authority);
  return absl::StrCat(absl::Hex(crc.value()), "\n");
}

}  // namespace

bool MayBootstrap(const std::map<int, bool>& blank, int members) {
  const int count = static_cast<int>(blank.size());
  const bool has_run = absl::c_any_of(blank, [](const auto& member) { return member.second; });
  return count == members || (2 * count > members && !has_run);
}

absl::StatusOr<bool> AwaitFounders(const SiteFolder& site, const std::function<bool()>& gives_up) {
  try {
    return GreetUntilAgreed(site, gives_up);
  } catch (const zmq::error_t& error) {
    return absl::FailedPreconditionError(absl::StrCat(
        "site ", site.worker, " cannot listen at ", site.network.listen_host, ":",
        site.network.sites[site.worker].port + kStorePeerPort, ": ",
        error.num() == EADDRINUSE ? "the port is taken by another program or run" : error.what()));
  }
}

absl::Status NoteClusterHasRun(const SiteFolder& site) {
  if (site.worker >= site.store_members || ClusterHasRun(site)) return absl::OkStatus();
  return WriteFileAtomically(site.File(kHasRunFile),
                             "The cluster of etcd that this folder belongs to has run.\n");
}

absl::Status NoteClusterInRun(const SiteFolder& site, const std::string& run_directory) {
  ASSIGN_OR_RETURN(const std::string name, ClusterNameOf(site));
  const std::string folder = WorkersDirectory(run_directory), path = folder + kClusterInRunFile;
  if (ReadFile(path).value_or("") == name) return absl::OkStatus();
  std::error_code ignored;  // The write says why.
  std::filesystem::create_directories(folder, ignored);
  return WriteFileAtomically(path, name);
}

absl::Status RecallClusterFromRun(const SiteFolder& site, const std::string& run_directory) {
  ASSIGN_OR_RETURN(const std::string name, ClusterNameOf(site));
  const auto noted = ReadFile(WorkersDirectory(run_directory) + kClusterInRunFile);
  return noted.ok() && *noted == name ? NoteClusterHasRun(site) : absl::OkStatus();
}

bool ClusterHasRun(const SiteFolder& site) {
  std::error_code error;
  return std::filesystem::exists(site.File(kHasRunFile), error);
}

}  // namespace starling
