// One HTTP POST over mutual TLS, which is all that etcd's JSON gateway needs.
#ifndef EXPERIMENTS_SITES_ETCD_HTTPS_H_
#define EXPERIMENTS_SITES_ETCD_HTTPS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "experiments/sites/site.h"

namespace starling {

struct HttpAnswer {
  int code = 0;
  std::string body;
};

// Trusts only the site's own authority. That signs nothing but the certificates of its sites, who
// trust each other, so host names are not compared. It uses no proxy. Threads may share a client.
class HttpsClient {
 public:
  // INVALID_ARGUMENT names the certificate or key that cannot be used.
  static absl::StatusOr<std::unique_ptr<HttpsClient>> Open(const SiteFolder& site);

  // Returns PERMISSION_DENIED if the server's certificate is not trusted, FAILED_PRECONDITION if
  // this machine's clock is outside its validity, CANCELLED after Cancel, and otherwise
  // UNAVAILABLE. `timeout` limits each silence, and not the whole transfer.
  absl::StatusOr<HttpAnswer> Post(const SiteAddress& server, const std::string& path,
                                  const std::string& json, absl::Duration timeout) const;

  // Posts, and passes on each line of an answer that need not end. Returns when the connection
  // does, after Cancel, or once `gives_up` says so, which it calls several times a second.
  void Stream(const SiteAddress& server, const std::string& path, const std::string& json,
              const std::function<void(absl::string_view line)>& on_line,
              const std::function<bool()>& gives_up) const;

  // Ends the current Post and all later ones. Any thread may call this.
  void Cancel() { cancelled_ = true; }

 private:
  HttpsClient() = default;

  std::string authority_, certificate_, key_;  // in PEM
  std::atomic<bool> cancelled_{false};
};

}  // namespace starling

#endif  // EXPERIMENTS_SITES_ETCD_HTTPS_H_
