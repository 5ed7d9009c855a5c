#include "cluster/auto_controller.h"

#include <algorithm>
#include <utility>

namespace starling {
namespace {

// Processor time alone is no reason to send less: the wait or the transfer must have this share.
constexpr double kLeastWait = 1 - kMostTimeOfNarrower;
constexpr double kLeastTransfer = 0.3;

constexpr double kClearGain = 1.5;       // the factor on the speed-up that an early change needs
constexpr double kWaitGrowth = 2;        // The probe is repeated once the wait has grown so much.
constexpr double kMostWaitOverLink = 2;  // The rest of a wait is put down to the processor.

// While gradients are quantized, probes take at most this share of the time.
constexpr double kShareOfProbes = 1.0 / 400;
constexpr double kLeastMsBetweenProbes = 1e4;

// Local steps are final, so the link must stay slow for a share of the run so far, within limits.
constexpr double kShareOfRunBeforeLocalSteps = 0.1;
constexpr double kLeastMsBeforeLocalSteps = 1e4;
constexpr double kMostMsBeforeLocalSteps = 6e5;
constexpr int kFewestSlowWindows = 2;

bool IsRunning(const MethodPrediction& candidate, const AutoJob& job) {
  if (job.bits > 0) return candidate.bits == job.bits;
  return candidate.method == (job.is_bfloat16 ? kBfloat16Method : kExactMethod);
}

// Returns the candidates that the job can take, and their predictions.
std::pair<std::vector<MethodCandidate>, std::vector<MethodPrediction>> UsableCandidates(
    const JobMeasurement& times, const AutoJob& job) {
  std::vector<MethodCandidate> candidates;
  std::vector<MethodPrediction> predictions;
  for (MethodCandidate& candidate : CandidatesOfAuto(times, job.model, job.recipe)) {
    MethodPrediction prediction = candidate(times);
    if (prediction.bits > 0 && !job.may_quantize) continue;
    candidates.push_back(std::move(candidate));
    predictions.push_back(std::move(prediction));
  }
  return {std::move(candidates), std::move(predictions)};
}

}  // namespace

std::optional<Waits> AutoController::AddTimes(const std::vector<StepTiming>& by_process,
                                              int64_t steps) {
  std::optional<Waits> waits = window_.Add(by_process, steps);
  if (waits && waits->kind == WindowKind::kLater) ms_since_probe_ += waits->window_ms;
  return waits;
}

bool AutoController::NeedsProbe(const Waits& waits, const AutoJob& job) {
  const bool has_grown = waits.wait_ms > kWaitGrowth * usual_wait_ms_;
  if (job.bits > 0) {
    if (!probe_ || (has_grown && waits.share() >= kLeastWait)) return true;
    return ms_since_probe_ >= std::max(probe_->spent_ms / kShareOfProbes, kLeastMsBetweenProbes);
  }
  if (has_grown) probe_.reset();
  return !probe_ && DueChange(Judge(waits, job), waits, job).has_value();
}

void AutoController::AddProbe(const LinkProbe& probe) {
  probe_ = probe;
  ms_since_probe_ = 0;
  usual_wait_ms_ = kUnknown;
}

AutoDecision AutoController::Decide(const Waits& waits, const AutoJob& job) {
  if (usual_wait_ms_ == kUnknown) usual_wait_ms_ = waits.wait_ms;
  Verdict verdict = Judge(waits, job);
  AutoDecision decision;
  decision.running = verdict.running;
  decision.best_all_reduce = verdict.all_reduce;
  if (verdict.chosen.timetable) {
    decision.local_steps = verdict.chosen;
    decision.restraint = RestraintOf(waits, job);
    const bool may_leave = probe_ && !probe_->rules_out_local_steps && job.allows_local_steps;
    if (!may_leave || has_postponed_local_steps_) verdict = verdict.WithoutLocalSteps();
  }
  std::optional<Verdict> due = probe_ ? DueChange(verdict, waits, job) : std::nullopt;
  if (waits.kind == WindowKind::kLater) {
    if (!due) ForgetSlowWindows();
    decision.is_pending = due.has_value();
    if (due) due = LastingChange(*due, waits);
  }
  if (due && due->chosen.timetable && job.is_in_join) {
    has_postponed_local_steps_ = true;
    decision.restraint = Restraint::kInJoin;
    verdict = due->WithoutLocalSteps();
    due = verdict.Stays() ? std::nullopt : std::optional(verdict);
  }
  decision.best = due ? due->chosen : verdict.chosen;
  if (due) {
    decision.changes = true;
    decision.is_pending = false;
    is_provisional_ = waits.kind == WindowKind::kEarly;
    usual_wait_ms_ = kUnknown;
    window_.Restart();
    ForgetSlowWindows();
  }
  return decision;
}

// Returns what to tell a job for which local steps are predicted to be best.
Restraint AutoController::RestraintOf(const Waits& waits, const AutoJob& job) const {
  if (!probe_ || has_postponed_local_steps_) return Restraint::kNone;
  if (probe_->rules_out_local_steps) return Restraint::kRuledOut;
  const bool is_certain = waits.kind != WindowKind::kEarly && IsLinkSlow(waits, job);
  return !job.allows_local_steps && is_certain ? Restraint::kNotAllowed : Restraint::kNone;
}

std::optional<AutoController::Verdict> AutoController::DueChange(Verdict verdict,
                                                                 const Waits& waits,
                                                                 const AutoJob& job) const {
  if (waits.kind == WindowKind::kEarly) {
    if (verdict.chosen.speedup < kClearGain * verdict.all_reduce.speedup) {
      verdict = verdict.WithoutLocalSteps();
    }
    if (verdict.chosen.speedup < kClearGain * verdict.running.speedup) return std::nullopt;
  }
  if (verdict.Stays()) return std::nullopt;
  const bool sends_more = verdict.is_wider && !verdict.chosen.timetable;
  if (sends_more || IsLinkSlow(waits, job)) return verdict;
  return std::nullopt;
}

// Counts a later window in which `due` would have paid, and returns the change once that has
// lasted. A link that has just become slow gets fewer bits first, and local steps later.
std::optional<AutoController::Verdict> AutoController::LastingChange(Verdict due,
                                                                     const Waits& waits) {
  if (!due.WithoutLocalSteps().Stays()) due = due.WithoutLocalSteps();
  ++slow_windows_;
  slow_ms_ += waits.window_ms;
  const double needed_ms = std::clamp(kShareOfRunBeforeLocalSteps * (window_.run_ms() - slow_ms_),
                                      kLeastMsBeforeLocalSteps, kMostMsBeforeLocalSteps);
  const bool is_long = slow_ms_ >= needed_ms || !due.chosen.timetable;
  if (slow_windows_ >= kFewestSlowWindows && is_long) return due;
  return std::nullopt;
}

void AutoController::ForgetSlowWindows() {
  slow_windows_ = 0;
  slow_ms_ = 0;
}

// Returns whether the link explains a notable wait. Before a probe, it may.
bool AutoController::IsLinkSlow(const Waits& waits, const AutoJob& job) const {
  if (!probe_) return true;
  const double item_bytes = job.bits > 0 ? job.bits / 8.0 : job.model.item_bytes;
  const double sent_mb = waits.reductions * job.model.parameters * item_bytes / 1e6;
  const double transfer_ms = probe_->ms_per_mb * sent_mb;
  const double messages = waits.reductions * static_cast<double>(job.bucket_bytes.size());
  if (waits.wait_ms > kMostWaitOverLink * (messages * probe_->latency_ms + transfer_ms)) {
    return false;
  }
  return waits.share() >= kLeastWait || transfer_ms >= kLeastTransfer * waits.compute_ms;
}

// Describes the job as it would run under exact all-reduce.
JobMeasurement AutoController::Measure(const Waits& waits, const AutoJob& job) {
  const double slowest_ms = *std::max_element(waits.alone_ms.begin(), waits.alone_ms.end());
  const double lost_ms = std::max(0.0, waits.compute_ms - slowest_ms);
  const double work_ms = std::min(waits.work_ms, lost_ms);
  if (job.bits == 0 && !job.is_bfloat16) exact_work_ms_ = work_ms;
  if (job.bits == 0 || bucket_bytes_.empty()) {
    bucket_bytes_ = job.bucket_bytes;
    overlap_share_ = waits.overlap_ms / slowest_ms;
  }
  JobMeasurement times;
  times.step_ms = waits.alone_ms;
  times.may_idle.assign(job.node.size(), false);
  times.node = job.node;
  times.model_mb = waits.reductions * job.model.parameters * job.model.item_bytes / 1e6;
  times.run_steps = job.run_steps;
  times.reducer_ms = std::min(waits.reducer_ms, lost_ms - work_ms);
  times.overhead_ms = lost_ms - work_ms - times.reducer_ms;
  times.all_reduce_work_ms = exact_work_ms_;
  times.overlap_share = overlap_share_;
  times.SetBuckets(bucket_bytes_);
  times.may_merge_buckets = job.may_merge_buckets;
  if (probe_) {
    times.latency_ms = std::min(probe_->latency_ms, waits.wait_ms);
    times.node_time_share = probe_->node_time_share;
    // Such a script may hold on to its DDP, which other buckets would replace.
    if (probe_->rules_out_local_steps) times.may_merge_buckets = false;
  }
  times.ms_per_mb = MsPerMb(times, waits, job);
  return times;
}

double AutoController::MsPerMb(const JobMeasurement& times, const Waits& waits,
                               const AutoJob& job) {
  const double time_share = job.is_bfloat16 ? 2 / job.model.item_bytes : 1;
  const double from_wait = times.MsPerMbFromWait(waits.wait_ms, time_share);
  if (!probe_) return from_wait;
  const double ring_passes = 2 - 2 / static_cast<double>(job.node.size());
  const double of_probe = probe_->ms_per_mb / ring_passes;
  if (job.bits > 0) return std::max(rate_over_probe_, 1.0) * of_probe;
  rate_over_probe_ = std::min(from_wait / of_probe, kMostWaitOverLink);
  return rate_over_probe_ * of_probe;
}

AutoController::Verdict AutoController::Judge(const Waits& waits, const AutoJob& job) {
  JobMeasurement estimated = Measure(waits, job);
  const auto [candidates, predictions] = UsableCandidates(estimated, job);
  int running = 0;
  for (int i = 0; i < static_cast<int>(predictions.size()); ++i) {
    if (IsRunning(predictions[i], job)) running = i;
  }
  if (job.bits > 0) {
    const double work_ms =
        waits.compute_ms - estimated.SlowestStepMs() - estimated.overhead_ms - estimated.reducer_ms;
    quantized_excess_ms_ = work_ms - predictions[running].work_ms;
  }
  // Any method would also have the part of the wait that the prediction lacks.
  estimated.overhead_ms += std::max(0.0, waits.wait_ms - predictions[running].wait_ms);
  JobMeasurement measured = estimated;
  measured.quantized_excess_ms = quantized_excess_ms_;

  const int favoured = is_provisional_ && waits.kind == WindowKind::kFirst ? 0 : running;
  const MethodChoice choice = ChooseMethod(measured, candidates, favoured);
  std::vector<MethodCandidate> all_reduces = candidates;
  if (predictions.back().timetable) all_reduces.pop_back();
  const int all_reduce = ChooseMethod(measured, all_reduces, favoured).chosen;
  // The work of local steps is only estimated, so they must also beat the others' estimates.
  const bool may_leave =
      predictions[ChooseMethod(estimated, candidates, favoured).chosen].timetable.has_value();
  return {choice.predictions[running], choice.predictions[may_leave ? choice.chosen : all_reduce],
          choice.predictions[all_reduce], all_reduce < running};
}

}  // namespace starling
