#include "comm/relay/record_cipher.h"

#include "absl/strings/escaping.h"
#include "comm/relay/record.pb.h"
#include "glog/logging.h"
#include "sodium.h"

namespace starling {
namespace {

// A record is a random nonce, the authentication tag and the ciphertext.
constexpr size_t kNonceBytes = crypto_secretbox_NONCEBYTES;
constexpr size_t kSealBytes = kNonceBytes + crypto_secretbox_MACBYTES;

const unsigned char* SodiumInput(const std::string& text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

unsigned char* SodiumOutput(std::string* text) {
  return reinterpret_cast<unsigned char*>(text->data());
}

std::string DeriveFromSecret(const std::string& purpose, const std::string& secret) {
  const std::string input = "starling relay store " + purpose + ":" + secret;
  std::string derived(crypto_secretbox_KEYBYTES, '\0');
  crypto_generichash(SodiumOutput(&derived), derived.size(), SodiumInput(input), input.size(),
                     nullptr, 0);
  return derived;
}

}  // namespace

RecordCipher::RecordCipher(const std::string& secret) {
  CHECK_GE(sodium_init(), 0);
  key_ = DeriveFromSecret("key", secret);
  public_id_ = absl::BytesToHexString(DeriveFromSecret("id", secret).substr(0, 8));
}

std::string RecordCipher::Seal(const Values& values) const {
  RelayRecord message;
  message.mutable_value()->insert(values.begin(), values.end());
  const std::string plaintext = message.SerializeAsString();
  std::string sealed(kSealBytes + plaintext.size(), '\0');
  unsigned char* const nonce = SodiumOutput(&sealed);
  randombytes_buf(nonce, kNonceBytes);
  crypto_secretbox_easy(nonce + kNonceBytes, SodiumInput(plaintext), plaintext.size(), nonce,
                        SodiumInput(key_));
  return absl::Base64Escape(sealed);
}

std::optional<RecordCipher::Values> RecordCipher::Unseal(const std::string& record) const {
  std::string sealed;
  if (!absl::Base64Unescape(record, &sealed) || sealed.size() < kSealBytes) return std::nullopt;
  std::string plaintext(sealed.size() - kSealBytes, '\0');
  const unsigned char* const nonce = SodiumInput(sealed);
  if (crypto_secretbox_open_easy(SodiumOutput(&plaintext), nonce + kNonceBytes,
                                 sealed.size() - kNonceBytes, nonce, SodiumInput(key_)) != 0) {
    return std::nullopt;
  }
  RelayRecord message;
  if (!message.ParseFromString(plaintext)) return std::nullopt;
  return Values(message.value().begin(), message.value().end());
}

}  // namespace starling
