#include "experiments/sites/etcd/https.h"

#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <future>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "experiments/sites/etcd/certificates.h"
#include "experiments/sites/etcd/etcd_client.h"
#include "experiments/sites/site.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "openssl/ec.h"
#include "openssl/pem.h"
#include "openssl/ssl.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

constexpr absl::Duration kLongTimeout = absl::Seconds(90);

SiteFolder SiteWithNewKeys() {
  SiteFolder site;
  site.folder = NewDirectory();
  const Certificates all = MakeCertificates({"a.example"}).value();
  EXPECT_TRUE(WriteFileAtomically(site.File(kAuthorityFile), all.authority).ok());
  EXPECT_TRUE(WriteFileAtomically(site.File(kCertificateFile), all.hosts[0].certificate).ok());
  EXPECT_TRUE(WriteFileAtomically(site.File(kKeyFile), all.hosts[0].key).ok());
  return site;
}

// Has a loopback port of its own, which refuses connections until the test listens.
class HttpsTest : public ::testing::Test {
 protected:
  HttpsTest() {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof(address);
    EXPECT_EQ(bind(socket_, reinterpret_cast<sockaddr*>(&address), size), 0);
    getsockname(socket_, reinterpret_cast<sockaddr*>(&address), &size);
    server_.port = ntohs(address.sin_port);
  }
  ~HttpsTest() override { close(socket_); }

  // Answers one client that has a certificate of `site_`, and returns its request.
  // The answer comes in `pieces`, each after a `pause`.
  std::string Serve(const std::string& answer, size_t pieces = 1, absl::Duration pause = {}) const {
    sigset_t broken_pipe;
    sigemptyset(&broken_pipe);
    sigaddset(&broken_pipe, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &broken_pipe, nullptr);
    SSL_CTX* const context = SSL_CTX_new(TLS_server_method());
    SSL_CTX_use_certificate_file(context, site_.File(kCertificateFile).c_str(), SSL_FILETYPE_PEM);
    SSL_CTX_use_PrivateKey_file(context, site_.File(kKeyFile).c_str(), SSL_FILETYPE_PEM);
    SSL_CTX_load_verify_file(context, site_.File(kAuthorityFile).c_str());
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
    SSL* const tls = SSL_new(context);
    const int connection = accept(socket_, nullptr, nullptr);
    SSL_set_fd(tls, connection);
    SSL_set_accept_state(tls);
    std::string request;
    char buffer[1 << 14];
    for (size_t n = 0; !absl::EndsWith(request, "}") && SSL_read_ex(tls, buffer, 1 << 14, &n);) {
      request.append(buffer, n);
    }
    const size_t size = answer.size() / pieces + 1;
    for (size_t sent = 0; !request.empty() && sent < answer.size(); sent += size) {
      absl::SleepFor(pause);
      const std::string piece = answer.substr(sent, size);
      SSL_write(tls, piece.data(), static_cast<int>(piece.size()));
    }
    SSL_free(tls);
    SSL_CTX_free(context);
    close(connection);
    return request;
  }

  absl::StatusOr<HttpAnswer> Exchange(const SiteFolder& client, const std::string& answer = "",
                                      const std::string& json = "{}") {
    listen(socket_, 1);
    auto served = std::async(std::launch::async, [&] { return Serve(answer); });
    auto result = HttpsClient::Open(client).value()->Post(server_, "/v3/put", json, kLongTimeout);
    shutdown(socket_, SHUT_RDWR);  // ends an accept that nobody has come for
    request_ = served.get();
    return result;
  }

  const SiteFolder site_ = SiteWithNewKeys();
  const int socket_ = socket(AF_INET, SOCK_STREAM, 0);
  SiteAddress server_{"localhost", 0};  // which its certificate does not name
  std::string request_;
};

TEST_F(HttpsTest, PostsWithItsCertificateAndWithoutAProxy) {
  setenv("no_proxy", "", 1);
  setenv("NO_PROXY", "", 1);
  setenv("https_proxy", absl::StrCat("http://127.0.0.1:", server_.port).c_str(), 1);
  const std::string json = absl::StrCat("{", std::string(2 << 20, ' '), "}"), body(100000, 'x');
  const auto answer =
      Exchange(site_, "HTTP/1.1 503 Busy\r\nContent-Length: 100000\r\n\r\n" + body, json);
  ASSERT_EQ(answer.status(), absl::OkStatus());
  EXPECT_EQ(answer->code, 503);
  EXPECT_TRUE(answer->body == body);
  EXPECT_THAT(request_.substr(0, 200), StartsWith("POST /v3/put HTTP/1.1\r\n"));
  EXPECT_TRUE(absl::EndsWith(request_, "\r\n\r\n" + json));
}

