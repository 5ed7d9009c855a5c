#include "experiments/sites/store_access.h"

#include <chrono>
#include <future>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/live/embedded_store.h"
#include "comm/relay/tunnel.h"
#include "core/status.h"

namespace starling {
namespace {

std::string StoreNameAt(int offset) { return offset == kStoreClientPort ? "store" : "train-store"; }

// Site 0 takes this way too, because its store may live on another node.
class TunneledStore final : public WriteOnceStore {
 public:
  TunneledStore(SiteFolder site, int offset) : site_(std::move(site)), offset_(offset) {}

  void Listen(Listener listener) override {
    tunnel_ = std::make_unique<Tunnel>(site_.relay, site_.network.secret);
    const absl::StatusOr<int> port = tunnel_->PortTo(StoreNameAt(offset_));
    if (!port.ok()) return listener.on_error(port.status());
    listener.on_error = [this, tell = listener.on_error](const absl::Status& trouble) {
      if (!absl::IsUnavailable(trouble)) return tell(trouble);
      if (!tunnel_->has_tried()) return;  // A slow login is no trouble yet.
      absl::Status why = tunnel_->status();
      why.Update(absl::UnavailableError(
          absl::StrCat("the store of site 0 does not answer at the relay ", site_.relay)));
      tell(why);
    };
    client_ = OpenEmbeddedStore({kTunnelHost, *port}, site_.network.secret, /*is_tunneled=*/true);
    client_->Listen(std::move(listener));
  }

  void Put(const std::string& key, const std::string& value) override {
    if (client_ != nullptr) client_->Put(key, value);
  }

 private:
  const SiteFolder site_;
  const int offset_;
  std::unique_ptr<Tunnel> tunnel_;
  std::unique_ptr<WriteOnceStore> client_;
};

}  // namespace

absl::Status ServeStoreAt(const SiteFolder& site, int offset, const std::string& file,
                          const std::function<bool(int)>& goes_on) {
  const Network& network = site.network;
  if (!site.has_relay()) {
    return ServeEmbeddedStore({network.listen_host, network.sites[0].port + offset}, network.secret,
                              file, goes_on);
  }
  std::optional<Tunnel> tunnel;
  absl::Status refusal;
  RETURN_IF_ERROR(ServeEmbeddedStore(
      {kTunnelHost, 0}, network.secret, file,
      [&](int clients) {
        if (const absl::Status now = tunnel->status(); !absl::IsUnavailable(now)) refusal = now;
        return refusal.ok() && goes_on(clients);
      },
      [&](int port) { tunnel.emplace(site.relay, network.secret, StoreNameAt(offset), port); }));
  return refusal;
}

std::unique_ptr<WriteOnceStore> DialStoreAt(const SiteFolder& site, int offset) {
  if (site.has_relay()) return std::make_unique<TunneledStore>(site, offset);
  SiteAddress address = site.StoreAddress(0);
  address.port += offset - kStoreClientPort;
  return OpenEmbeddedStore(address, site.network.secret);
}

absl::StatusOr<bool> IsStoreServedAt(const SiteFolder& site, int offset) {
  if (site.has_relay()) {
    Tunnel tunnel(site.relay, site.network.secret);
    RETURN_IF_ERROR(tunnel.AwaitFirstTry());
    return tunnel.Answers(StoreNameAt(offset));
  }
  // A run with fixed members has another service at that port, so only an answer counts.
  std::promise<bool> answers;
  std::once_flag once;
  const auto say = [&](bool answer) { std::call_once(once, [&] { answers.set_value(answer); }); };
  std::future<bool> answer = answers.get_future();
  const auto probe = DialStoreAt(site, offset);
  probe->Listen({[&](const StoreKeys&) { say(true); }, [&](const absl::Status&) { say(false); }});
  return answer.wait_for(std::chrono::seconds(10)) == std::future_status::ready && answer.get();
}

}  // namespace starling
