#include "experiments/commands/inspection/store_doctor.h"

#include <condition_variable>
#include <mutex>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/live/relay_store.h"
#include "comm/live/write_once_store.h"
#include "core/files/file_lock.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/sites/etcd/certificates.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/etcd/member_process.h"
#include "experiments/sites/once_stores.h"

namespace starling {
namespace {

constexpr char kDoctorKeyPrefix[] = "doctor-";

bool RunsEtcd(const SiteFolder& site) {
  return site.store == kEtcdStore && site.worker < site.store_members;
}

// A write also succeeds through the other members, but the cluster then has none to spare.
absl::Status AskOwnMember(const SiteFolder& site, absl::Duration patience) {
  ASSIGN_OR_RETURN(const auto own, EtcdClient::Open(site, EtcdClient::Members::kOwn));
  return WithContext(own->Call("/v3/kv/range", {{"key", "AA=="}}, patience).status(),
                     "the other members work, but this site's does not");
}

}  // namespace

absl::Status CheckStoreLocally(const SiteFolder& site) {
  if (site.store != kEtcdStore) return absl::OkStatus();
  RETURN_IF_ERROR(EtcdClient::Open(site).status());
  RETURN_IF_ERROR(CheckClockAgainst(site.File(kCertificateFile)));
  if (!RunsEtcd(site) || FileLock::IsHeld(site.File(kMemberLockFile))) return absl::OkStatus();
  return CheckEtcdIsInstalled();
}

absl::Status TryStore(const SiteFolder& site, const std::string& word,
                      const std::vector<int>& writers, absl::Duration patience) {
  const auto key_of = [&](int writer) { return absl::StrCat(kDoctorKeyPrefix, word, "-", writer); };
  std::mutex mutex;
  std::condition_variable news;
  std::set<int> missing(writers.begin(), writers.end());
  absl::Status trouble;
  WriteOnceStore::Listener listener;
  listener.on_keys = [&](const StoreKeys& keys) {
    const std::lock_guard<std::mutex> lock(mutex);
    for (const int writer : writers) {
      if (keys.count(key_of(writer)) > 0) missing.erase(writer);
    }
    trouble = absl::OkStatus();
    news.notify_all();
  };
  listener.on_error = [&](const absl::Status& status) {
    const std::lock_guard<std::mutex> lock(mutex);
    trouble = status;
    news.notify_all();
  };
  ASSIGN_OR_RETURN(const auto store, OpenSiteStore(site, {ProgramFile()}, /*may_start=*/true));
  store->Listen(std::move(listener));
  store->Put(key_of(site.worker), "");
  std::unique_lock<std::mutex> lock(mutex);
  news.wait_for(lock, absl::ToChronoNanoseconds(patience),
                [&] { return missing.empty() || !(trouble.ok() || absl::IsUnavailable(trouble)); });
  if (missing.empty()) {
    lock.unlock();
    return RunsEtcd(site) ? AskOwnMember(site, patience) : absl::OkStatus();
  }
  if (!trouble.ok()) return trouble;
  return absl::UnavailableError(absl::StrCat(
      "no write of site ", absl::StrJoin(missing, ", "), " has come in ",
      absl::FormatDuration(patience),
      site.has_shared_store() ? "; is the directory the same there?" : "; see what it says there"));
}

absl::StatusOr<std::set<int>> SitesThatTriedRelayStore(const SiteFolder& site) {
  ASSIGN_OR_RETURN(const StoreKeys keys, ReadRelayStore(site.relay, site.network.secret));
  std::set<int> writers;
  for (const auto& [key, value] : keys) {
    if (!absl::StartsWith(key, kDoctorKeyPrefix)) continue;
    int writer = 0;
    if (absl::SimpleAtoi(key.substr(key.rfind('-') + 1), &writer)) writers.insert(writer);
  }
  return writers;
}

}  // namespace starling
