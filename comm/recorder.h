// Records what one worker does: where the time of its steps goes, and its latest exchanges. From
// this come the time split and the bytes per link in summary.json, the timeline, and the report
// that says who waits for whom when a run hangs.
#ifndef COMM_RECORDER_H_
#define COMM_RECORDER_H_

#include <array>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "comm/message.h"
#include "core/clock.h"
#include "core/state.h"

namespace starling {

// The parts of a step. In kWait the worker does nothing but wait for an exchange, so this is what
// communication adds to the step. kOutside is everything between steps. With a card these are the
// times of the host, which spends most of kBackward waiting until the card has computed.
enum class Phase { kOutside, kData, kForward, kBackward, kUpdate, kWait };
inline constexpr int kPhases = 6;

// Returns "outside", "data", "forward", "backward", "update" or "wait".
absl::string_view PhaseName(Phase phase);

// Seconds by phase.
using PhaseSeconds = std::array<double, kPhases>;

// One exchange, as reports show it.
struct ExchangeRecord {
  int64_t number = 0;  // counts this worker's exchanges from 0
  int64_t step = 0;
  MessageKey key;  // of its first message
  Traffic traffic = Traffic::kTraining;
  int first_peer = kAnyone;
  int sends = 0, receives = 0;
  int64_t bytes_out = 0;
  int64_t bytes_in = 0;  // the room for messages, which may be shorter
  double begin_seconds = 0;
  double end_seconds = -1;  // -1 while it is under way
};

class Recorder {
 public:
  // Gets text with whole events of the timeline, each of which ends in ",\n".
  using TraceSink = std::function<void(std::string events)>;

  // `clock` is not owned.
  Recorder(int worker, int workers, Clock* clock);

  // Only the worker's own thread may call these functions.

  // Notes that `step` begins now, and forgets the times of the last one.
  void BeginStep(int64_t step);

  // Notes that `phase` begins now, and returns the one that ends.
  Phase Enter(Phase phase);

  // Returns the step that began last, or -1 before the first.
  int64_t step() const { return own_step_; }

  // Returns the seconds that each phase has taken since BeginStep.
  const PhaseSeconds& step_seconds() const { return seconds_; }

  // Sends the timeline to `sink` from now on, several events at a time. An empty sink ends that.
  // The times are the clock's plus `offset_seconds`.
  void set_trace(TraceSink sink, double offset_seconds = 0);

  // Notes that the worker waits from now on, until WaitEnds. Any thread may call `missing`
  // meanwhile, which says what the worker waits for.
  void WaitBegins(std::function<std::string()> missing);
  void WaitEnds();

  // Any thread may call these functions.

  // Notes that an exchange begins, and returns its number. `is_counted` says that Count has had its
  // bytes.
  int64_t Started(absl::Span<const Send> sends, absl::Span<const Receive> receives, Traffic traffic,
                  bool is_counted = false);

  // Counts bytes that exchanges will send. What consists of several exchanges calls this before the
  // first, so that no total depends on how far it has come.
  void Count(int64_t bytes, Traffic traffic);

  // Notes that the exchange is done or was given up. A second call does nothing.
  void Ended(int64_t number);

  // Return the bytes of payload sent so far: to all workers together, and to each worker for
  // training.
  int64_t bytes_sent(Traffic traffic) const;
  std::vector<int64_t> bytes_by_destination() const;

  // Returns for how many seconds at least one exchange of training was under way.
  double communication_seconds() const;

  // Shows the visitor these totals of training, so that a resumed run continues them. No exchange
  // may be under way.
  absl::Status VisitTotals(StateVisitor* visitor);

  // Returns the latest exchanges, the oldest first.
  std::vector<ExchangeRecord> Records() const;

  // Returns some lines that say what this worker does or waits for, since when, and what its latest
  // exchanges were, `exchanges` of them at most.
  std::string Report(int exchanges) const;

  // Returns the same in parts, which Report joins as "who: activity\nexchanges".
  struct Description {
    std::string who, activity, exchanges;
    bool waits = false;
  };
  Description Describe(int exchanges) const;

 private:
  static constexpr int64_t kKept = 128;

  void Emit(const std::string& event);

  const int worker_;
  Clock* const clock_;

  // Only the worker's own thread uses these.
  int64_t own_step_ = -1;
  PhaseSeconds seconds_{};
  double phase_began_ = 0;

  mutable std::mutex mutex_;
  // The mutex guards everything from here on.
  int64_t step_ = -1;
  Phase phase_ = Phase::kOutside;
  double since_ = 0;                      // when the phase began
  std::function<std::string()> missing_;  // empty while the worker does not wait
  double waiting_since_ = 0;
  std::vector<ExchangeRecord> records_;  // a ring, in which exchange n is at n % kKept
  int64_t started_ = 0;
  int64_t bytes_sent_[2] = {0, 0};
  std::vector<int64_t> bytes_by_destination_;
  int under_way_ = 0;           // training exchanges
  double under_way_since_ = 0;  // when the first of them began
  double communication_seconds_ = 0;
  double trace_offset_ = 0;
  TraceSink trace_;
  std::string events_;  // that trace_ has not got yet
};

}  // namespace starling

#endif  // COMM_RECORDER_H_
