#include "experiments/sites/member_starter.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/sites/etcd/member_process.h"

namespace starling {
namespace {

// A member that keeps failing is started ever more rarely.
constexpr absl::Duration kFirstPause = absl::Seconds(1), kLongestPause = absl::Minutes(2);

// Slurm kills a job's whole cgroup, which a detached process does not leave.
void WarnIfInSlurmJob(const SiteFolder& site) {
  if (std::getenv("SLURM_JOB_ID") == nullptr) return;
  std::fprintf(
      stderr,
      "starling: warning: Slurm will end the embedded store with this job, and the other "
      "sites then stall until this one returns. Run `starling store --site=%s` outside the "
      "job, or write new folders with `starling sites --relay=USER@HOST`, whose store is on "
      "the relay\n",
      site.folder.c_str());
}

}  // namespace

absl::StatusOr<std::unique_ptr<MemberStarter>> MemberStarter::Open(
    const SiteFolder& site, std::vector<std::string> program) {
  if (site.worker >= site.store_members) return nullptr;
  if (!FileLock::IsHeld(site.File(kMemberLockFile))) RETURN_IF_ERROR(CheckEtcdIsInstalled());
  ASSIGN_OR_RETURN(auto train_lock, FileLock::Try(site.File(kTrainLockFile)));
  return std::unique_ptr<MemberStarter>(
      new MemberStarter(site, std::move(program), /*is_etcd=*/true, std::move(train_lock)));
}

std::unique_ptr<MemberStarter> MemberStarter::OpenEmbedded(const SiteFolder& site,
                                                           std::vector<std::string> program) {
  if (site.worker != 0) return nullptr;
  return std::unique_ptr<MemberStarter>(
      new MemberStarter(site, std::move(program), /*is_etcd=*/false, nullptr));
}

MemberStarter::MemberStarter(SiteFolder site, std::vector<std::string> program, bool is_etcd,
                             std::unique_ptr<FileLock> train_lock)
    : site_(std::move(site)),
      program_(std::move(program)),
      is_etcd_(is_etcd),
      log_(site_.File(is_etcd ? "etcd.log" : "store.log")),
      train_lock_(std::move(train_lock)) {
  std::error_code no_log;
  const auto size = std::filesystem::file_size(log_, no_log);
  shown_ = no_log ? 0 : static_cast<int64_t>(size);
  repeater_.emplace([this] {
    Look();
    return absl::Milliseconds(200);
  });
}

void MemberStarter::Look() {
  // Another `train` may have had the lock, or the member was just testing it.
  if (is_etcd_ && train_lock_ == nullptr) {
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
    next_start_ = now + (is_etcd_ && child_->Wait() == 0 ? kLongestPause : pause);
    child_.reset();
  }
  ShowLog();
  if (child_ || now < next_start_) return;
  if (FileLock::IsHeld(site_.File(is_etcd_ ? kMemberLockFile : kEmbeddedLockFile))) return;
  if (!is_etcd_ && started_ == absl::InfinitePast()) WarnIfInSlurmJob(site_);
  started_ = now;
  if (const absl::Status started = Start(); !started.ok()) {
    std::fprintf(stderr, "starling: %s\n", std::string(started.message()).c_str());
    next_start_ = now + longer_pause();
  }
}

absl::Status MemberStarter::Start() {
  std::vector<std::string> command = program_;
  command.insert(command.end(), {"store", "--site=" + site_.folder, "--while_needed"});
  const int log =
      open(log_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (log < 0) return FileError(errno, "write", log_);
  shown_ = 0;
  SubprocessOptions options;
  // Whoever reads a pipe of `train` to its end must not wait for the member.
  options.group = SubprocessOptions::Group::kDetached;
  options.output = options.errors = log;
  options.empty_input = true;
  sigfillset(&options.unblocked);
  auto child = Subprocess::Start(command, options);
  close(log);
  ASSIGN_OR_RETURN(child_, std::move(child));
  return absl::OkStatus();
}

void MemberStarter::ShowLog() {
  std::ifstream log(log_);
  log.seekg(shown_);
  for (std::string line; std::getline(log, line) && !log.eof(); shown_ = log.tellg()) {
    // etcd warns of every request that a client has given up.
    if (!absl::StrContains(line, "] grpc: ")) std::fprintf(stderr, "%s\n", line.c_str());
  }
}

}  // namespace starling
