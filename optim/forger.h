// Makes the messages of Byzantine workers.
//
// For "a little is enough" (Baruch, Baruch, Goldberg, NeurIPS 2019) the attackers see the vectors
// of all honest workers. They learn these by two all-reduces, which count as measurement traffic.
#ifndef OPTIM_FORGER_H_
#define OPTIM_FORGER_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "comm/message.h"
#include "core/buffer.h"
#include "core/device/host_detour.h"
#include "optim/condition_options.h"
#include "optim/worker.h"

namespace starling {

class Forger {
 public:
  // `options` is not owned.
  explicit Forger(const ConditionOptions* options) : options_(*options) {}

  // All `senders`, which are sorted, call this in the same order with the bucket that they are
  // about to send under `key`. An attacker gets its message in `forged`, which may be `honest`.
  absl::Status Forge(const Worker& worker, absl::Span<const int> senders, const MessageKey& key,
                     Buffer honest, Buffer forged);

 private:
  absl::Status AddNoise(const Worker& worker, const MessageKey& key, Buffer honest, Buffer forged);
  absl::Status Collude(const Worker& worker, absl::Span<const int> senders, const MessageKey& key,
                       Buffer honest, Buffer forged);

  const ConditionOptions& options_;
  Buffer first_, second_;  // scratch
  HostDetour detour_;
};

}  // namespace starling

#endif  // OPTIM_FORGER_H_
