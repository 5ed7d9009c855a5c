// Who is sampled in a communication round, which messages are lost, and what attackers send. All of
// it follows from the seed, so workers agree without a message and a checkpoint needs nothing.
//
// Over a topology, a receiver takes its own vector in place of one that is not sent or is lost. In
// an average over all workers, such a vector is left out, and every worker gets the result.
#ifndef OPTIM_ROUND_CONDITIONS_H_
#define OPTIM_ROUND_CONDITIONS_H_

#include <array>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "optim/condition_options.h"
#include "optim/forger.h"
#include "optim/worker.h"
#include "topology/topology.h"

namespace starling {

// One worker's part of a round of the topology, as MixingRound gives it.
struct RoundView {
  MixingRound round;  // owns the spans if no condition has changed them
  absl::Span<const int> group;
  absl::Span<const Edge> in, out;
  absl::Span<const int> lost = {};  // senders among `in` whose messages do not count, sorted
};

// Returns the worker's part of `round` under its conditions. It is valid until the next call.
RoundView ViewOf(const Worker& worker, int64_t round);

// For one worker. What its functions return is valid until the next call.
class RoundConditions {
 public:
  RoundConditions(ConditionOptions options, const Worker& worker);
  RoundConditions(const RoundConditions&) = delete;

  const ConditionOptions& options() const { return options_; }

  // The engine keeps these two up to date. Workers are sampled among the sorted `members`.
  void SetMembers(std::vector<int> members);
  void set_mixing(int64_t mixing) { mixing_ = mixing; }
  int64_t mixing() const { return mixing_; }  // StepInfo::mixing of the current step

  // Return the sorted ranks that are sampled, and those of them whose vectors arrive in an average
  // over all workers. Neither is empty: if all vectors would be lost, one arrives.
  const std::vector<int>& Sampled(int64_t mixing) { return DrawOf(mixing).sampled; }
  const std::vector<int>& Counted(int64_t mixing) { return DrawOf(mixing).counted; }
  bool IsSampled(int64_t mixing, int rank);

  // Workers that are not sampled make no steps, and get a round's result in another way
  // (server_state.h). Averages then count their messages to these workers, and send none.
  void LetUnsampledSleep() { unsampled_sleep_ = true; }
  bool unsampled_sleep() const { return unsampled_sleep_; }

  RoundView Restrict(const MixingRound& w, int64_t round);

  // Every worker calls this with each bucket that it is about to send under `key`. An attacker that
  // is sampled gets its message in `forged`, which may be `honest`.
  absl::Status Forge(const Worker& worker, int64_t mixing, const MessageKey& key, Buffer honest,
                     Buffer forged);
  bool is_forger() const { return options_.forges() && options_.IsAttacker(id_); }

 private:
  struct Draw {
    int64_t mixing = -1;
    std::vector<int> sampled, counted;
  };
  const Draw& DrawOf(int64_t mixing);
  bool IsLost(int64_t round, int from, int to) const;

  const ConditionOptions options_;
  const uint64_t seed_;
  const int id_, rounds_;
  std::vector<int> members_;
  int64_t mixing_ = 0;
  bool unsampled_sleep_ = false;
  std::array<Draw, 4> draws_;  // by mixing mod 4, since exchanges of several are in flight
  std::vector<int> group_, lost_;
  std::vector<Edge> in_, out_;
  Forger forger_;
};

}  // namespace starling

#endif  // OPTIM_ROUND_CONDITIONS_H_
