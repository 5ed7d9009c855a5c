// Measures the links between sites, over the ports and with the encryption of a run. Every site
// runs a ProbeServer, and a ProbeClient for each other site.
#ifndef COMM_PROCESSES_LINK_PROBE_H_
#define COMM_PROCESSES_LINK_PROBE_H_

#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "comm/processes/network.h"
#include "zmq.hpp"

namespace starling {

// Answers clients on a thread of its own, and offers them one report.
class ProbeServer {
 public:
  // Listens at the kSitePorts ports of `site`, and at those of the next `spare_ports` that are
  // free. Returns UNAVAILABLE if one of the former is taken. With port 0 it listens only at one
  // that the system picks.
  static absl::StatusOr<std::unique_ptr<ProbeServer>> Open(const Network& network, int site,
                                                           int spare_ports);
  ~ProbeServer();

  int last_port() const { return last_port_; }
  void Publish(const std::string& report);
  bool HasFetched(int site);  // the report

 private:
  explicit ProbeServer(std::string secret) : secret_(std::move(secret)) {}
  void Answer();

  const std::string secret_;
  int last_port_ = 0;
  zmq::context_t context_;
  zmq::socket_t door_, socket_;
  std::mutex mutex_;  // guards the next two
  std::optional<std::string> report_;
  std::set<int> fetched_;
  std::thread thread_;
};

// Its functions return UNAVAILABLE if the server does not answer within 15 s.
class ProbeClient {
 public:
  static absl::StatusOr<std::unique_ptr<ProbeClient>> Open(const Network& network, int from,
                                                           int to);

  // Returns the shortest of several.
  absl::StatusOr<absl::Duration> RoundTrip();

  // Sends for about `time`, and returns the rate of the second half, when TCP has left slow start.
  absl::StatusOr<double> BitsPerSecond(absl::Duration time);

  // Returns nothing until the server has published its report.
  absl::StatusOr<std::optional<std::string>> Report();

 private:
  explicit ProbeClient(int from) : from_(from) {}
  absl::Status Send(char kind, const std::string& text);
  absl::StatusOr<std::string> Receive();

  const int from_;
  zmq::context_t context_;
  zmq::socket_t socket_;
};

}  // namespace starling

#endif  // COMM_PROCESSES_LINK_PROBE_H_
