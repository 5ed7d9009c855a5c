// The config's `pipeline`: how the model's layers are cut into stages, and which worker has which.
#ifndef EXPERIMENTS_PLAN_PIPELINE_STAGES_H_
#define EXPERIMENTS_PLAN_PIPELINE_STAGES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cluster/pipeline/half_passes.h"
#include "cluster/pipeline/placement.h"
#include "core/config/problem.h"
#include "experiments/plan/experiment.pb.h"
#include "topology/topology.h"

namespace starling {

// In how many stages the model is cut, and how many replicas of it the workers hold. Without
// stages, each worker holds a replica.
int StagesOf(const Experiment& config);
int ReplicasOf(const Experiment& config);

// What one worker has.
struct StagePlace {
  int replica = 0, stage = 0;
  int stages = 1;  // of this replica

  std::string text() const;  // "stage 1 of replica 0", both counted from 0
};

// Returns what each worker has.
std::vector<StagePlace> PlacesOf(const Replicas& replicas);

// Returns what a stage computes from one flush to the next. The replica of `place` may have fewer
// stages than others.
PipelineWork WorkOf(const Experiment& config);
PipelineWork WorkOf(const Experiment& config, const StagePlace& place);

// Returns after how many steps of the run the pipeline is next flushed, if `step` have been made.
// These moments do not depend on where a run was stopped and went on.
int64_t NextFlush(const Experiment& config, int64_t step);

// Returns what the topology of the replicas is made for.
Topology::Context TopologyContextOf(const Experiment& config);

// Returns an error of that topology, which speaks of workers. With stages it also says that each of
// them is a whole replica.
absl::Status OfReplicas(const Experiment& config, const absl::Status& topology_error);

// Appends a problem if the workers cannot form the stages and replicas.
void CheckPipeline(const Experiment& config, std::vector<Problem>* problems);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_PIPELINE_STAGES_H_
