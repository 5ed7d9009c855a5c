// All exchanges of a simulated world. This class brings sends and receives together, and the
// members of group sums. It copies the values at once, but an exchange is done only when the
// simulated network has carried it.
//
// Workers are SimGrid's actors. One of them runs at a time, so nothing here depends on chance. A
// mutex guards only what describes an exchange to other threads. Nobody holds it while time passes.
#ifndef COMM_BACKENDS_SIM_WORLD_H_
#define COMM_BACKENDS_SIM_WORLD_H_

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "cluster/network/channels.h"
#include "comm/backends/sim/network.h"
#include "comm/backends/sim/transfers.h"
#include "comm/communicator.h"
#include "comm/exchanging.h"
#include "comm/matcher.h"
#include "core/clock.h"

namespace starling {

// What a worker has begun: an exchange, or its part in a group sum.
struct Begun : Exchanging {
  Begun(int rank, absl::Span<const Send> sends, absl::Span<const Receive> receives,
        const ExchangeOptions& options, double now, int64_t step)
      : Exchanging(rank, sends, receives, options),
        training(options.traffic == Traffic::kTraining),
        began(now),
        step(step) {}

  const bool training;  // Measurements take no time.
  const double began;   // in virtual seconds
  const int64_t step;
  int64_t number = 0;  // counts all that the world's workers have begun

  // These belong to a sum.
  std::vector<int> group;
  MessageKey key;
  Buffer values;
  bool summed = false;

  bool given_up = false;  // whether a wait for it has ended at its deadline

  bool done() const { return open == 0; }
};

class World {
 public:
  // The network carries *bytes_per_byte bytes for each byte of training. Owns none of its
  // arguments.
  World(int workers, int workers_per_node, const Transfers* transfers, SimNetwork* network,
        Clock* clock, const double* bytes_per_byte);
  ~World();

  void Post(const std::shared_ptr<Begun>& exchange);
  void PostSum(const std::shared_ptr<Begun>& sum);

  bool Done(const Begun& begun) const;
  absl::Status Wait(Begun* begun);
  std::string Missing(const Begun& begun) const;
  void Cancel(const std::shared_ptr<Begun>& begun);
  void Abort(const absl::Status& reason);

 private:
  // A sum whose members have not all begun their part.
  struct Gathering {
    std::vector<std::shared_ptr<Begun>> members;  // by place in the group; null if still missing
    int present = 0;
  };
  struct Wakeup;

  void Deliver(const Matcher::Match& match);
  Channels& ChannelsFor(const MessageKey& key);
  void Carry(Transfer transfer, Channels* channels, bool training);
  void Arrived(const Matcher::Match& match);
  void AddUp(std::vector<std::shared_ptr<Begun>> members);
  void Finished(const Exchanging& exchange);

  const int workers_per_node_;
  const Transfers* transfers_;
  // What stages send each other goes to other workers than what an algorithm exchanges, and to one
  // on each side. So none of the three waits for another.
  Channels exchanges_, activations_, gradients_;
  Clock* clock_;
  const double* bytes_per_byte_;
  int64_t begun_ = 0;
  Matcher matcher_;
  // The sums that are not complete yet, by the first member of their group.
  std::vector<std::unordered_map<MessageKey, std::list<Gathering>, MessageKeyHash>> sums_;
  std::vector<std::unique_ptr<Wakeup>> wakeups_;  // by worker
  mutable std::mutex mutex_;
  std::optional<std::string> aborted_;  // the reason, if the run was aborted
};

}  // namespace starling

#endif  // COMM_BACKENDS_SIM_WORLD_H_
