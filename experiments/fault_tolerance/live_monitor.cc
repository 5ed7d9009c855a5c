#include "experiments/fault_tolerance/live_monitor.h"

#include <algorithm>
#include <utility>

#include "comm/streams.h"
#include "core/clock.h"
#include "core/status.h"
#include "experiments/training/run/run_files.h"

namespace starling {
namespace {

constexpr size_t kReportBatchBytes = 60 << 10;  // The transport copies so much at once.
constexpr double kReportBatchSeconds = 0.02;
constexpr double kHeartbeatSeconds = 0.5;

}  // namespace

LiveMonitor::LiveMonitor(Plan* plan, Progress* progress, MembershipAgent* agent,
                         MonitorOptions options)
    : Monitor(plan, progress, {}, std::move(options)),
      agent_(agent),
      worker_(agent->options().name.site) {
  options_.timeline = [this](const std::string& events) {
    const std::lock_guard<std::mutex> lock(trace_mutex_);
    if (static_cast<int64_t>(trace_.size()) < kTimelineBytes / plan_->config.workers())
      trace_ += events;
  };
}

std::string LiveMonitor::TakeTrace() {
  const std::lock_guard<std::mutex> lock(trace_mutex_);
  return std::exchange(trace_, {});
}

absl::Status LiveMonitor::Report(int worker, int64_t step, const StepReport& report) {
  if (writes_) {
    RETURN_IF_ERROR(Monitor::Report(worker, step, report));
  } else {
    reports_.push_back(Encode(worker, step, report));
    report_seconds_.push_back(clock_.wall_seconds());
  }
  return WallClock().NowSeconds() < next_exchange_ ? absl::OkStatus() : ExchangeReports();
}

absl::Status LiveMonitor::ExchangeReports() {
  const double now = WallClock().NowSeconds();
  next_exchange_ = now + kReportBatchSeconds;
  const MembershipAgent::View view = agent_->CurrentView();
  if (view.link == nullptr || !view.is_applied) return absl::OkStatus();
  if (link_ != view.link) {
    inboxes_.clear();
    sent_ = 0;
    link_ = view.link;
  }
  // Between two mixings no other message shows that a slow worker lives.
  if (plan_->config.mixing().every_steps() > 1 && now >= next_heartbeat_) {
    next_heartbeat_ = now + kHeartbeatSeconds;
    for (const int other : view.entry->change().worker()) {
      if (other != worker_) link_->Start({{other, {kProgressStream}, {}}}, {});
    }
  }
  for (const int other : view.entry->change().worker()) {
    if (writes_ && other != worker_) RETURN_IF_ERROR(ReceiveReports(other, &inboxes_[other]));
  }
  RunMessage::Steps batch;
  for (size_t bytes = 0; sent_reports_ < reports_.size(); ++sent_reports_) {
    bytes += reports_[sent_reports_].ByteSizeLong() + 4;
    if (bytes > kReportBatchBytes) break;
    *batch.add_step() = reports_[sent_reports_];
  }
  std::string bytes = batch.SerializeAsString();
  const Buffer message{bytes.data(), static_cast<int64_t>(bytes.size()), DType::kByte};
  if (!bytes.empty()) {
    link_->Start({{coordinator_, {kReportStream, sent_}, message}}, {});
    ++sent_;
  }
  return absl::OkStatus();
}

absl::Status LiveMonitor::ReceiveReports(int worker, Inbox* inbox) {
  inbox->bytes.resize(kReportBatchBytes);
  for (;; inbox->next = nullptr) {
    if (inbox->next == nullptr) {
      const Buffer room{inbox->bytes.data(), kReportBatchBytes, DType::kByte};
      inbox->next = link_->Start({}, {{worker, {kReportStream, inbox->taken}, room}});
      ++inbox->taken;
    }
    if (!inbox->next->Done() || !inbox->next->Wait().ok()) return absl::OkStatus();
    RunMessage::Steps batch;
    batch.ParseFromArray(inbox->bytes.data(), static_cast<int>(inbox->next->arrivals()[0].count));
    for (const RunMessage::Step& report : batch.step()) RETURN_IF_ERROR(Take(report));
  }
}

absl::Status LiveMonitor::Take(const RunMessage::Step& report) {
  if (report.step() != NextReportStepOf(report.worker())) return absl::OkStatus();
  return Monitor::Report(report.worker(), report.step(), Decode(report));
}

absl::Status LiveMonitor::Record(const Measurement& measurement) {
  if (!writes_) {
    measurements_.push_back(measurement);
    return absl::OkStatus();
  }
  return measurement.evaluation ? Monitor::ReportEvaluation(measurement.step, measurement.split,
                                                            *measurement.evaluation)
                                : Monitor::ReportConsensus(measurement.step, measurement.distance);
}

absl::Status LiveMonitor::ReportConsensus(int64_t step, double distance) {
  return Record({step, clock_.wall_seconds(), distance});
}

absl::Status LiveMonitor::ReportEvaluation(int64_t step, Split split,
                                           const Evaluation& evaluation) {
  return Record({step, clock_.wall_seconds(), 0, split, evaluation});
}

void LiveMonitor::TakeOver(std::vector<std::unique_ptr<MetricSink>> sinks,
                           std::unique_ptr<DigestTrailWriter> digests) {
  sinks_ = std::move(sinks);
  digests_ = std::move(digests);
  options_.digests = digests_.get();
  writes_ = true;
}

int64_t LiveMonitor::NextReportStepOf(int worker) const {
  return outcome_.steps() + static_cast<int64_t>(reported_[worker].size());
}

std::string LiveMonitor::ReportsFrom(int64_t step) const {
  RunMessage::Steps reports;
  for (const RunMessage::Step& report : reports_) {
    if (report.step() >= step) *reports.add_step() = report;
  }
  return reports.SerializeAsString();
}

absl::Status LiveMonitor::CompleteUpTo(int64_t step, const std::vector<std::string>& reports) {
  std::vector<RunMessage::Steps> journals(reports.size());
  for (size_t i = 0; i < reports.size(); ++i) journals[i].ParseFromString(reports[i]);
  auto measurement = measurements_.begin();
  for (int64_t next = outcome_.steps();; ++next) {
    for (; measurement != measurements_.end() && measurement->step <= next; ++measurement) {
      backdated_ = measurement->wall_seconds;
      RETURN_IF_ERROR(Record(*measurement));
    }
    if (next >= step) break;
    if (!reports_.empty()) backdated_ = report_seconds_[next - reports_[0].step()];
    for (const RunMessage::Steps& journal : journals) {
      const int64_t index = journal.step().empty() ? -1 : next - journal.step(0).step();
      if (index >= 0 && index < journal.step_size())
        RETURN_IF_ERROR(Take(journal.step(static_cast<int>(index))));
    }
    const std::lock_guard<std::mutex> lock(mutex_);
    while (outcome_.steps() <= next && AllReported()) RETURN_IF_ERROR(CompleteStep());
    if (outcome_.steps() <= next) return absl::InternalError("a report of a step is missing");
  }
  backdated_.reset();
  for (auto& ahead : reported_) ahead.clear();  // A lost worker may have made further steps.
  ClearJournal();
  return absl::OkStatus();
}

void LiveMonitor::SetTotals(const RunMessage::Totals& totals) {
  RunMessage message;
  *message.mutable_totals() = totals;
  OnMessage(totals.worker(), message.SerializeAsString());
}

void LiveMonitor::ClearJournal() {
  reports_.clear();
  report_seconds_.clear();
  measurements_.clear();
  sent_reports_ = 0;
}

}  // namespace starling
