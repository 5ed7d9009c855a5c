#include "experiments/commands/prediction/predict_input.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cluster/cluster.h"
#include "cluster/simulation_facts.h"
#include "comm/compressor.h"
#include "core/config/fields.h"
#include "core/config/resolve.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/launch/jobs.h"
#include "experiments/plan/bucket_size.h"
#include "experiments/plan/plan.h"
#include "experiments/plan/resolve_experiment.h"
#include "experiments/prediction/step_prediction.h"
#include "optim/bucket_messages.h"

namespace starling {
namespace {

constexpr double kAssumedComputeMs = 100;

absl::Status Wrong(const std::string& message) { return absl::InvalidArgumentError(message); }

absl::Status Check(const PredictionInputOptions& options) {
  if (options.workers && *options.workers < 1) {
    return Wrong(absl::StrCat("--workers=", *options.workers, ": at least 1"));
  }
  constexpr int kMostWorkers = 65536;  // as in a run
  for (const auto& [flag, count] : {std::pair("--workers=", options.workers),
                                    std::pair("--workers_per_node=", options.workers_per_node)}) {
    if (count > kMostWorkers) return Wrong(absl::StrCat(flag, *count, ": at most ", kMostWorkers));
  }
  if (options.workers_per_node && *options.workers_per_node < 1) {
    return Wrong(absl::StrCat("--workers_per_node=", *options.workers_per_node, ": at least 1"));
  }
  if (options.compute_ms && !(*options.compute_ms > 0)) {
    return Wrong(absl::StrCat("--compute_ms=", *options.compute_ms, ": more than 0"));
  }
  if (options.link_gbps && !(*options.link_gbps > 0 && std::isfinite(*options.link_gbps))) {
    return Wrong(absl::StrCat("--link_gbps=", *options.link_gbps, ": more than 0"));
  }
  return absl::OkStatus();
}

bool HasConfig(const PredictionInputOptions& options, const BuiltInConfig& built_in) {
  return !options.config.config.empty() || !built_in.text.empty();
}

// Reads the config, or fills in the defaults without one. Returns whether it was resolved as a
// whole, so that it can be planned.
absl::StatusOr<bool> ReadConfig(const PredictionInputOptions& options,
                                const BuiltInConfig& built_in, Job* job) {
  if (!HasConfig(options, built_in)) {
    if (!options.config.set.empty()) {
      return Wrong("--set changes a config: --config=FILE is missing");
    }
    ResolveDefaults(&job->config);
    return false;
  }
  ASSIGN_OR_RETURN(*job, LoadBase(options.config, built_in));
  if (options.workers) job->config.set_workers(*options.workers);
  if (options.workers_per_node) job->config.set_workers_per_node(*options.workers_per_node);
  if (!job->config.has_workers_per_node() && !options.cluster.empty()) {
    // A run has all workers on one machine then, but who names a cluster asks about its machines.
    ASSIGN_OR_RETURN(const ClusterSpec cluster, LoadCluster(options.cluster));
    ResolveDefaults(&job->config);
    job->config.set_workers_per_node(std::min(cluster.workers_per_node(), job->config.workers()));
  }
  if (job->config.arm_size() > 0) {
    job->notes.push_back("the config's arms are left aside");
    job->config.clear_arm();
  }
  if (options.model.has_size() || !options.model.model.empty() || !job->config.has_model()) {
    RETURN_IF_ERROR(ProblemsStatus(Resolve(&job->config), job->locations));
    return false;
  }
  RETURN_IF_ERROR(ResolveExperiment(job->locations, &job->config, &job->notes));
  return true;
}

// Returns the cluster that the user names, or else the one that the config's backend simulates.
absl::StatusOr<ClusterSpec> ClusterFor(const std::string& named, const PluginRef& backend) {
  if (!named.empty()) return LoadCluster(named);
  ASSIGN_OR_RETURN(const auto simulated, SimulationFactsOf(backend));
  if (simulated) return simulated->cluster;
  return Wrong(absl::StrCat("which cluster? --cluster=NAME_OR_FILE; there are: ",
                            absl::StrJoin(ClusterNames(), ", ")));
}

// The first of three steps that fill in the input. It takes the cluster, its number of workers, and
// its profile of `model`, if it has one.
void TakeCluster(const ClusterSpec& cluster, const std::string& model, PredictionInput* input) {
  input->cluster = cluster;
  const int workers = input->cluster.nodes() * input->cluster.workers_per_node();
  if (workers > 0) input->workers = workers;
  auto profile = ModelOf(input->cluster, model);
  if (profile.ok()) input->model = *std::move(profile);
}

// The second step takes the workers of the config and, if that can be planned, the buckets of its
// model. If its backend simulates the cluster, the config also says how long computing takes.
absl::Status TakeConfig(const Job& job, bool can_be_planned, bool simulates_cluster,
                        PredictionInput* input) {
  input->workers = job.config.workers();
  input->cluster.set_workers_per_node(
      job.config.has_workers_per_node() ? job.config.workers_per_node() : input->workers);
  if (!can_be_planned) return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto plan, MakePlan(job.config, job.locations));
  ASSIGN_OR_RETURN(const auto simulated, SimulatedSetting(*plan));
  input->layout = plan->layout;
  input->mixing_interval = plan->mixing_steps.mean_interval();
  RETURN_IF_ERROR(TakeStages(*plan, simulated && simulates_cluster && simulated->time_only, input));
  if (simulated && simulates_cluster) {
    if (simulated->layout) input->layout = *simulated->layout;
    input->model = simulated->model;
    if (input->model.name().empty()) input->model.set_name(job.config.model().name());
    return absl::OkStatus();
  }
  SetBuckets(BucketsOf(*plan), &input->model, &input->notes);
  return absl::OkStatus();
}

// Returns the profile that --model names. It is one of the cluster's, or that of a file.
absl::StatusOr<ModelProfile> NamedProfile(const ClusterSpec& cluster, const std::string& name) {
  auto of_cluster = ModelOf(cluster, name);
  if (of_cluster.ok()) return of_cluster;
  auto of_file = LoadModelProfile(name);
  if (!absl::IsNotFound(of_file.status())) return of_file;
  return Wrong(
      absl::StrCat("--model: ", of_cluster.status().message(), ", and no such file exists"));
}

// One pair of workers keeps its share of the link.
absl::Status SetLinkRate(double gbps, ClusterSpec* cluster) {
  if (cluster->site_size() > 0) {
    return Wrong("--link_gbps: the links of a cluster with sites differ; change them in its file");
  }
  if (cluster->has_communicator_gbps()) {
    cluster->set_communicator_gbps(cluster->communicator_gbps() * gbps / cluster->nic_gbps());
  }
  cluster->set_nic_gbps(gbps);
  // These follow the size of packets, which depends on the rate.
  cluster->clear_send_cpu_ms_per_mb();
  cluster->clear_sum_cpu_ms_per_mb();
  if (cluster->nodes() == 1) cluster->set_nodes(0);  // A link leads to more such machines.
  return absl::OkStatus();
}

// The third step takes what the user says on the command line.
absl::Status TakeFlags(const PredictionInputOptions& options, PredictionInput* input) {
  if (options.workers) input->workers = *options.workers;
  if (options.workers_per_node) input->cluster.set_workers_per_node(*options.workers_per_node);
  if (!options.model.model.empty()) {
    ASSIGN_OR_RETURN(input->model, NamedProfile(input->cluster, options.model.model));
  }
  if (options.link_gbps) RETURN_IF_ERROR(SetLinkRate(*options.link_gbps, &input->cluster));
  ModelOptions model = options.model;
  if (model.has_size() && model.buckets_mb.empty() && input->config.train().has_bucket_mb()) {
    model.buckets_mb = absl::StrCat(input->config.train().bucket_mb() * (1 << 20) / 1e6);
  }
  RETURN_IF_ERROR(model.Resize(&input->model, &input->notes));
  if (options.compute_ms) {
    input->model.set_fixed_ms(*options.compute_ms);
    input->model.clear_scaled_ms();
  }
  return absl::OkStatus();
}

// Makes the compressor of the config, and says what predictions leave aside about mixing.
absl::Status TakeMixing(PredictionInput* input) {
  const Mixing& mixing = input->config.mixing();
  for (std::string& note : WhatPredictionsLeaveOut(input->config)) {
    input->notes.push_back(std::move(note));
  }
  if (mixing.qsr_alpha() != 0 && !input->mixing_interval) {
    input->notes.push_back(
        "mixing.qsr_alpha is left aside: how rarely workers mix then depends on the learning rates "
        "of a run, and with --model, --model_bytes or a config without a model none is planned");
  }
  if (input->config.local_parameters_size() > 0 && input->layout.tensors.empty()) {
    input->notes.push_back(
        "local_parameters are left aside: they name tensors, and with --model, --model_bytes or a "
        "config without a model these are unknown");
  }
  if (!mixing.has_compressor()) return absl::OkStatus();
  auto compressor = Registry<Compressor>::Global().Create(mixing.compressor(), {});
  if (!compressor.ok()) return WithContext(compressor.status(), "mixing.compressor");
  input->compressor = *std::move(compressor);
  const Layout layout = input->layout.tensors.empty() ? LayoutOf(input->model) : input->layout;
  const DType type = input->config.train().dtype() == Train::F64 ? DType::kF64 : DType::kF32;
  RETURN_IF_ERROR(WithContext(CheckTensors(*input->compressor, layout, type), "mixing.compressor"));
  input->notes.push_back(
      absl::StrFormat("messages have %.3g %% of the parameters' bytes; compressing is taken to "
                      "cost no time, and All-Reduce, with which all are compared, sums whole "
                      "gradients",
                      100 * MessageShare(*input)));
  return absl::OkStatus();
}

}  // namespace

