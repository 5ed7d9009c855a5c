// For tests: forwards one TCP connection on loopback, and records its bytes.
#ifndef COMM_TESTING_WIRETAP_H_
#define COMM_TESTING_WIRETAP_H_

#include <atomic>
#include <string>
#include <thread>

#include "zmq.hpp"

namespace starling {

class Wiretap {
 public:
  // `target` is where the test's own socket listens, such as "tcp://127.0.0.1:4711".
  explicit Wiretap(const std::string& target);
  ~Wiretap() { Stop(); }

  // Returns where to connect in place of the target.
  const std::string& endpoint() const { return endpoint_; }

  // Ends the forwarding, and returns the bytes of one direction followed by those of the other.
  std::string Stop();

 private:
  struct End {
    zmq::socket_t socket;
    std::string route;     // ZeroMQ's name of the connection
    std::string received;  // all bytes so far
  };

  void Forward(const std::string& target);

  zmq::context_t context_;
  End client_, server_;
  std::string endpoint_;
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

}  // namespace starling

#endif  // COMM_TESTING_WIRETAP_H_
