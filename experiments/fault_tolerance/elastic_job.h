// The input of a fault-tolerant `starling train` process.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_ELASTIC_JOB_H_
#define EXPERIMENTS_FAULT_TOLERANCE_ELASTIC_JOB_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "experiments/fault_tolerance/deployment.h"
#include "experiments/launch/disks/run_disks.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/private_data.h"
#include "experiments/launch/run_place.h"
#include "experiments/launch/stopper.h"
#include "experiments/training/run/run.h"

namespace starling {

// A training job and the context that persists across a process's attempts to join its run.
struct ElasticJob {
  const Job* job = nullptr;  // None of these is owned. The job's plan gets the run's history.
  const Deployment* deployment = nullptr;
  Stopper* stopper = nullptr;
  PrivateData* private_data = nullptr;
  RunPlace place;
  RunOptions options;

  // Opens the output as a run without failures does, but shows `news` if there are any.
  std::function<absl::StatusOr<Output>(const RunPlace&, RunDisks*, const std::string& news)> open;

  // The latest run that had ended when this process first read the store, or -1.
  std::optional<int64_t> earlier_end;

  Plan* plan() const { return job->plan.get(); }
  std::string run_name() const { return deployment->RunName(*plan(), place.directory); }
  int min_workers() const {
    return job->config.has_min_workers() ? job->config.min_workers() : job->config.workers();
  }
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_ELASTIC_JOB_H_
