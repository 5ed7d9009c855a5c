#include "comm/transport/tickets.h"

#include <cstddef>

#include "absl/strings/str_cat.h"
#include "glog/logging.h"
#include "sodium.h"

namespace starling {
namespace {

constexpr size_t kTicketNonceBytes = 16;

}  // namespace

Tickets::Tickets(const std::string& word, int worker) : worker_(worker) {
  static_assert(sizeof(key_) == crypto_auth_KEYBYTES);
  CHECK_GE(sodium_init(), 0);
  const std::string input = absl::StrCat("starling tickets:", word);
  crypto_generichash(key_.data(), key_.size(), reinterpret_cast<const unsigned char*>(input.data()),
                     input.size(), nullptr, 0);
}

std::string Tickets::Issue(int receiver) const {
  std::string nonce(kTicketNonceBytes, '\0');
  randombytes_buf(nonce.data(), nonce.size());
  return WithMac(nonce, receiver);
}

bool Tickets::Redeem(const std::string& ticket) {
  const std::string expected = WithMac(ticket.substr(0, kTicketNonceBytes), worker_);
  return ticket.size() == expected.size() &&
         sodium_memcmp(ticket.data(), expected.data(), expected.size()) == 0 &&
         redeemed_.insert(ticket).second;
}

std::string Tickets::WithMac(const std::string& nonce, int receiver) const {
  const std::string input = absl::StrCat(nonce, receiver);
  std::string mac(crypto_auth_BYTES, '\0');
  crypto_auth(reinterpret_cast<unsigned char*>(mac.data()),
              reinterpret_cast<const unsigned char*>(input.data()), input.size(), key_.data());
  return nonce + mac;
}

}  // namespace starling
