#include "experiments/sites/etcd/https.h"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "curl/curl.h"
#include "openssl/err.h"
#include "openssl/ssl.h"

namespace starling {
namespace {

// One request, on a connection of its own.
class CurlTransfer {
 public:
  explicit CurlTransfer(const std::string& url) {
    static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
    CHECK_EQ(initialized, CURLE_OK);
    easy_ = CHECK_NOTNULL(curl_easy_init());
    multi_ = CHECK_NOTNULL(curl_multi_init());
    Set(CURLOPT_URL, url.c_str());
    Set(CURLOPT_PROXY, "");  // which overrides the environment
    Set(CURLOPT_NOSIGNAL, 1L);
    Set(CURLOPT_IPRESOLVE, long{CURL_IPRESOLVE_V4});
    Set(CURLOPT_ERRORBUFFER, &error_[0]);
    // libcurl 7 would let child processes inherit the connection.
    Set(
        CURLOPT_OPENSOCKETFUNCTION, +[](void*, curlsocktype, curl_sockaddr* address) {
          return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
        });
  }

  CurlTransfer(const CurlTransfer&) = delete;
  ~CurlTransfer() {
    curl_multi_remove_handle(multi_, easy_);
    curl_easy_cleanup(easy_);
    curl_multi_cleanup(multi_);
  }

  template <typename Value>
  void Set(CURLoption option, Value value) {
    const CURLcode result = curl_easy_setopt(easy_, option, value);
    if (result != CURLE_OK) result_ = result;
  }

  void SetPem(CURLoption option, const std::string& pem) {
    curl_blob blob{const_cast<char*>(pem.data()), pem.size(), CURL_BLOB_COPY};
    Set(option, &blob);
  }

  // `json` and `answer` must outlive the transfer.
  void SetPost(const std::string& json, const curl_slist* headers, std::string* answer) {
    Set(CURLOPT_HTTPHEADER, headers);
    Set(CURLOPT_POSTFIELDS, json.c_str());
    Set(CURLOPT_WRITEDATA, answer);
    Set(
        CURLOPT_WRITEFUNCTION, +[](char* data, size_t, size_t size, void* body) {
          static_cast<std::string*>(body)->append(data, size);
          return size;
        });
  }

  void SetTls(const std::string& authority, const std::string& certificate,
              const std::string& key) {
    Set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_2});
    Set(CURLOPT_SSL_ENABLE_ALPN, 0L);  // etcd serves gRPC over HTTP/2 at the same port.
    Set(CURLOPT_SSL_VERIFYHOST, 0L);
    Set(CURLOPT_CAINFO, nullptr);  // These two are the system's authorities.
    Set(CURLOPT_CAPATH, nullptr);
    SetPem(CURLOPT_CAINFO_BLOB, authority);
    SetPem(CURLOPT_SSLCERT_BLOB, certificate);
    SetPem(CURLOPT_SSLKEY_BLOB, key);
  }

  long Get(CURLINFO info) const {
    long value = 0;
    curl_easy_getinfo(easy_, info, &value);
    return value;
  }

  // curl_easy_perform would notice `cancelled` only once a second.
  absl::Status Perform(absl::Duration timeout, const std::function<bool()>& cancelled) {
    constexpr int kMilliseconds = 50;
    if (result_ != CURLE_OK) return Outcome();
    if (cancelled()) return absl::CancelledError("cancelled");
    CURLMcode code = curl_multi_add_handle(multi_, easy_);
    for (absl::Time heard = absl::Now(); code == CURLM_OK;) {
      int count = 0;
      code = curl_multi_perform(multi_, &count);
      if (code != CURLM_OK) break;
      if (const CURLMsg* done = curl_multi_info_read(multi_, &count)) {
        result_ = done->data.result;
        return Outcome();
      }
      if (cancelled()) return absl::CancelledError("cancelled");
      code = curl_multi_poll(multi_, nullptr, 0, kMilliseconds, &count);
      const absl::Time now = absl::Now();
      if (count > 0) heard = now;
      if (count == 0 && now - heard > timeout) return absl::UnavailableError("no answer");
    }
    return absl::UnavailableError(curl_multi_strerror(code));
  }

  int ConnectError() const {
    return result_ == CURLE_COULDNT_CONNECT ? static_cast<int>(Get(CURLINFO_OS_ERRNO)) : 0;
  }

