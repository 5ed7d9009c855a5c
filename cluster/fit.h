// Finds out what a cluster must be like for steps to take as long as somebody measured. It fits a
// ClusterSpec and the compute times of a ModelProfile to published step times. With them one can
// predict the step times of worlds that nobody measured.
//
// Step times alone say little about each figure. So the fit also prefers usual figures. It
// minimises
//
//   sum over rows of (ln(predicted / measured) / 0.02)^2 + sum over figures of (ln(x / x0) / s)^2
//
// where x0 is the usual value of a figure x, and s is how much it usually varies (see fit.cc). The
// figures are fixed_ms and scaled_ms, node_gbps, communicator_gbps, the ratio of nic_gbps to it (at
// least 1), jitter (at most 15 %), update_ms, and the time that SGP adds to a step. Collectives are
// rings, and each costs 50 us (collective_latency_us).
//
// Up to the largest worlds, compute does not fall as fixed + scaled / n. overlap_exponent describes
// that, but it cannot be fitted freely, because two sizes of worlds do not show it. It is 2.5, +-
// 25 %. Of 1, 2, 2.2, 2.5 and 3, this value best predicts sizes that were held out, for the two
// published clusters of cluster/published.csv.
//
// If the model has `measured` times, they take the place of that formula, and are not fitted.
//
// SGP is fitted twice: with messages for which workers wait right after the update, and with
// messages that travel while the next step computes. The better fit is kept.
//
// The minimum is found by local search with NLopt. BOBYQA starts from a fast, a middling and a slow
// network, then Sbplx (Rowan 1990) continues from the best. The result is always the same.
#ifndef CLUSTER_FIT_H_
#define CLUSTER_FIT_H_

#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "cluster/cluster.pb.h"
#include "cluster/step_measurements.h"

namespace starling {

struct FittedStep {
  double ms = 0;
  double low_ms = 0;  // nine of ten measurements should lie between these two
  double high_ms = 0;
};

class ClusterFit {
 public:
  // Fits all `rows`, which must be of one cluster. `model` must be complete, and gives the buckets
  // and their shares of the passes. INVALID_ARGUMENT without rows.
  static absl::StatusOr<ClusterFit> Create(absl::Span<const StepMeasurement> rows,
                                           const ModelProfile& model);

  // Returns the fitted cluster. It is complete, and the model is its only one. The spreads are
  // those of single figures. Measurements tie figures to each other, so intervals computed from the
  // spreads are wider than those of Predict.
  const ClusterSpec& cluster() const { return cluster_; }

  // sgp_ms is the time that a step of SGP takes beyond its messages and the work of other methods.
  // sgp_overlaps says whether its messages travel while the next step computes.
  double sgp_ms() const { return sgp_ms_; }
  bool sgp_overlaps() const { return sgp_overlaps_; }

  // Returns the root mean square of predicted / measured - 1 over the rows.
  double rms() const { return rms_; }

  // Returns the step time of row.method on row.gpus. row.ms is ignored.
  FittedStep Predict(const StepMeasurement& row) const;

 private:
  ClusterFit() = default;

  ClusterSpec cluster_;
  ModelProfile model_;
  double sgp_ms_ = 0, rms_ = 0;
  bool sgp_overlaps_ = false;
  std::vector<double> logs_;                     // of the figures, the exponent last
  std::vector<std::vector<double>> covariance_;  // of logs_
};

}  // namespace starling

#endif  // CLUSTER_FIT_H_
