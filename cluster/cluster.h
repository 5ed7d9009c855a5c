// Loads the figures of clusters and models (cluster.proto), from Starling's library or from files.
//
//   ASSIGN_OR_RETURN(ClusterSpec cluster, LoadCluster("t4_infiniband"));      // of the library
//   ASSIGN_OR_RETURN(ClusterSpec cluster, LoadCluster("my_cluster.textproto"));
//
// The library is the folder cluster/library. To add a cluster, add one file there, which then
// becomes part of the program. These functions return complete messages: every field with a default
// has a value, all rules hold, and models know the share of every bucket.
#ifndef CLUSTER_CLUSTER_H_
#define CLUSTER_CLUSTER_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/cluster.pb.h"
#include "core/config/problem.h"
#include "core/layout.h"

namespace starling {

// Returns the names in the library in alphabetical order.
std::vector<std::string> ClusterNames();

// Returns the cluster of this name from the library, or else the cluster in this file. The error
// INVALID_ARGUMENT names the nearest cluster if there is neither, or each mistake in the file on a
// line of its own.
absl::StatusOr<ClusterSpec> LoadCluster(absl::string_view name_or_file);

// Reads a file with one ModelProfile.
absl::StatusOr<ModelProfile> LoadModelProfile(absl::string_view file);

// Fill in the defaults of a message that was made or changed elsewhere, and check it. Complete
// messages stay as they are.
absl::Status CompleteCluster(ClusterSpec* cluster, const TextLocations& locations = {});
absl::Status CompleteModelProfile(ModelProfile* model, const TextLocations& locations = {});

// Returns the cluster's model of this name. Without a name, returns its first model. The
// error INVALID_ARGUMENT names the models that exist.
absl::StatusOr<ModelProfile> ModelOf(const ClusterSpec& cluster, absl::string_view name);

// Returns FAILED_PRECONDITION if the cluster has fewer machines than `workers` need.
absl::Status CheckWorkersFit(const ClusterSpec& cluster, int workers);

// What one pair of workers on different machines gets in each direction, if nobody else uses the
// network. The rate is what payload_share and tcp_window_mb leave.
struct Link {
  double gbps = 0;
  double latency_us = 0;  // of the distance; hop_latency_us is added
};
Link LinkBetween(const ClusterSpec& cluster, int node_a, int node_b);

// Returns the payload that a machine's card carries, in Gbit/s.
double CardPayloadGbps(const ClusterSpec& cluster);

// Returns the rate that a window allows over a link with this latency. A window of 0 is no limit.
double WindowGbps(double window_mb, double latency_us);

// Returns the index in cluster.site of a machine's site, or 0 if all machines are in one place.
int SiteOfNode(const ClusterSpec& cluster, int node);

// Returns how long one of `workers` workers computes its forward and backward pass.
double ComputeMs(const ModelProfile& model, int workers);

// Returns the size of all buckets together, in MB.
double ModelMb(const ModelProfile& model);

// What a profile says about one stage of a pipeline. Without layers all stages are alike.
struct ProfiledStage {
  double share = 1;              // of the model's computing time
  std::vector<double> layer_mb;  // in backward order, scaled to the size of the model's buckets
  double activation_mb = 0;      // what it hands on for a worker's batch; 0 if that is not known
};

// Returns INVALID_ARGUMENT if the profile has layers, but fewer than `stages`.
absl::Status CheckLayersSuffice(const ModelProfile& model, int stages);

// Layers are shared by their number, as those of models are. They must suffice.
ProfiledStage StageOfProfile(const ModelProfile& model, int stage, int stages);

// Returns a layout that stands for a model of which only the profile is known. Its buckets have the
// profile's sizes, as F32, and one tensor each.
Layout LayoutOf(const ModelProfile& model);

}  // namespace starling

#endif  // CLUSTER_CLUSTER_H_
