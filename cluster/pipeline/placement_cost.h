// Says what a placement costs in communication, by the cost model of DT-FM.
//
// There are D replicas in S stages. Messages from worker d to worker e take a_de seconds and
// 1 / b_de seconds per GB (worker_links.h). In one of H steps the replicas mix c GB for a stage,
// and what one stage hands to the next in a step has h GB. DT-FM has H = 1 and whole gradients.
//
//   data parallel  the slowest worker's sum over the others of its stage, 2 (a_de + c / (D b_de)):
//                  each sends a piece of its gradient to each, and gets back the sum of the pieces
//   pipeline       the sum over neighbouring stages of the slowest pair's a_de + h / b_de
//   cost           data parallel / H + 2 pipeline: activations go there, their gradients come back
//
// The cost takes a step's activations as one message, and a worker sends to one other at a time. So
// it ranks placements otherwise than the time of a step does (step_time.h), which is that of many
// small messages side by side.
//
// Source: Yuan et al., "Decentralized training of foundation models in heterogeneous environments"
// (NeurIPS 2022), and its published code.
#ifndef CLUSTER_PIPELINE_PLACEMENT_COST_H_
#define CLUSTER_PIPELINE_PLACEMENT_COST_H_

#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/stage_order.h"
#include "cluster/pipeline/worker_links.h"

namespace starling {

// The workers of each stage. Which replica a worker belongs to is still open, and so is the order
// of the stages. All groups have equally many workers.
using StageGroups = std::vector<std::vector<int>>;

// Returns groups of equally many workers, which follow each other as in `workers`.
StageGroups CutIntoStages(const std::vector<int>& workers, int stages);

// Returns the groups of a placement. Given groups, returns the placement in which replica i has the
// i-th worker of each.
std::vector<std::vector<int>> Transposed(const std::vector<std::vector<int>>& rows);

struct PlacementCost {
  double data_parallel = 0;  // seconds per step
  double pipeline = 0;       // seconds

  double total() const { return data_parallel + 2 * pipeline; }
};

class PlacementCosts {
 public:
  // Finding the cheapest order of the stages takes time and memory that double with each stage.
  static constexpr int kMostStages = 12;

  PlacementCosts(WorkerLinks links, double stage_gb, double activation_gb,
                 double mixing_interval = 1)
      : links_(std::move(links)),
        stage_gb_(stage_gb),
        activation_gb_(activation_gb),
        mixing_interval_(mixing_interval) {}

  // Returns the costs for what a placement knows (known_cluster.h). INVALID_ARGUMENT also says that
  // there are more than kMostStages stages.
  static absl::StatusOr<PlacementCosts> For(const Placement::Context& context,
                                            absl::string_view cluster, absl::string_view placement);

  // Returns the cost of a placement as it stands. All replicas have equally many workers.
  PlacementCost Of(const Replicas& replicas) const;

  // Returns the least cost that a placement with these groups can have, and such a placement. There
  // are at most kMostStages groups.
  PlacementCost OfGroups(const StageGroups& groups) const;
  Replicas Cheapest(const StageGroups& groups) const;

  const WorkerLinks& links() const { return links_; }
  double activation_gb() const { return activation_gb_; }

 private:
  double DataParallel(const StageGroups& groups) const;
  Pairing PairUpStages(const std::vector<int>& from, const std::vector<int>& to) const;
  Path Order(const StageGroups& groups) const;

  WorkerLinks links_;
  double stage_gb_, activation_gb_, mixing_interval_;
};

}  // namespace starling

#endif  // CLUSTER_PIPELINE_PLACEMENT_COST_H_
