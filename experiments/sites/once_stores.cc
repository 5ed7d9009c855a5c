#include "experiments/sites/once_stores.h"

#include <atomic>
#include <chrono>
#include <future>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "comm/live/directory_store.h"
#include "comm/live/relay_store.h"
#include "core/status.h"
#include "experiments/sites/etcd/once_etcd.h"
#include "experiments/sites/etcd/presence.h"
#include "experiments/sites/member_starter.h"
#include "experiments/sites/store_access.h"
#include "openssl/sha.h"

namespace starling {
namespace {

// A client, and what keeps its server running.
struct TendedStore final : WriteOnceStore {
  void Listen(Listener listener) override { client->Listen(std::move(listener)); }
  void Put(const std::string& key, const std::string& value) override { client->Put(key, value); }

  std::unique_ptr<MemberStarter> starter;
  std::unique_ptr<Presence> presence;
  std::unique_ptr<WriteOnceStore> client;
};

struct ServedStore final : WriteOnceStore {
  ~ServedStore() override {
    client = nullptr;
    ends = absl::ToUnixNanos(absl::Now() + absl::Seconds(3));  // The others may need the last keys.
  }
  void Listen(Listener listener) override {
    listener.on_error = [this, tell = listener.on_error](const absl::Status& trouble) {
      const bool has_failed =
          server.valid() && server.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
      tell(has_failed ? server.get() : trouble);
    };
    client->Listen(std::move(listener));
  }
  void Put(const std::string& key, const std::string& value) override { client->Put(key, value); }

  std::atomic<int64_t> ends{INT64_MAX};
  absl::Notification has_tried;
  std::shared_future<absl::Status> server;  // Its destructor waits.
  std::unique_ptr<WriteOnceStore> client;
};

}  // namespace

absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenStoreOfAllSites(const SiteFolder& site) {
  if (site.has_relay_store()) return OpenRelayStore(site.relay, site.network.secret);
  auto store = std::make_unique<ServedStore>();
  if (site.worker == 0) {
    bool serves = false;
    store->server = std::async(std::launch::async, [&serves, site, self = store.get()] {
      absl::Status status =
          ServeStoreAt(site, kControlPort, site.File("train-store-data"), [&](int clients) {
            if (!self->has_tried.HasBeenNotified()) {
              serves = true;
              self->has_tried.Notify();
            }
            return self->ends == INT64_MAX ||
                   (clients > 0 && absl::ToUnixNanos(absl::Now()) < self->ends);
          });
      if (!self->has_tried.HasBeenNotified()) self->has_tried.Notify();
      return status;
    });
    store->has_tried.WaitForNotification();
    if (!serves) return store->server.get();
  }
  store->client = DialStoreAt(site, kControlPort);
  return store;
}

absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenStoreInUse(const SiteFolder& site) {
  if (site.has_relay_store()) {
    // A command should fail at once, where a client would try again.
    RETURN_IF_ERROR(ReadRelayStore(site.relay, site.network.secret).status());
    return OpenRelayStore(site.relay, site.network.secret);
  }
  ASSIGN_OR_RETURN(const bool is_served, IsStoreServedAt(site, kControlPort));
  if (is_served) return DialStoreAt(site, kControlPort);
  return OpenSiteStore(site, {}, /*may_start=*/false);
}

std::string SharedStoreFolder(const SiteFolder& site) {
  // Others can list the directory, so the name must not reveal the secret.
  const std::string& secret = site.network.secret;
  unsigned char digest[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(), digest);
  return absl::StrCat(site.store, "/starling-",
                      absl::BytesToHexString({reinterpret_cast<const char*>(digest), 8}));
}

absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenSiteStore(
    const SiteFolder& site, const std::vector<std::string>& program, bool may_start) {
  if (site.has_relay_store()) return OpenRelayStore(site.relay, site.network.secret);
  if (site.has_shared_store()) return OpenDirectoryStore(SharedStoreFolder(site));
  auto store = std::make_unique<TendedStore>();
  if (site.store == kEmbeddedStore) {
    if (may_start) store->starter = MemberStarter::OpenEmbedded(site, program);
    store->client = DialStoreAt(site, kStoreClientPort);
    return store;
  }
  ASSIGN_OR_RETURN(store->client, OpenOnceEtcd(site));
  if (may_start) {
    ASSIGN_OR_RETURN(store->starter, MemberStarter::Open(site, program));
    ASSIGN_OR_RETURN(store->presence, Presence::Announce(site));
  }
  return store;
}

}  // namespace starling
