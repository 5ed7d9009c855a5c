#include "experiments/sites/etcd/certificates.h"

#include <arpa/inet.h>

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/status.h"
#include "openssl/ec.h"
#include "openssl/err.h"
#include "openssl/evp.h"
#include "openssl/pem.h"
#include "openssl/x509v3.h"

namespace starling {
namespace {

struct Identity {
  std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key{EVP_EC_gen("P-256"), EVP_PKEY_free};
  std::unique_ptr<X509, decltype(&X509_free)> certificate{X509_new(), X509_free};
};

using Extensions = std::vector<std::pair<int, std::string>>;

absl::Status Failure() {
  const char* reason = ERR_reason_error_string(ERR_get_error());
  return absl::InternalError(
      absl::StrCat("OpenSSL cannot make a certificate: ", reason == nullptr ? "" : reason));
}

// Fills in the certificate of `subject`. `issuer` may be `subject` itself.
absl::Status Sign(const Identity& subject, const std::string& name, int serial,
                  const Extensions& extensions, const Identity& issuer) {
  constexpr int kDaysBefore = 2, kDaysAfter = 20 * 365;  // The sites' clocks may differ.
  X509* const certificate = subject.certificate.get();
  if (certificate == nullptr || subject.key == nullptr) return Failure();
  const auto* const text = reinterpret_cast<const unsigned char*>(name.c_str());
  bool made =
      X509_set_version(certificate, X509_VERSION_3) == 1 &&
      ASN1_INTEGER_set(X509_get_serialNumber(certificate), serial) == 1 &&
      X509_time_adj_ex(X509_getm_notBefore(certificate), -kDaysBefore, 0, nullptr) &&
      X509_time_adj_ex(X509_getm_notAfter(certificate), kDaysAfter, 0, nullptr) &&
      X509_set_pubkey(certificate, subject.key.get()) == 1 &&
      X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_ASC, text, -1,
                                 -1, 0) == 1 &&
      X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.get())) == 1;
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer.certificate.get(), certificate, nullptr, nullptr, 0);
  for (const auto& [kind, value] : extensions) {
    X509_EXTENSION* const extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
    made = made && extension != nullptr && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
  }
  made = made && X509_sign(certificate, issuer.key.get(), EVP_sha256()) > 0;
  return made ? absl::OkStatus() : Failure();
}

template <typename Write>
absl::StatusOr<std::string> Pem(const Write& write) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> memory(BIO_new(BIO_s_mem()), BIO_free);
  if (memory == nullptr || write(memory.get()) != 1) return Failure();
  char* data = nullptr;
  const long size = BIO_get_mem_data(memory.get(), &data);
  return std::string(data, size);
}

absl::StatusOr<Certificates::Signed> AsPem(const Identity& identity) {
  Certificates::Signed pem;
  ASSIGN_OR_RETURN(pem.certificate, Pem([&](BIO* out) {
                     return PEM_write_bio_X509(out, identity.certificate.get());
                   }));
  ASSIGN_OR_RETURN(pem.key, Pem([&](BIO* out) {
                     return PEM_write_bio_PrivateKey(out, identity.key.get(), nullptr, nullptr, 0,
                                                     nullptr, nullptr);
                   }));
  return pem;
}

}  // namespace

absl::StatusOr<Certificates> MakeCertificates(const std::vector<std::string>& hosts) {
  int serial = 1;
  const Identity authority;
  RETURN_IF_ERROR(Sign(authority, "starling sites", serial,
                       {{NID_basic_constraints, "critical,CA:TRUE"},
                        {NID_key_usage, "critical,keyCertSign"},
                        {NID_subject_key_identifier, "hash"}},
                       authority));
  Certificates all;
  ASSIGN_OR_RETURN(const Certificates::Signed root, AsPem(authority));
  all.authority = root.certificate;
  for (const std::string& host : hosts) {
    in_addr numeric{};
    const char* const kind = inet_pton(AF_INET, host.c_str(), &numeric) == 1 ? "IP:" : "DNS:";
    const Identity site;
    RETURN_IF_ERROR(Sign(site, absl::StrCat("starling site ", all.hosts.size()), ++serial,
                         {{NID_basic_constraints, "critical,CA:FALSE"},
                          {NID_key_usage, "critical,digitalSignature"},
                          {NID_ext_key_usage, "serverAuth,clientAuth"},
                          {NID_authority_key_identifier, "keyid"},
                          {NID_subject_alt_name, absl::StrCat(kind, host, ",IP:127.0.0.1")}},
                         authority));
    ASSIGN_OR_RETURN(all.hosts.emplace_back(), AsPem(site));
  }
  return all;
}

absl::Status CheckClockAgainst(const std::string& file) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> in(BIO_new_file(file.c_str(), "r"), BIO_free);
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      in == nullptr ? nullptr : PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr), X509_free);
  if (certificate == nullptr) return absl::InvalidArgumentError(file + " is missing or damaged");
  const bool is_early = X509_cmp_current_time(X509_get0_notBefore(certificate.get())) > 0;
  if (!is_early && X509_cmp_current_time(X509_get0_notAfter(certificate.get())) > 0) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      file, is_early ? " is not yet valid" : " has expired",
      " by this machine's clock, which says ",
      absl::FormatTime("%Y-%m-%d %H:%M UTC", absl::Now(), absl::UTCTimeZone()),
      "; correct this clock, or that of the machine that ran `starling sites` and run it again"));
}

}  // namespace starling
