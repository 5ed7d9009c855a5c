#include "cluster/job_measurement.h"

#include <algorithm>
#include <numeric>

namespace starling {
namespace {

// A ring passes each node's uplink once.
double UplinkMb(const JobMeasurement& job, double time_share) {
  const auto processes = static_cast<double>(job.step_ms.size());
  return 2 * (processes - 1) / processes * time_share * job.model_mb;
}

}  // namespace

void JobMeasurement::SetBuckets(const std::vector<double>& sizes) {
  buckets = static_cast<int64_t>(sizes.size());
  const double last = *std::max_element(sizes.end() - std::min<int64_t>(buckets, 2), sizes.end());
  last_bucket_share = last / std::accumulate(sizes.begin(), sizes.end(), 0.0);
}

double JobMeasurement::FastestStepMs() const {
  return *std::min_element(step_ms.begin(), step_ms.end());
}

double JobMeasurement::SlowestStepMs() const {
  return *std::max_element(step_ms.begin(), step_ms.end());
}

double JobMeasurement::StepsApartPerMs() const {
  double steps = 0;
  for (const double ms : step_ms) steps += 1 / ms;
  return steps;
}

double JobMeasurement::AllReduceWaitMs(double time_share) const {
  const double transfer_ms = UplinkMb(*this, time_share) * ms_per_mb;
  const double hidden_ms = overlap_share * SlowestStepMs();
  return latency_ms + std::max(transfer_ms - hidden_ms, last_bucket_share * transfer_ms);
}

double JobMeasurement::MsPerMbFromWait(double wait_ms, double time_share) const {
  const double mb = UplinkMb(*this, time_share);
  const double exposed_ms = wait_ms - latency_ms;
  if (mb <= 0 || exposed_ms <= 0) return 0;
  const double hidden_ms = overlap_share * SlowestStepMs();
  return std::min(exposed_ms + hidden_ms, exposed_ms / last_bucket_share) / mb;
}

}  // namespace starling