void ModelOptions::AddTo(Flags* flags) {
  flags->Add("model", &model, "a model profile of the cluster, by name, or a file with one");
  flags->Add("model_bytes", &model_bytes, "size of the model");
  flags->Add("parameters", &parameters, "size of the model in float32 parameters, such as 8e9");
  flags->Add("buckets_mb", &buckets_mb, "bucket size in MB (10^6 bytes), or all sizes: 26,26,95");
}

absl::Status ModelOptions::Resize(ModelProfile* profile, std::vector<std::string>* notes) const {
  if (!has_size() && buckets_mb.empty()) return absl::OkStatus();
  if (model_bytes && parameters) return Wrong("give either --model_bytes or --parameters");
  if (parameters && !(*parameters > 0)) {
    return Wrong(absl::StrCat("--parameters=", *parameters, ": more than 0"));
  }
  if (model_bytes && !(*model_bytes > 0)) {
    return Wrong(absl::StrCat("--model_bytes=", *model_bytes, ": more than 0"));
  }
  const double own_mb = ModelMb(*profile);
  const double given_bytes = model_bytes.value_or(sizeof(float) * parameters.value_or(0));
  const double mb = has_size() ? given_bytes / 1e6 : own_mb;
  std::vector<double> sizes;
  if (buckets_mb.empty() && profile->bucket_size() > 0) {  // the profile's buckets, scaled
    for (const BucketProfile& bucket : profile->bucket())
      sizes.push_back(bucket.mb() * mb / own_mb);
  } else {
    ASSIGN_OR_RETURN(sizes, BucketsMb(buckets_mb, mb));
  }
  SetBuckets(sizes, profile, notes);
  if (profile->has_loop() && own_mb > 0) {
    for (LoopProfile::Method& method : *profile->mutable_loop()->mutable_method()) {
      if (method.has_ms()) method.set_ms(method.ms() * ModelMb(*profile) / own_mb);
    }
  }
  return absl::OkStatus();
}

