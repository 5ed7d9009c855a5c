// Finds what software adds to links whose rate and delay are known (link_measurements.h), by least
// squares of the relative errors. There are no priors. A figure that the rows do not show is
// absent:
//
//   the model's times   from pipelines, by one factor for all layers
//   sum_gbps            from all-reduces, and from pipelines whose rows tell it from computing
//   update_ms           from pipelines with several numbers of micro-batches, in proportion to the
//                       parameters' size, unless the model gives it
//   sum_window_mb       from all-reduces at several delays, if it halves the sum of squares
//
// So time that one kind of link leaves unexplained is taken to be the machines' and not the link's.
#ifndef CLUSTER_LINK_FIT_H_
#define CLUSTER_LINK_FIT_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "cluster/cluster.pb.h"
#include "cluster/link_measurements.h"

namespace starling {

// The payload of TCP with timestamps in a full Ethernet frame, as traffic shapers count it.
inline constexpr double kTcpPayloadShare = 1448.0 / 1514;

struct LinkFit {
  // Given. For pipelines, `layers` has the layers for ONE micro-batch. The entry with the largest
  // count is repeated until a row has its number of layers.
  double payload_share = kTcpPayloadShare;
  double tcp_initial_window_mb = 0;  // 0 if there is no slow start
  ModelProfile layers;

  // Found.
  double compute_factor = 1;
  double update_ms_per_mb = 0;  // of parameters
  double sum_ms_per_mb = 0;     // 8 / sum_gbps
  double sum_window_mb = 0;     // 0 if there is none

  // Returns INVALID_ARGUMENT if `layers` cannot be the model of this row. The other functions take
  // only rows that pass.
  absl::Status Check(const LinkMeasurement& row) const;

  // Fits rows of one kind, of which there is at least one.
  void FitTo(absl::Span<const LinkMeasurement> rows);

  // Returns the complete cluster on which a row was measured, with its model if it has stages.
  ClusterSpec ClusterFor(const LinkMeasurement& row) const;

  double PredictMs(const LinkMeasurement& row) const;
};

}  // namespace starling

#endif  // CLUSTER_LINK_FIT_H_
