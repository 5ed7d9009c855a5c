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

// What a site does against waiting already, and is therefore not advised to do.
struct RemediesInUse {
  bool is_auto = false;
  bool overlaps = false;
  bool has_sync_seconds = false;
};

// The total times of a site's exchanges until they have ended.
struct ExchangeTimes {
  int64_t count = 0;
  absl::Duration since_begin;
  absl::Duration since_arrivals;  // since this site has known that all have begun
};

// A site's waits since its first step.
class WaitTimes {
 public:
  void BeginStep(absl::Time now);
  void Add(WaitCause cause, absl::Time begin, absl::Time end);

  // Takes back a part of the waits for exchanges, during which the site's GPU has still trained.
  void Discount(absl::Duration hidden);

  // Returns the share of the time in which the site has not waited, or 1 before its first step.
  double TrainingShare(absl::Time now) const;

  // Returns the main cause and its remedy if the site keeps waiting for over a fifth of its time,
  // and otherwise "". Its longest wait does not count, because that may have been an outage.
  std::string Advice(int site, absl::Time now, const RemediesInUse& in_use = {}) const;

 private:
  absl::Duration Total() const;

  absl::Time first_step_ = absl::InfiniteFuture();
  std::array<absl::Duration, 5> by_cause_ = {};
  absl::Duration longest_;
  WaitCause cause_of_longest_ = WaitCause::kLink;
  int64_t steps_ = 0;
  int64_t steps_with_waits_ = 0;
  bool has_waited_in_step_ = false;
};

}  // namespace starling

#endif  // COMM_LIVE_WAIT_TIMES_H_
