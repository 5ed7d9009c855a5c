// Accounts for the time in which a member waits instead of training, by cause.
#ifndef COMM_LIVE_WAIT_TIMES_H_
#define COMM_LIVE_WAIT_TIMES_H_

#include <array>
#include <cstdint>
#include <string>

#include "absl/time/time.h"

namespace starling {

enum class WaitCause {
  kSlowerSites,  // that have not begun the exchange yet
  kLink,         // the data of the method's exchange
  kAverages,     // the data of a collective between steps, as for an evaluation
  kMembership,   // a change of members, or too few of them
  kGossip,       // neighbours' messages, where a slow link looks like a slow site
};

// A site's waits since its first step.
class WaitTimes {
 public:
  void BeginStep(absl::Time now);
  void Add(WaitCause cause, absl::Time begin, absl::Time end);

  // Returns the share of the time in which the site has not waited, or 1 before its first step.
  double TrainingShare(absl::Time now) const;

  // Returns the main cause and its remedy if the site keeps waiting for over a fifth of its time,
  // and otherwise "".
  std::string Advice(int site, absl::Time now) const;

 private:
  absl::Duration Total() const;

  absl::Time first_step_ = absl::InfiniteFuture();
  std::array<absl::Duration, 5> by_cause_ = {};
  int64_t steps_ = 0;
  int64_t steps_with_waits_ = 0;
  bool has_waited_in_step_ = false;
};

}  // namespace starling

#endif  // COMM_LIVE_WAIT_TIMES_H_