 private:
  absl::Status Outcome() const {
    if (result_ == CURLE_OK) return absl::OkStatus();
    if (ConnectError() != 0) return absl::UnavailableError(std::strerror(ConnectError()));
    const long verdict = Get(CURLINFO_SSL_VERIFYRESULT);
    if (result_ != CURLE_PEER_FAILED_VERIFICATION || verdict <= X509_V_ERR_UNSPECIFIED) {
      return absl::UnavailableError(error_[0] != '\0' ? error_ : curl_easy_strerror(result_));
    }
    if (verdict == X509_V_ERR_CERT_NOT_YET_VALID || verdict == X509_V_ERR_CERT_HAS_EXPIRED) {
      return absl::FailedPreconditionError(
          absl::StrCat("etcd's certificate ",
                       verdict == X509_V_ERR_CERT_HAS_EXPIRED ? "has expired" : "is not yet valid",
                       " by this machine's clock, which says ",
                       absl::FormatTime("%Y-%m-%d %H:%M UTC", absl::Now(), absl::UTCTimeZone()),
                       "; correct this clock, or that of the machine that ran `starling sites` and "
                       "run it again"));
    }
    return absl::PermissionDeniedError(absl::StrCat("it has the keys of other sites (",
                                                    X509_verify_cert_error_string(verdict), ")"));
  }

  char error_[CURL_ERROR_SIZE] = {};
  CURLcode result_ = CURLE_OK;
  CURL* easy_;
  CURLM* multi_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<HttpsClient>> HttpsClient::Open(const SiteFolder& site) {
  // libcurl would notice a damaged file only once a server answers.
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> trial(SSL_CTX_new(TLS_client_method()),
                                                                SSL_CTX_free);
  if (trial == nullptr) return absl::InternalError("OpenSSL cannot set up TLS");
  const auto read = [&](const char* name, auto load,
                        auto... format) -> absl::StatusOr<std::string> {
    const std::string path = site.File(name);
    ERR_clear_error();
    if (load(trial.get(), path.c_str(), format...) == 1) return ReadFile(path);
    const char* const reason = ERR_reason_error_string(ERR_get_error());
    return absl::InvalidArgumentError(absl::StrCat(
        path, " is missing or damaged: ", reason == nullptr ? "it cannot be read" : reason));
  };
  std::unique_ptr<HttpsClient> client(new HttpsClient);
  ASSIGN_OR_RETURN(client->authority_, read(kAuthorityFile, SSL_CTX_load_verify_file));
  ASSIGN_OR_RETURN(client->certificate_,
                   read(kCertificateFile, SSL_CTX_use_certificate_file, SSL_FILETYPE_PEM));
  ASSIGN_OR_RETURN(client->key_, read(kKeyFile, SSL_CTX_use_PrivateKey_file, SSL_FILETYPE_PEM));
  return client;
}

absl::StatusOr<HttpAnswer> HttpsClient::Post(const SiteAddress& server, const std::string& path,
                                             const std::string& json,
                                             absl::Duration timeout) const {
  // "Expect:" saves a round trip before a large body.
  static curl_slist* const headers =
      curl_slist_append(curl_slist_append(nullptr, "Content-Type: application/json"), "Expect:");
  HttpAnswer answer;
  CurlTransfer transfer(absl::StrCat("https://", server.host, ":", server.port, path));
  transfer.SetTls(authority_, certificate_, key_);
  transfer.SetPost(json, headers, &answer.body);
  RETURN_IF_ERROR(transfer.Perform(timeout, [this] { return cancelled_.load(); }));
  answer.code = static_cast<int>(transfer.Get(CURLINFO_RESPONSE_CODE));
  return answer;
}

void HttpsClient::Stream(const SiteAddress& server, const std::string& path,
                         const std::string& json,
                         const std::function<void(absl::string_view)>& on_line,
                         const std::function<bool()>& gives_up) const {
  // Without the last header, a member that is cut off from the others would just stay silent.
  static curl_slist* const headers =
      curl_slist_append(curl_slist_append(nullptr, "Content-Type: application/json"),
                        "Grpc-Metadata-hasleader: true");
  std::string unread;
  CurlTransfer transfer(absl::StrCat("https://", server.host, ":", server.port, path));
  transfer.SetTls(authority_, certificate_, key_);
  transfer.SetPost(json, headers, &unread);
  transfer.Set(CURLOPT_CONNECTTIMEOUT, 10L);
  transfer.Set(CURLOPT_TCP_KEEPALIVE, 1L);  // Linux gives up on a silent machine after 9 probes.
  transfer.Set(CURLOPT_TCP_KEEPIDLE, 2L);
  transfer.Set(CURLOPT_TCP_KEEPINTVL, 1L);
  (void)transfer.Perform(absl::InfiniteDuration(), [&] {
    for (size_t end = 0; (end = unread.find('\n')) != std::string::npos; unread.erase(0, end + 1)) {
      on_line(absl::string_view(unread).substr(0, end));
    }
    return cancelled_ || gives_up();
  });
}

}  // namespace starling
