#include "experiments/sites/etcd/member_process.h"

#include <signal.h>
#include <sys/wait.h>

#include <cstdio>
#include <functional>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/files/file_io.h"
#include "core/files/file_lock.h"
#include "core/status.h"
#include "core/subprocess.h"
#include "experiments/sites/etcd/certificates.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/etcd/etcd_member.h"
#include "experiments/sites/etcd/etcd_program.h"
#include "experiments/sites/etcd/presence.h"

namespace starling {
namespace {

constexpr char kRunningConfigFile[] = "etcd-running.yaml";

// Lets the news of the last site's exit reach all members, and a script start the next run.
constexpr absl::Duration kGrace = absl::Seconds(5);

// Tells whether any site has run `train` lately.
class Demand {
 public:
  Demand(const SiteFolder& site, EtcdClient* own) : lock_(site.File(kTrainLockFile)), own_(own) {}

  bool Lasts() {
    const absl::Time now = absl::Now();
    const bool here = FileLock::IsHeld(lock_);
    if (!here || now - read_ > absl::Seconds(30)) {
      read_ = now;
      if (const auto sites = ReadPresence(own_); sites.ok()) watch_.See(*sites, now);
    }
    if (here || watch_.AnyPresent(now)) needed_ = now;
    return now - needed_ < kGrace;
  }

 private:
  const std::string lock_;
  EtcdClient* const own_;
  PresenceWatch watch_;
  absl::Time needed_ = absl::Now(), read_ = absl::Now();
};

// Returns null if another process runs the member and `waits` is false.
absl::StatusOr<std::unique_ptr<FileLock>> LockMember(const SiteFolder& site, bool waits) {
  for (int tries = 0;; ++tries) {
    auto lock = FileLock::Try(site.File(kMemberLockFile));
    if (!lock.ok() || *lock != nullptr || !waits) return lock;
    if (tries == 1) {
      std::fprintf(stderr, "site %d runs etcd already; this takes over when that ends\n",
                   site.worker);
    }
    absl::SleepFor(absl::Milliseconds(200));
  }
}

// On SIGTERM etcd hands its leadership over, which spares the others an election. If they end too,
// it would wait for them in vain.
void Stop(Subprocess* etcd, absl::Duration patience) {
  etcd->Signal(SIGTERM);
  for (const absl::Time end = absl::Now() + patience; !etcd->Poll() && absl::Now() < end;) {
    absl::SleepFor(absl::Milliseconds(50));
  }
  etcd->Signal(SIGKILL);
  etcd->Wait();
}

std::string AdviceAfterFailure(const SiteFolder& site, bool had_data) {
  if (had_data) {
    return absl::StrCat("if its data are damaged, run `starling store --replace --site=",
                        site.folder, "` while the other members have a quorum");
  }
  return "if it says that this member \"has already been bootstrapped\", another site has data of "
         "an earlier start: this one joins once the sites with data have a quorum, and if they are "
         "too few, make new folders with `starling sites`";
}

absl::Status RunEtcd(const SiteFolder& site, EtcdVersion version, const std::string& config_file,
                     const std::function<bool()>& is_needed) {
  ASSIGN_OR_RETURN(const std::string config, ReadFile(site.File(config_file)));
  RETURN_IF_ERROR(WriteFileAtomically(site.File(kRunningConfigFile), EtcdConfigFor(version, config),
                                      Until::kVisible));
  const bool had_data = HasRaftLog(site);
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM, SIGCHLD}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  SubprocessOptions options;
  options.group = SubprocessOptions::Group::kOwn;
  options.death_signal = SIGKILL;
  options.unblocked = signals;
  options.directory = site.folder;
  // etcd would reach its peers through a proxy, which Starling's own sockets do not use.
  options.variables = {
      "http_proxy=", "https_proxy=", "all_proxy=", "HTTP_PROXY=", "HTTPS_PROXY=", "ALL_PROXY="};
  ASSIGN_OR_RETURN(Subprocess etcd,
                   Subprocess::Start({"etcd", "--config-file", kRunningConfigFile}, options));
  for (const timespec second = {1, 0};;) {
    const int signal = sigtimedwait(&signals, nullptr, &second);
    const bool is_told = signal == SIGINT || signal == SIGTERM;
    if (is_told || !is_needed()) {
      Stop(&etcd, absl::Seconds(is_told ? 10 : 1));
      return absl::OkStatus();
    }
    if (etcd.Poll()) break;
  }
  const int status = etcd.Wait();
  if (WIFSIGNALED(status)) {
    return absl::AbortedError(absl::StrCat("etcd was ended by signal ", WTERMSIG(status)));
  }
  return absl::AbortedError(absl::StrCat("etcd has failed with exit code ", WEXITSTATUS(status),
                                         "; ", AdviceAfterFailure(site, had_data)));
}

}  // namespace

absl::Status CheckEtcdIsInstalled() { return InstalledEtcd().status(); }

absl::Status RunMember(const SiteFolder& site, const MemberOptions& options) {
  ASSIGN_OR_RETURN(const EtcdVersion version, InstalledEtcd());
  ASSIGN_OR_RETURN(const auto lock,
                   LockMember(site, /*waits=*/options.replace || !options.while_needed));
  if (lock == nullptr) return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto own, EtcdClient::Open(site, EtcdClient::Members::kOwn));
  RETURN_IF_ERROR(CheckClockAgainst(site.File(kCertificateFile)));
  Demand demand(site, own.get());
  const auto is_needed = [&] { return !options.while_needed || demand.Lasts(); };
  const absl::StatusOr<MemberStart> prepared = PrepareMember(site, options.replace, is_needed);
  if (absl::IsCancelled(prepared.status())) return absl::OkStatus();
  ASSIGN_OR_RETURN(const MemberStart start, prepared);
  std::fprintf(stderr, "site %d runs etcd%s; it %s\n", site.worker,
               start.replaced ? " as a new member, in place of the one whose data are gone" : "",
               options.while_needed ? "ends when no site trains any more" : "prints only errors");
  bool lags = start.replaced;
  if (lags) std::fprintf(stderr, "until it has caught up, etcd counts this site as failed\n");
  return RunEtcd(site, version, start.config, [&] {
    // A member answers no client before it has applied the entry that announces its start.
    if (lags && ReadPresence(own.get()).ok()) {
      lags = false;
      std::fprintf(stderr, "site %d's new member of etcd has caught up\n", site.worker);
    }
    return is_needed();
  });
}

}  // namespace starling
