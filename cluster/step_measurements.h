// Reads tables of step times that somebody measured on a cluster, and says how the measured methods
// exchange.
#ifndef CLUSTER_STEP_MEASUREMENTS_H_
#define CLUSTER_STEP_MEASUREMENTS_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/exchange_plan.h"
#include "topology/topology.h"

namespace starling {

// The mean time of one training step of one method.
struct StepMeasurement {
  std::string cluster;  // rows of the same machines have the same name
  int gpus = 0;         // workers
  int workers_per_node = 0;
  std::string method;  // one of MethodNames(), or kComputeAlone
  double ms = 0;
};

// In place of a method: the row has the time of both passes of one worker on its own, with the
// local batch that it has as one of `gpus`.
inline constexpr char kComputeAlone[] = "compute";

// Returns the names of the methods:
//
//   allreduce  sums gradients by buckets (All-Reduce)
//   exp        gossip that overlaps with computing (AWC), over topology one_peer_exp
//   aer        the same over alternating_exp_ring
//   complete   the same over complete
//   sgp        stochastic gradient push to the worker 1, 2, 4, ... places ahead in turn. Its
//   messages
//              leave after the update, and the next step waits for them.
const std::vector<std::string>& MethodNames();

// Says how a method exchanges. The plug-ins of the topologies must be linked.
struct Method {
  ExchangePlan plan;
  std::unique_ptr<Topology> topology;  // may be null
};

// INVALID_ARGUMENT if there is no such method, or if its topology does not take so many workers.
absl::StatusOr<Method> MakeMethod(absl::string_view name, int workers, int workers_per_node);

// Reads the text of a CSV file (core/files/table.h) with the header
// cluster,gpus,workers_per_node,method,ms. Columns may be in any order. Other columns and lines
// that begin with '#' are ignored. `file` is the name for messages. INVALID_ARGUMENT gives the
// file, the line and what is wrong, also if a method cannot run in the world of its row.
absl::StatusOr<std::vector<StepMeasurement>> ParseMeasurements(absl::string_view text,
                                                               absl::string_view file);

// Returns whether `terms` describe the row: "gpus:64", or several terms that must all hold:
// "cluster:4xA100,gpus:32". The columns are cluster, gpus, workers_per_node and method.
// INVALID_ARGUMENT for a term of another form or of another column.
absl::StatusOr<bool> Matches(const StepMeasurement& row, absl::string_view terms);

// The same for any row, which is given by its columns.
absl::StatusOr<bool> CellsMatch(const std::map<std::string, std::string>& cells,
                                absl::string_view terms);

}  // namespace starling

#endif  // CLUSTER_STEP_MEASUREMENTS_H_