TEST_F(HttpsTest, AnAnswerThatIsCutShortIsNone) {
  const auto answer = Exchange(site_, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{}");
  EXPECT_TRUE(absl::IsUnavailable(answer.status())) << answer.status();
}

constexpr char kEtcdAnswer[] = "HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n{\"header\":{}}";

TEST_F(HttpsTest, AnAnswerWithPausesMayOutlastTheTimeout) {
  listen(socket_, 1);
  auto served =
      std::async(std::launch::async, [&] { Serve(kEtcdAnswer, 13, absl::Milliseconds(200)); });
  EXPECT_EQ(HttpsClient::Open(site_).value()->Post(server_, "/", "{}", absl::Seconds(2)).status(),
            absl::OkStatus());
  served.wait();
}

TEST_F(HttpsTest, EtcdsClientWaitsLongerAfterACallWithoutAnAnswer) {
  SiteFolder site = site_;
  site.store_members = 1;
  site.network.sites = {{"127.0.0.1", 0}};
  site.network.sites[0].port = server_.port - site.StoreAddress(0).port;
  const auto client = EtcdClient::Open(site).value();
  listen(socket_, 1);
  const auto call = [&] { return client->Call("/", Json::object(), {}).status(); };
  EXPECT_THAT(call().ToString(), HasSubstr("no answer"));
  close(accept(socket_, nullptr, nullptr));
  auto served = std::async(std::launch::async, [&] { Serve(kEtcdAnswer, 1, absl::Seconds(2.5)); });
  EXPECT_EQ(call(), absl::OkStatus());
  served.wait();
}

TEST_F(HttpsTest, TrustsOnlyItsOwnAuthority) {
  setenv("SSL_CERT_FILE", site_.File(kAuthorityFile).c_str(), 1);
  const absl::Status status = Exchange(SiteWithNewKeys()).status();
  EXPECT_TRUE(absl::IsPermissionDenied(status)) << status;
  EXPECT_THAT(std::string(status.message()), StartsWith("it has the keys of other sites (unable"));
  EXPECT_EQ(request_, "");
}

TEST_F(HttpsTest, ACertificateFromTheFutureNamesTheClock) {
  // The signature of a trusted authority is not checked, so any key can sign the new date.
  FILE* const file = std::fopen(site_.File(kAuthorityFile).c_str(), "r+");
  X509* const authority = PEM_read_X509(file, nullptr, nullptr, nullptr);
  EVP_PKEY* const key = EVP_EC_gen("P-256");
  X509_time_adj_ex(X509_getm_notBefore(authority), /*offset_day=*/1, 0, nullptr);
  X509_sign(authority, key, EVP_sha256());
  PEM_write_X509(std::freopen(nullptr, "w", file), authority);
  std::fclose(file);
  EVP_PKEY_free(key);
  X509_free(authority);
  const absl::Status status = Exchange(site_).status();
  EXPECT_TRUE(absl::IsFailedPrecondition(status)) << status;
  EXPECT_THAT(std::string(status.message()), HasSubstr("not yet valid by this machine's clock"));
}

TEST_F(HttpsTest, TellsARefusalFromSilence) {
  const auto client = HttpsClient::Open(site_).value();
  EXPECT_EQ(client->Post(server_, "/", "{}", kLongTimeout).status(),
            absl::UnavailableError("Connection refused"));
  listen(socket_, 4);
  EXPECT_EQ(client->Post(server_, "/", "{}", absl::Milliseconds(10)).status(),
            absl::UnavailableError("no answer"));
}

TEST_F(HttpsTest, AnotherThreadCancelsThisRequestAndLaterOnes) {
  listen(socket_, 1);
  const auto client = HttpsClient::Open(site_).value();
  const auto post = [&] { return client->Post(server_, "/", "{}", kLongTimeout).status(); };
  auto posted = std::async(std::launch::async, post);
  const int connection = accept(socket_, nullptr, nullptr);
  client->Cancel();
  EXPECT_TRUE(absl::IsCancelled(posted.get()));
  EXPECT_TRUE(absl::IsCancelled(post()));
  close(connection);
}

TEST_F(HttpsTest, NamesADamagedFile) {
  for (const char* name : {kKeyFile, kCertificateFile, kAuthorityFile}) {
    ASSERT_TRUE(WriteFileAtomically(site_.File(name), "damaged").ok());
    const absl::Status status = HttpsClient::Open(site_).status();
    EXPECT_TRUE(absl::IsInvalidArgument(status));
    EXPECT_THAT(std::string(status.message()),
                StartsWith(site_.File(name) + " is missing or damaged: "));
  }
}

}  // namespace
}  // namespace starling
