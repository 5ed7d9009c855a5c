#include "comm/backends/tcp/introduction.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "comm/processes/names.h"

namespace starling {

std::string RouteTo(const std::string& lead_host) {
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_port = htons(9);  // No packet is sent, so any port will do.
  inet_pton(AF_INET, lead_host.c_str(), &at.sin_addr);
  socklen_t size = sizeof(at);
  const int probe = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  connect(probe, reinterpret_cast<sockaddr*>(&at), size);
  getsockname(probe, reinterpret_cast<sockaddr*>(&at), &size);
  close(probe);
  char own[INET_ADDRSTRLEN] = "";
  inet_ntop(AF_INET, &at.sin_addr, own, sizeof(own));
  return absl::StrCat(lead_host, " ", own);
}

std::vector<std::string> HostsOf(const std::vector<std::string>& routes) {
  std::string lead = "127.0.0.1";
  std::vector<std::string> hosts(1);
  for (const std::string& route : routes) {
    const std::pair<std::string, std::string> ends = absl::StrSplit(route, ' ');
    const bool beside_lead = ends.first == ends.second || IsLoopback(ends.first);
    if (!beside_lead) lead = ends.first;
    hosts.push_back(beside_lead ? "" : ends.second);
  }
  for (std::string& host : hosts) {
    if (host.empty()) host = lead;
  }
  return hosts;
}

}  // namespace starling