void PredictionInputOptions::AddTo(Flags* flags) {
  config.AddTo(flags);
  flags->Add("cluster", &cluster, "a cluster: its name (`starling list cluster`) or a file");
  flags->Add("link_gbps", &link_gbps, "rate of each machine's link, in place of the cluster's");
  flags->Add("workers", &workers, "world size; default: the config's, or all of the cluster");
  flags->Add("workers_per_node", &workers_per_node,
             "workers on one machine; default: the config's or the cluster's");
  model.AddTo(flags);
  flags->Add("compute_ms", &compute_ms, "forward and backward pass of one worker, in ms");
}

absl::StatusOr<std::vector<double>> BucketsMb(absl::string_view sizes, double model_mb) {
  std::vector<double> mb;
  if (sizes.empty()) {
    mb.push_back(static_cast<double>(UsualBucketBytes(std::llround(1e6 * model_mb))) / 1e6);
  } else {
    for (const absl::string_view text : absl::StrSplit(sizes, ',')) {
      double size = 0;
      if (!absl::SimpleAtod(text, &size) || !(size > 0) || std::isinf(size)) {
        return Wrong(absl::StrCat("--buckets_mb=", sizes, ": \"", text,
                                  "\" is no size in MB; say 25 or 26.3,26.3,94.8"));
      }
      mb.push_back(size);
    }
  }
  double sum = 0;
  for (const double size : mb) sum += size;
  if (mb.size() > 1) {
    for (double& size : mb) size *= model_mb > 0 ? model_mb / sum : 1;
    return mb;
  }
  const double size = mb[0];
  if (model_mb <= 0) return mb;
  if (model_mb / size > 1e4) {
    return Wrong(absl::StrFormat("--buckets_mb=%s: %g MB would be more than 10,000 buckets",
                                 std::string(sizes), model_mb));
  }
  mb.clear();
  for (double left = model_mb; left > 1e-9 * model_mb; left -= size) {
    mb.push_back(std::min(left, size));
  }
  return mb;
}

