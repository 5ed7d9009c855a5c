#include "cluster/network/jobs.h"

#include <algorithm>
#include <vector>

#include "cluster/cluster.h"

namespace starling {
namespace {

// How a group's members lie on machines.
struct GroupShape {
  struct Part {
    int machine = 0;
    int members = 0;
  };
  std::vector<Part> parts;
  double members = 0;
  bool equal = true;    // as many on each machine
  double inside = 0;    // bytes per second of one worker
  double pair = 0;      // and of the slowest pair of machines next to each other
  double farthest = 0;  // the longest latency between two machines, in seconds
  double around = 0;    // the latency of a ring of all machines, in seconds

  double machines() const { return static_cast<double>(parts.size()); }
};

// Adds one flow around the machines, from each to the next, with this limit. Between two machines
// that is one flow both ways.
template <typename Parts>
void AddFlows(const Parts& parts, double bytes, double bytes_per_second, FlowNetwork::Job* job) {
  if (parts.size() == 2) {
    job->flows.push_back(
        {FlowNetwork::Way::kBothWays, parts[0].machine, parts[1].machine, bytes, bytes_per_second});
    return;
  }
  for (size_t i = 0; i < parts.size(); ++i) {
    job->flows.push_back({FlowNetwork::Way::kAcross, parts[i].machine,
                          parts[(i + 1) % parts.size()].machine, bytes, bytes_per_second});
  }
}

void AddRing(const ClusterSpec& cluster, const GroupShape& shape, double bytes,
             FlowNetwork::Job* job) {
  const double passes = 2 * (shape.members - 1) / shape.members;
  job->seconds += 2 * (shape.members - 1) * cluster.hop_latency_us() * 1e-6;
  if (shape.parts.size() == 1) {
    job->seconds += passes * bytes / shape.inside;
    return;
  }
  job->distance = passes * shape.around;
  const bool touches_insides = shape.members > shape.machines();
  AddFlows(shape.parts, passes * bytes,
           touches_insides ? std::min(shape.pair, shape.inside) : shape.pair, job);
}

void AddTwoLevel(const ClusterSpec& cluster, const GroupShape& shape, double bytes,
                 FlowNetwork::Job* job) {
  const double hop = cluster.hop_latency_us() * 1e-6;
  const double p = shape.parts[0].members, machines = shape.machines();
  if (p > 1) job->seconds += 2 * hop + 2 * (p - 1) / p * bytes / shape.inside;
  if (machines == 1) return;
  job->seconds += 2 * hop;
  job->distance = 2 * shape.farthest;
  AddFlows(shape.parts, 2 * (machines - 1) / machines * bytes, p * (machines - 1) * shape.pair,
           job);
}

void AddDirect(const ClusterSpec& cluster, const GroupShape& shape, double bytes,
               FlowNetwork::Job* job) {
  // All members send to all others, in two rounds. The time is that of the busiest card, unless a
  // pair of workers or a worker's own share of its card is slower.
  const double m = shape.members;
  double crossing = 0, slowest = 2 / m * bytes / shape.pair;
  for (const GroupShape::Part& part : shape.parts) {
    crossing = std::max(crossing, 2 * part.members * (m - part.members) / m * bytes);
    slowest = std::max(slowest, 2 * (part.members - 1) / m * bytes / shape.inside);
  }
  job->seconds += 2 * cluster.hop_latency_us() * 1e-6;
  job->distance = 2 * shape.farthest;
  if (crossing > 0) AddFlows(shape.parts, crossing, crossing / slowest, job);
}

void AddLibrary(const ClusterSpec& cluster, const GroupShape& shape, FlowNetwork::Job* job) {
  if (job->flows.empty()) return;
  const double limit = BytesPerSecond(WindowGbps(cluster.sum_window_mb(), shape.farthest * 1e6));
  for (FlowNetwork::Flow& flow : job->flows) {
    flow.bytes_per_second = std::min(flow.bytes_per_second, limit);
  }
  if (cluster.has_sum_gbps())
    job->seconds += job->flows[0].bytes / BytesPerSecond(cluster.sum_gbps());
}

}  // namespace

FlowNetwork::Job MessageJob(const ClusterSpec& cluster, int workers_per_node, int from, int to,
                            double bytes, double left) {
  FlowNetwork::Job job;
  if (from == to || bytes <= 0) return job;
  const int a = from / workers_per_node, b = to / workers_per_node;
  if (a == b) {
    job.flows.push_back(
        {FlowNetwork::Way::kInside, from, to, bytes, BytesPerSecond(cluster.node_gbps() * left)});
  } else {
    const Link link = LinkBetween(cluster, a, b);
    job.distance = link.latency_us * 1e-6;
    job.flows.push_back({FlowNetwork::Way::kAcross, a, b, bytes, BytesPerSecond(link.gbps * left)});
  }
  job.seconds = (cluster.collective_latency_us() + cluster.hop_latency_us()) * 1e-6;
  return job;
}

FlowNetwork::Job SumJob(const ClusterSpec& cluster, int workers_per_node,
                        absl::Span<const int> group, double bytes, double left) {
  FlowNetwork::Job job;
  if (group.size() < 2 || bytes <= 0) return job;
  GroupShape shape;
  shape.members = static_cast<double>(group.size());
  for (const int worker : group) {
    const int machine = worker / workers_per_node;
    if (shape.parts.empty() || shape.parts.back().machine != machine) {
      shape.parts.push_back({machine, 0});
    }
    ++shape.parts.back().members;
  }
  shape.inside = BytesPerSecond(cluster.node_gbps() * left);
  for (size_t i = 0; i < shape.parts.size(); ++i) {
    shape.equal = shape.equal && shape.parts[i].members == shape.parts[0].members;
    if (shape.parts.size() == 1) break;
    const Link link = LinkBetween(cluster, shape.parts[i].machine,
                                  shape.parts[(i + 1) % shape.parts.size()].machine);
    const double pair = BytesPerSecond(link.gbps * left);
    shape.pair = i == 0 ? pair : std::min(shape.pair, pair);
    shape.farthest = std::max(shape.farthest, link.latency_us * 1e-6);
    shape.around += link.latency_us * 1e-6;
  }
  job.seconds = cluster.collective_latency_us() * 1e-6;
  if (cluster.collective() == ClusterSpec::RING) {
    AddRing(cluster, shape, bytes, &job);
  } else if (shape.equal) {
    AddTwoLevel(cluster, shape, bytes, &job);
  } else {
    AddDirect(cluster, shape, bytes, &job);
  }
  AddLibrary(cluster, shape, &job);
  return job;
}

}  // namespace starling
