// Topologies that take turns. Part k has the next r_k rounds, then it is the next part's turn, and
// after the last one the first goes on where it stopped:
//
//   ring 7, one_peer_exp 1     ring's rounds 0 to 6, one_peer_exp's 0, ring's 7 to 13, ...
//
// All rounds of W come from the parts, and so does what is true of them: it is symmetric if all
// are.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <numeric>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "glog/logging.h"
#include "topology/sequence/sequence.pb.h"
#include "topology/topology.h"

namespace starling {
namespace {

// A longer period counts as none. Whoever wants to know a topology looks at all rounds of its
// period, which would take too long.
constexpr int64_t kLongestPeriod = 4096;

struct Part {
  std::unique_ptr<Topology> topology;
  int64_t rounds;  // in a row
  int64_t begin;   // the round in which its first turn begins
};

class Sequence final : public Topology {
 public:
  static absl::StatusOr<std::unique_ptr<Topology>> Create(const SequenceConfig& config,
                                                          const Context& context) {
    if (config.part().empty()) {
      return absl::InvalidArgumentError(
          "topology \"sequence\" needs parts: config { part { topology { name: \"ring\" } rounds: "
          "7 "
          "} part { topology { name: \"complete\" } } }");
    }
    std::vector<Part> parts;
    int64_t begin = 0;
    for (int k = 0; k < config.part_size(); ++k) {
      const auto& part = config.part(k);
      // Two random parts must not draw the same partners.
      Context own = context;
      own.seed = StreamKey(context.seed, Purpose::kTopology, k + 1, 0);
      auto topology = Registry<Topology>::Global().Create(part.topology(), own);
      RETURN_IF_ERROR(
          WithContext(topology.status(), absl::StrCat("topology \"sequence\", part[", k, "]")));
      parts.push_back({*std::move(topology), part.rounds(), begin});
      begin += part.rounds();
    }
    return std::make_unique<Sequence>(std::move(parts), begin);
  }

  // The parts' turns take `length` rounds together.
  Sequence(std::vector<Part> parts, int64_t length) : parts_(std::move(parts)), length_(length) {
    facts_.symmetric = facts_.columns_sum_to_one = true;
    for (const Part& part : parts_) {
      const TopologyFacts facts = part.topology->facts();
      facts_.symmetric &= facts.symmetric;
      facts_.rows_sum_to_one &= facts.rows_sum_to_one;
      facts_.columns_sum_to_one &= facts.columns_sum_to_one;
      // J W = J where the columns of W sum to one, so what came before a part's average is no
      // matter.
      const bool averages = facts.exact_after > 0 && facts.exact_after <= part.rounds;
      if (averages && facts_.columns_sum_to_one && facts_.exact_after == 0) {
        facts_.exact_after = part.begin + facts.exact_after;
      }
    }
    facts_.period = Period();
  }

  int size() const override { return parts_[0].topology->size(); }
  TopologyFacts facts() const override { return facts_; }

  MixingRound Round(int64_t round) const override {
    CHECK_GE(round, 0);
    const int64_t turn = round / length_, place = round % length_;
    const auto next = std::find_if(parts_.begin(), parts_.end(),
                                   [place](const Part& part) { return part.begin > place; });
    const Part& part = *(next - 1);
    return part.topology->Round(turn * part.rounds + place - part.begin);
  }

 private:
  // Returns the smallest period, or 0 if there is none up to kLongestPeriod.
  int64_t Period() const {
    int64_t turns = 1;
    for (const Part& part : parts_) {
      const int64_t period = part.topology->facts().period;
      if (period == 0) return 0;
      // In its own rounds a part is back at the beginning after so many turns.
      turns = std::lcm(turns, period / std::gcd(period, part.rounds));
      if (turns > kLongestPeriod / length_) return 0;
    }
    // Parts may be alike, and the whole may then repeat earlier.
    const int64_t period = turns * length_;
    for (int64_t shorter = 1; shorter < period; ++shorter) {
      if (period % shorter == 0 && RepeatsAfter(shorter, period)) return shorter;
    }
    return period;
  }

  bool RepeatsAfter(int64_t rounds, int64_t period) const {
    for (int64_t t = rounds; t < period; ++t) {
      if (Round(t) != Round(t - rounds)) return false;
    }
    return true;
  }

  const std::vector<Part> parts_;
  const int64_t length_;
  TopologyFacts facts_;
};

STARLING_REGISTER_PLUGIN(Topology, Sequence, SequenceConfig,
                         PluginFacts{"sequence",
                                     "cycles through topologies, some rounds each",
                                     "",
                                     {},
                                     "workers that all its parts can serve"});

}  // namespace
}  // namespace starling
