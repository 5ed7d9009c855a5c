#include "experiments/prediction/checked_range.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "cluster/cluster.h"

namespace starling {
namespace {

constexpr int kMostCheckedWorkers = 64;
constexpr double kLongestCheckedSumMs = 10, kLongestCheckedPipelineMs = 50;  // one way
constexpr double kSlowestCheckedGbps = 0.019;  // TCP's payload at 20 Mbit/s

// Returns a link for each pair of sites, and for each site, that the first `machines` use.
std::vector<Link> LinksInUse(const ClusterSpec& cluster, int machines) {
  std::vector<int> examples;  // the first two machines of each site
  const auto add = [&](int first, int count) {
    for (int node = first; node < std::min(first + std::min(count, 2), machines); ++node) {
      examples.push_back(node);
    }
  };
  if (cluster.site().empty()) add(0, machines);
  int first = 0;
  for (const Site& site : cluster.site()) {
    add(first, site.nodes());
    first += site.nodes();
  }
  std::vector<Link> links;
  for (size_t a = 0; a < examples.size(); ++a) {
    for (size_t b = 0; b < a; ++b) links.push_back(LinkBetween(cluster, examples[a], examples[b]));
  }
  return links;
}

}  // namespace

std::vector<std::string> BeyondCheckedRange(const ClusterSpec& cluster, int workers,
                                            bool is_pipeline) {
  std::vector<std::string> notes;
  if (workers > kMostCheckedWorkers) {
    notes.push_back(absl::StrFormat(
        "Predictions were checked against measurements of up to %d workers, and these are %d.",
        kMostCheckedWorkers, workers));
  }
  const int per_node = cluster.workers_per_node();
  const std::vector<Link> links = LinksInUse(cluster, (workers + per_node - 1) / per_node);
  if (links.empty()) return notes;
  double longest_ms = 0, slowest_gbps = CardPayloadGbps(cluster);
  bool uniform = true;
  for (const Link& link : links) {
    longest_ms = std::max(longest_ms, link.latency_us / 1e3);
    slowest_gbps = std::min(slowest_gbps, link.gbps);
    uniform = uniform && link.gbps == links[0].gbps && link.latency_us == links[0].latency_us;
  }
  const double checked_ms = is_pipeline ? kLongestCheckedPipelineMs : kLongestCheckedSumMs;
  if (longest_ms > checked_ms) {
    notes.push_back(absl::StrFormat(
        "The longest link has a one-way delay of %g ms, and predictions were checked up to %g ms. "
        "Packet loss and TCP's windows may make steps much longer than predicted.",
        longest_ms, checked_ms));
  }
  if (is_pipeline && longest_ms > kLongestCheckedSumMs && !cluster.has_tcp_initial_window_mb()) {
    notes.emplace_back(
        "On links this long, TCP's slow start after each pause can lengthen a step by a third and "
        "more. The prediction includes it only if the cluster sets tcp_initial_window_mb.");
  }
  if (slowest_gbps < kSlowestCheckedGbps) {
    notes.push_back(absl::StrFormat(
        "The slowest link carries %.3g Mbit/s, and predictions were checked down to %g Mbit/s.",
        1e3 * slowest_gbps, 1e3 * kSlowestCheckedGbps));
  }
  if (!uniform) {
    notes.emplace_back(is_pipeline ? "The links differ. On such networks, predictions of published "
                                     "pipelines were off by a fifth and more."
                                   : "The links differ, and predictions without pipeline stages "
                                     "were checked against measurements on uniform links only.");
  }
  return notes;
}

}  // namespace starling
