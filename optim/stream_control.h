// The interface through which a script's loop serves an overlapped algorithm that streams fragments
// of the model, and tells it what only the script's side can know.
#ifndef OPTIM_STREAM_CONTROL_H_
#define OPTIM_STREAM_CONTROL_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "optim/outliers.h"
#include "optim/overlap_control.h"
#include "optim/timetable.h"

namespace starling {

// A loop's measurements, which travel with a turn and so cost no round trip.
using TimingReport = std::array<float, 10>;

// With several fragments, its timetable and not StepInfo::mixes says when it exchanges.
// StepInfo::tokens and the trained steps then count from one turn to the next.
class StreamControl : public OverlapControl {
 public:
  // Before Start, it gives the type in which the model stores each tensor, by TensorInfo::number.
  virtual void SetStoredTypes(std::vector<DType> types) = 0;

  // Before Start, it says that most weights are in embedding tables, of which a step moves few
  // rows.
  virtual void SetMostlyEmbeddings() {}

  // Says that the script changes the weights between steps, as pruning and clamping do. Only an
  // algorithm that may scale the workers' progress up needs to know.
  virtual void SetWeightsAreEdited() = 0;
  virtual bool may_scale_progress() const = 0;

  // The interval is valid from Start on.
  virtual Timetable timetable() const = 0;
  virtual void SetTimetable(int64_t interval, int64_t delay) = 0;

  // Returns a range outside which the next step, `step`, neither uses nor changes x and the state,
  // except for the optimizer's update and for a rejection.
  virtual Range RangeOfStep(int64_t step) const = 0;

  // The factor on the inner learning rate. A loop that makes the local steps in another engine
  // copies it there after each turn.
  virtual double lr_scale() const = 0;
  virtual void SetLrScale(double scale) = 0;

  // The same for the factor on decoupled weight decay (UpdateArgs::decay_scale).
  virtual double decay_scale() const { return 1; }
  virtual void SetDecayScale(double /*scale*/) {}

  // Returns the elements of which the turn in `step` needs the row squares (row_squares.h), if any.
  // Unless SetRowSquares gives them before that step ends, they come from the worker's optimizer.
  virtual Range RowsToMeasure(int64_t step) const = 0;
  virtual void SetRowSquares(std::vector<float> squares) = 0;

  // The same for squares that a GPU has yet to compute. `await` is called once, as late as may be.
  using AwaitSquares = std::function<std::vector<float>()>;
  virtual void SetPendingRowSquares(const AwaitSquares& await) { SetRowSquares(await()); }

  // Before Start, it says that x is on a GPU and that the communicator sends from the host.
  virtual void SetSendsFromHost() = 0;

  // Moves the state between the host and x's GPU, also while an exchange is in flight. That needs
  // the above and tiled_hadamard or one_bit. If there is no room, nothing changes.
  virtual absl::Status MoveState(Place place) = 0;
  virtual Place state_place() const = 0;

  // Attaches a report to the next turns. All members must begin with that in the same step.
  virtual void SetReport(const TimingReport& report) = 0;

  // After a turn, it returns by rank the reports of the turn before, unless the members have
  // changed.
  virtual std::map<int, TimingReport> reports() const = 0;

  // Grades the distance of this worker's weights from the anchor, as a turn grades its progress.
  virtual NormGrade GradeDistance(double distance, double norm_of_anchor) const = 0;

  // Returns once what the user should be told, and otherwise "".
  virtual std::string TakeWarning() = 0;
};

}  // namespace starling

#endif  // OPTIM_STREAM_CONTROL_H_
