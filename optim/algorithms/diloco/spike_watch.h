// Grades a worker's norms by its own recent ones (optim/outliers.h).
//
// It watches the gradients beside the pseudo-gradient. An adaptive optimizer turns a spike into a
// step of the usual length, but its second moments would then win all row weights, and stall the
// run.
//
// A norm far above the recent ones is no spike if it is too small to do harm, or if
// it recurs. So rare rewards, new data and a late loss term are learned.
#ifndef OPTIM_ALGORITHMS_DILOCO_SPIKE_WATCH_H_
#define OPTIM_ALGORITHMS_DILOCO_SPIKE_WATCH_H_

#include <cstdint>

#include "absl/status/status.h"
#include "core/state.h"
#include "optim/outliers.h"

namespace starling {

// One worker's recent norms. All norms are extrapolated from a turn to the whole model.
class SpikeWatch {
 public:
  explicit SpikeWatch(double factor) : factor_(factor) {}

  void SetInnerIsSgd(bool is_sgd) { inner_is_sgd_ = is_sgd; }

  // Announces the learning rate times the steps of the next pseudo-gradient, which may grow with
  // it.
  void ExpectStepLength(double length);

  // Unless this holds, the grade depends on the norm of the weights, which costs a pass.
  bool IsUsualProgress(double norm) const;
  NormGrade GradeProgress(double norm, double norm_of_weights) const;
  NormGrade GradeGradients(double norm) const;

  // Notes the norms of a turn that was not rejected, and that had this share of the model.
  void Accept(const GradedNorm& progress, const GradedNorm& gradients, double share);

  // Notes those of a turn that was.
  void Reject(const GradedNorm& progress, const GradedNorm& gradients);

  // Whether the last turn was rejected for its gradients. The next one must then show them too, or
  // a broken worker would count in all turns that exchange no row squares.
  bool suspects_gradients() const { return rejections_.was_last_for_gradients != 0; }

  absl::Status VisitState(StateVisitor* visitor);

 private:
  // A maximum that decays slowly, because fragments differ and gradients have heavy tails.
  struct RecentMaximum {
    double value = 0;
    double intervals = 0;  // that it has seen

    bool is_known() const { return intervals >= 1; }
    void Add(const GradedNorm& next, double share);
  };

  struct State {
    RecentMaximum progress;
    RecentMaximum gradients;
    double step_length = 0;  // for which `progress` holds
  };

  // The rejections for each norm since it was last admitted.
  struct Rejections {
    int64_t progress = 0;
    int64_t gradients = 0;
    int64_t was_last_for_gradients = 0;
  };

  void AdmitIfRecurring(double norm, RecentMaximum* recent, int64_t* rejections) const;

  const double factor_;
  bool inner_is_sgd_ = false;
  State state_;
  Rejections rejections_;
  double next_step_length_ = 0;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_SPIKE_WATCH_H_
