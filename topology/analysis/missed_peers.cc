#include "topology/analysis/missed_peers.h"

#include <numeric>
#include <set>

#include "absl/strings/str_cat.h"

namespace starling {
namespace {

// So many equal gaps in a row count as a period.
constexpr int kGapsOfAPeriod = 3;

}  // namespace

std::string MissedPeers::AfterUse(const Topology& topology, int worker, int64_t round, int rounds) {
  if (equal_gaps_ == kGapsOfAPeriod) return "";
  const int64_t gap = last_round_ < 0 ? 0 : round - last_round_;
  equal_gaps_ = gap == gap_ ? equal_gaps_ + 1 : 1;
  gap_ = gap;
  last_round_ = round;
  if (equal_gaps_ < kGapsOfAPeriod) return "";

  const int64_t period = topology.facts().period;
  const int64_t stride = std::gcd(gap, period);
  if (period <= 1 || stride <= rounds) return "";
  std::set<int> peers;
  std::set<int> met;
  for (int64_t later = 0; later < period; ++later) {
    const MixingRound weights = topology.Round(round + later);
    for (const Edge& edge : weights.in(worker)) {
      if (edge.from == worker) continue;
      peers.insert(edge.from);
      if (later % stride < rounds) met.insert(edge.from);
    }
  }
  if (met == peers) return "";
  return absl::StrCat("a mixer is used every ", gap, " rounds, and the topology repeats after ",
                      period, ", so it meets only ", met.size(), " of its ", peers.size(),
                      " peers, and its vector may never reach consensus. Choose a period that has "
                      "no common factor with ",
                      period, ", or a static topology");
}

}  // namespace starling
