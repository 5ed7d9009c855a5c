// At which of their addresses the processes of backend "tcp" can reach each other.
#ifndef COMM_BACKENDS_TCP_INTRODUCTION_H_
#define COMM_BACKENDS_TCP_INTRODUCTION_H_

#include <string>
#include <vector>

namespace starling {

// Says how this process reaches the lead at `lead_host`: "10.0.0.1 10.0.0.2", the second address
// being this machine's own on that way.
std::string RouteTo(const std::string& lead_host);

// Returns the address at which each process should listen. `routes` has the RouteTo of each process
// but the first, which leads. If all are on one machine, nobody else needs to reach them, and the
// addresses are 127.0.0.1.
std::vector<std::string> HostsOf(const std::vector<std::string>& routes);

}  // namespace starling

#endif  // COMM_BACKENDS_TCP_INTRODUCTION_H_
