// Predicts how long a step takes if the model is cut into stages.
//
// A short run is played to its end (pipeline_run.h). Of a long one some periods are played, after
// each of which flushes and mixings repeat, and the later ones stand for the rest. If even that is
// too much, mixings are played at a shorter interval, and their cost is spread over the real one.
#ifndef CLUSTER_PIPELINE_STEP_TIME_H_
#define CLUSTER_PIPELINE_STEP_TIME_H_

#include "cluster/cluster.pb.h"
#include "cluster/pipeline/pipeline_run.h"
#include "cluster/pipeline/placement.h"

namespace starling {

// Returns the duration of the run divided by its steps. All replicas have all stages, and `cluster`
// is complete.
double MeanStepMs(const PipelineRun& run, const Replicas& replicas, const ClusterSpec& cluster);

}  // namespace starling

#endif  // CLUSTER_PIPELINE_STEP_TIME_H_
