#include "experiments/monitor/time_ledger.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "core/quantiles.h"
#include "core/status.h"

namespace starling {
namespace {

double WaitOf(const PhaseSeconds& phases) { return phases[static_cast<int>(Phase::kWait)]; }

double ComputeOf(const PhaseSeconds& phases) {
  return std::accumulate(phases.begin(), phases.end(), 0.0) - WaitOf(phases) -
         phases[static_cast<int>(Phase::kOutside)];
}

WorkerTotals Sum(WorkerTotals a, const WorkerTotals& b) {
  const std::vector<int64_t>& more = b.bytes_by_destination;
  a.bytes_by_destination.resize(std::max(a.bytes_by_destination.size(), more.size()));
  for (size_t to = 0; to < more.size(); ++to) a.bytes_by_destination[to] += more[to];
  a.communication_seconds += b.communication_seconds;
  return a;
}

// Shows one row for each worker that has totals: its rank, its seconds, and its bytes to each
// worker. Formats 1 and 2 have no rows.
absl::Status VisitTotals(absl::string_view name, std::vector<WorkerTotals>* all,
                         StateVisitor* visitor) {
  const size_t workers = all->size(), width = workers + 2;
  std::vector<double> rows;
  for (size_t worker = 0; worker < workers; ++worker) {
    const auto& [bytes, seconds] = (*all)[worker];
    if (bytes.size() != workers) continue;
    rows.insert(rows.end(), {static_cast<double>(worker), seconds});
    rows.insert(rows.end(), bytes.begin(), bytes.end());
  }
  const absl::Status status = VisitVector(name, &rows, visitor);
  if (!status.ok()) return absl::IsDataLoss(status) ? absl::OkStatus() : status;
  for (size_t begin = 0; begin + width <= rows.size(); begin += width) {
    const double* const row = &rows[begin];
    all->at(static_cast<size_t>(row[0])) = {{row + 2, row + width}, row[1]};
  }
  return absl::OkStatus();
}

}  // namespace

void TimeLedger::AddStep(int worker, const PhaseSeconds& phases, bool sits_out) {
  for (int phase = 0; phase < kPhases; ++phase) phases_[worker][phase] += phases[phase];
  if (!sits_out) return;
  ++sat_out_[worker].steps;
  sat_out_[worker].compute_seconds += ComputeOf(phases);
}

void TimeLedger::EndStep(double seconds) { step_ms_.push_back(static_cast<float>(seconds * 1e3)); }

void TimeLedger::CarryOver(int worker) {
  carried_[worker] = Sum(std::exchange(totals_[worker], {}), carried_[worker]);
}

absl::Status TimeLedger::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(VisitTotals("worker_totals", &totals_, visitor));
  RETURN_IF_ERROR(VisitTotals("carried_totals", &carried_, visitor));
  RETURN_IF_ERROR(VisitVector("phase_seconds", &phases_, visitor));
  const absl::Status status = VisitVector("sat_out", &sat_out_, visitor);
  if (!absl::IsDataLoss(status)) RETURN_IF_ERROR(status);  // Formats 1 to 3 lack it.
  sat_out_.resize(phases_.size());
  return VisitVector("step_ms", &step_ms_, visitor);
}

TimeSplit TimeLedger::Split() const {
  TimeSplit split;
  const double steps = std::max<double>(1, static_cast<double>(step_ms_.size()));
  const int workers = static_cast<int>(phases_.size());
  split.step_ms = step_ms_;
  split.step_ms_mean = std::accumulate(step_ms_.begin(), step_ms_.end(), 0.0) / steps;
  split.step_ms_p50 = Percentile(step_ms_, 0.5);
  split.step_ms_p99 = Percentile(step_ms_, 0.99);
  double waiting = 0, communicating = 0;
  for (int worker = 0; worker < workers; ++worker) {
    PhaseSeconds ms{};
    for (int phase = 0; phase < kPhases; ++phase) {
      ms[phase] = phases_[worker][phase] * 1e3 / steps;
      split.phase_ms[phase] += ms[phase] / workers;
    }
    split.worker_phase_ms.push_back(ms);
    waiting += WaitOf(phases_[worker]);
    const auto [bytes, seconds] = Sum(totals_[worker], carried_[worker]);
    communicating += seconds;
    for (int to = 0; to < static_cast<int>(bytes.size()); ++to) {
      if (bytes[to] > 0) split.links.push_back({worker, to, bytes[to]});
    }
  }
  split.exposed_comm_ms = WaitOf(split.phase_ms);
  split.overlap_fraction =
      communicating > 0 ? std::clamp(1 - waiting / communicating, 0.0, 1.0) : NAN;

  std::vector<float> compute;
  std::vector<int> trained;  // the workers that `compute` is about
  for (int worker = 0; worker < workers; ++worker) {
    const SatOut& sat_out = sat_out_[worker];
    if (sat_out.steps >= steps) continue;
    double ms = ComputeOf(split.worker_phase_ms[worker]);
    if (sat_out.steps > 0) {
      ms = (ms * steps - sat_out.compute_seconds * 1e3) / (steps - sat_out.steps);
    }
    compute.push_back(static_cast<float>(ms));
    trained.push_back(worker);
  }
  if (trained.empty()) return split;
  const auto slowest = std::max_element(compute.begin(), compute.end());
  split.slowest.worker = trained[slowest - compute.begin()];
  split.slowest.compute_ms = *slowest;
  split.slowest.median_compute_ms = Percentile(compute, 0.5);
  if (workers > 1) {
    const double own = WaitOf(split.worker_phase_ms[split.slowest.worker]);
    const double others = (split.exposed_comm_ms * workers - own) / (workers - 1);
    split.slowest.others_wait_ms = std::max(0.0, others - own);
  }
  return split;
}

}  // namespace starling
