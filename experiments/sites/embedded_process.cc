#include "experiments/sites/embedded_process.h"

#include <signal.h>
#include <unistd.h>

#include <cstdio>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/files/file_lock.h"
#include "core/status.h"
#include "experiments/sites/store_access.h"

namespace starling {
namespace {

// Sites that restart while site 0's loop is down still find the store.
constexpr absl::Duration kEmbeddedLinger = absl::Minutes(2);

// Returns null if `gives_up` says so first.
template <typename Condition>
absl::StatusOr<std::unique_ptr<FileLock>> LockEmbedded(const SiteFolder& site, Condition gives_up) {
  for (int tries = 0;; ++tries) {
    auto lock = FileLock::Try(site.File(kEmbeddedLockFile));
    if (!lock.ok() || *lock != nullptr || gives_up(tries)) return lock;
    if (tries == 5) std::fprintf(stderr, "the store runs already; this takes over when it ends\n");
    absl::SleepFor(absl::Milliseconds(100));
  }
}

}  // namespace

absl::Status RunEmbeddedStore(const SiteFolder& site, bool while_needed) {
  if (site.worker != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("the embedded store runs at site 0 (", site.network.sites[0].host,
                     "), and this is the folder of site ", site.worker));
  }
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  const auto is_told = [&] {
    const timespec at_once = {0, 0};
    return sigtimedwait(&signals, nullptr, &at_once) > 0;
  };
  // The first try may meet a starter that only tests the lock.
  ASSIGN_OR_RETURN(const auto lock, LockEmbedded(site, [&](int tries) {
                     return is_told() || (while_needed && tries >= 2);
                   }));
  if (lock == nullptr) return absl::OkStatus();
  const std::string place = site.has_relay() ? "the relay " + site.relay
                                             : absl::StrCat("port ", site.StoreAddress(0).port);
  bool has_begun = false;
  absl::Time needed = absl::Now();
  const auto goes_on = [&](int clients) {
    if (!has_begun) {
      std::fprintf(stderr, "site 0 serves the embedded store at %s%s\n", place.c_str(),
                   while_needed ? "; it ends when no site trains any more" : "");
    }
    has_begun = true;
    if (is_told()) return false;
    if (clients > 0 || !while_needed) {
      needed = absl::Now();
      return true;
    }
    return absl::Now() - needed < kEmbeddedLinger &&
           access(site.File(kSiteFile).c_str(), F_OK) == 0;
  };
  return ServeStoreAt(site, kStoreClientPort, site.File(kEmbeddedDataFile), goes_on);
}

}  // namespace starling
