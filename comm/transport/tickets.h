// One-time tickets, by which a worker proves that it knows the run's word on a connection that is
// not encrypted. ZeroMQ's only handshake with a challenge is CURVE, which encrypts all data.
//
// A ticket is a random nonce and a MAC, keyed by the word, of that nonce and the receiver's number.
// It does not reveal the word, and whoever records it can use it neither again nor elsewhere.
#ifndef COMM_TRANSPORT_TICKETS_H_
#define COMM_TRANSPORT_TICKETS_H_

#include <array>
#include <set>
#include <string>

namespace starling {

// Any thread may call Issue, and one at a time Redeem.
class Tickets {
 public:
  // For worker number `worker`.
  Tickets(const std::string& word, int worker);

  // Returns a ticket for one connection to `receiver`.
  std::string Issue(int receiver) const;

  // Returns whether `ticket` was issued for this worker with the same word, and is unused.
  bool Redeem(const std::string& ticket);

 private:
  std::string WithMac(const std::string& nonce, int receiver) const;

  std::array<unsigned char, 32> key_{};
  int worker_;
  std::set<std::string> redeemed_;
};

}  // namespace starling

#endif  // COMM_TRANSPORT_TICKETS_H_
