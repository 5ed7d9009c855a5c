#include "cluster/wait_window.h"

#include <algorithm>
#include <utility>

namespace starling {
namespace {

constexpr double kShortestStepMs = 1e-3;  // The predictions divide by it.
constexpr size_t kFewestFirstSteps = 2;
constexpr size_t kFirstSteps = 7;  // The very first one has no period.

// A later window ends once it has both of these.
constexpr size_t kWindowSteps = 4;
constexpr double kWindowMs = 2e3;

// Takes the lower of two middle values, because disturbances only lengthen a time.
double LowMedian(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return values[(values.size() - 1) / 2];
}

}  // namespace

std::optional<Waits> WaitWindow::Add(const std::vector<StepTiming>& by_process, int64_t steps) {
  for (int process = 0; process < static_cast<int>(by_process.size()); ++process) {
    const StepTiming& times = by_process[process];
    if (times.number > 0) incomplete_[times.number][process] = times;
  }
  int64_t last_complete = 0;
  for (const auto& [number, reports] : incomplete_) {
    if (reports.size() < alone_ms_.size()) continue;
    AddStep(reports, steps);
    last_complete = number;
  }
  if (last_complete == 0) return std::nullopt;
  incomplete_.erase(incomplete_.begin(), incomplete_.upper_bound(last_complete));
  return is_first_ ? EndFirstWindow() : EndLaterWindow();
}

void WaitWindow::Restart() {
  incomplete_.clear();
  BeginWindow();
}

void WaitWindow::AddStep(const std::map<int, StepTiming>& by_process, int64_t steps) {
  const StepTiming* slowest = &by_process.begin()->second;
  for (const auto& [process, times] : by_process) {
    const double alone_ms =
        times.period_ms - times.wait_ms - times.work_ms - times.overhead_ms - times.reducer_ms;
    alone_ms_[process].push_back(std::max(alone_ms, kShortestStepMs));
    if (times.wait_ms < slowest->wait_ms) slowest = &times;
  }
  window_.push_back(*slowest);
  const double covered_ms = static_cast<double>(steps) * slowest->period_ms;
  window_ms_ += covered_ms;
  run_ms_ += covered_ms;
}

std::optional<Waits> WaitWindow::EndFirstWindow() {
  if (window_.size() < kFewestFirstSteps) return std::nullopt;
  double least_ms = window_.front().wait_ms;
  for (const StepTiming& step : window_) least_ms = std::min(least_ms, step.wait_ms);
  if (window_.size() < kFirstSteps) return Summarize(WindowKind::kEarly, least_ms);
  Waits waits = Summarize(WindowKind::kFirst, least_ms);
  BeginWindow();
  is_first_ = false;
  return waits;
}

std::optional<Waits> WaitWindow::EndLaterWindow() {
  if (window_.size() < kWindowSteps || window_ms_ < kWindowMs) return std::nullopt;
  Waits waits = Summarize(WindowKind::kLater, Typical(&StepTiming::wait_ms));
  BeginWindow();
  return waits;
}

double WaitWindow::Typical(double StepTiming::*part) const {
  std::vector<double> values;
  values.reserve(window_.size());
  for (const StepTiming& step : window_) values.push_back(step.*part);
  return LowMedian(std::move(values));
}

Waits WaitWindow::Summarize(WindowKind kind, double wait_ms) const {
  std::vector<double> compute_ms;
  compute_ms.reserve(window_.size());
  for (const StepTiming& step : window_) compute_ms.push_back(step.period_ms - step.wait_ms);
  Waits waits;
  waits.kind = kind;
  waits.compute_ms = std::max(LowMedian(std::move(compute_ms)), kShortestStepMs);
  waits.work_ms = Typical(&StepTiming::work_ms);
  waits.reducer_ms = Typical(&StepTiming::reducer_ms);
  for (const std::vector<double>& times : alone_ms_) waits.alone_ms.push_back(LowMedian(times));
  waits.wait_ms = wait_ms;
  waits.overlap_ms = Typical(&StepTiming::overlap_ms);
  waits.reductions = Typical(&StepTiming::reductions);
  waits.window_ms = window_ms_;
  return waits;
}

void WaitWindow::BeginWindow() {
  window_.clear();
  window_ms_ = 0;
  for (std::vector<double>& times : alone_ms_) times.clear();
}

}  // namespace starling
