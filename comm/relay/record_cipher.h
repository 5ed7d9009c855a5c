// Authenticated encryption of what sites store on a relay, with libsodium's secretbox.
#ifndef COMM_RELAY_RECORD_CIPHER_H_
#define COMM_RELAY_RECORD_CIPHER_H_

#include <map>
#include <optional>
#include <string>

namespace starling {

// Seals keys together with their values, under a key that is derived from the sites' secret. So a
// value can be moved neither to another key nor to the store of other sites.
class RecordCipher {
 public:
  using Values = std::map<std::string, std::string>;

  explicit RecordCipher(const std::string& secret);

  // Hex digits that identify the sites, and reveal neither their secret nor the key.
  const std::string& public_id() const { return public_id_; }

  // Returns base64 text, which differs in each call.
  std::string Seal(const Values& values) const;

  // Returns nothing unless `record` was sealed with the same secret.
  std::optional<Values> Unseal(const std::string& record) const;

 private:
  std::string key_;
  std::string public_id_;
};

}  // namespace starling

#endif  // COMM_RELAY_RECORD_CIPHER_H_