absl::StatusOr<PredictionInput> ReadPredictionInput(const PredictionInputOptions& options,
                                                    const BuiltInConfig& built_in) {
  RETURN_IF_ERROR(Check(options));
  Job job;
  ASSIGN_OR_RETURN(const bool can_be_planned, ReadConfig(options, built_in, &job));
  const std::string own_model = job.config.model().name();
  const bool simulates_cluster = options.cluster.empty();

  PredictionInput input;
  input.config = job.config;
  input.notes = job.notes;
  input.model.set_name(own_model.empty() ? "model" : own_model);
  ASSIGN_OR_RETURN(const ClusterSpec cluster, ClusterFor(options.cluster, job.config.backend()));
  TakeCluster(cluster, own_model, &input);
  if (HasConfig(options, built_in)) {
    RETURN_IF_ERROR(TakeConfig(job, can_be_planned, simulates_cluster, &input));
  }
  RETURN_IF_ERROR(TakeFlags(options, &input));
  const bool workers_are_open = !options.workers && !HasConfig(options, built_in);
  if (workers_are_open && cluster.nodes() == 0 && input.model.loop().workers() > 1) {
    input.workers = input.model.loop().workers();
  }

  RETURN_IF_ERROR(CheckWorkersFit(input.cluster, input.workers));
  if (input.model.bucket_size() == 0) {
    return Wrong(absl::StrCat("cluster \"", input.cluster.name(), "\" has no model profile: say ",
                              "--model_bytes=N, or --model=FILE, or give a config"));
  }
  if (!input.model.has_fixed_ms()) {
    input.model.set_fixed_ms(kAssumedComputeMs);
    input.notes.push_back(
        absl::StrFormat("computing is assumed to take %g ms per step; say --compute_ms or --model",
                        kAssumedComputeMs));
  }
  RETURN_IF_ERROR(CompleteModelProfile(&input.model));
  RETURN_IF_ERROR(CompleteCluster(&input.cluster));
  RETURN_IF_ERROR(TakeMixing(&input));
  input.config.set_workers(input.workers);
  input.config.set_workers_per_node(input.cluster.workers_per_node());
  if (input.config.algorithm().name().empty()) {
    const auto* algorithm = Experiment::descriptor()->FindFieldByName("algorithm");
    input.config.mutable_algorithm()->set_name(RulesOf(*algorithm).default_());
  }
  return input;
}

}  // namespace starling
