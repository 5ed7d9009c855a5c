#include "experiments/sites/member_starter.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/sites/member_process.h"

namespace starling {
namespace {

constexpr char kLogFile[] = "etcd.log";

// A member that keeps failing is started ever more rarely.
constexpr absl::Duration kFirstPause = absl::Seconds(1), kLongestPause = absl::Minutes(2);

}  // namespace

absl::StatusOr<std::unique_ptr<MemberStarter>> MemberStarter::Open(const SiteFolder& site,
                                                                   const std::string& program) {
  if (site.worker >= site.store_members) return nullptr;
  if (!FileLock::IsHeld(site.File(kMemberLockFile))) RETURN_IF_ERROR(CheckEtcdIsInstalled());
  std::unique_ptr<MemberStarter> self(new MemberStarter(site, program));
  ASSIGN_OR_RETURN(self->train_lock_, FileLock::Try(site.File(kTrainLockFile)));
  std::error_code no_log;
  const auto size = std::filesystem::file_size(site.File(kLogFile), no_log);
  self->shown_ = no_log ? 0 : static_cast<int64_t>(size);
  self->repeater_.emplace([self = self.get()] {
    self->Look();
    return absl::Milliseconds(200);
  });
  return self;
}

void MemberStarter::Look() {
  if (train_lock_ == nullptr) {  // Another `train` has it, or the member has just tested it.
    train_lock_ = FileLock::Try(site_.File(kTrainLockFile)).value_or(nullptr);
    if (train_lock_ == nullptr) return;
  }
  const absl::Time now = absl::Now();
  const auto longer_pause = [&] {
    pause_ = now - started_ > kLongestPause ? kFirstPause
                                            : std::clamp(2 * pause_, kFirstPause, kLongestPause);
    return pause_;
  };
  if (child_ && child_->Poll()) {
    const absl::Duration pause = longer_pause();
    // Success means that it was told to stop, probably because the machine shuts down.
    next_start_ = now + (child_->Wait() == 0 ? kLongestPause : pause);
    child_.reset();
  }
  ShowLog();
  if (child_ || now < next_start_ || FileLock::IsHeld(site_.File(kMemberLockFile))) return;
  started_ = now;
  if (const absl::Status started = Start(); !started.ok()) {
    std::fprintf(stderr, "starling: %s\n", std::string(started.message()).c_str());
    next_start_ = now + longer_pause();
  }
}

absl::Status MemberStarter::Start() {
  const std::string path = site_.File(kLogFile), flag = "--site=" + site_.folder;
  const int log =
      open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (log < 0) return FileError(errno, "write", path);
  shown_ = 0;
  SubprocessOptions options;
  // Whoever reads a pipe of `train` to its end must not wait for the member.
  options.group = SubprocessOptions::Group::kDetached;
  options.output = options.errors = log;
  options.empty_input = true;
  sigfillset(&options.unblocked);
  auto child = Subprocess::Start({program_, "store", flag, "--while_needed"}, options);
  close(log);
  ASSIGN_OR_RETURN(child_, std::move(child));
  return absl::OkStatus();
}

void MemberStarter::ShowLog() {
  std::ifstream log(site_.File(kLogFile));
  log.seekg(shown_);
  for (std::string line; std::getline(log, line) && !log.eof(); shown_ = log.tellg()) {
    // etcd warns of every request that a client has given up.
    if (!absl::StrContains(line, "] grpc: ")) std::fprintf(stderr, "%s\n", line.c_str());
  }
}

}  // namespace starling
