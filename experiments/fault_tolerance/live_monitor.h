// Metric collection that survives the failure of the coordinator.
//
// Each member journals its own reports and the common measurements since the last snapshot of the
// record (live_record.h). It also sends its reports to the coordinator, which alone records and
// shows them. If a membership change loses some, the coordinator recovers them from the journals. A
// new coordinator replays the journals in full.
#ifndef EXPERIMENTS_FAULT_TOLERANCE_LIVE_MONITOR_H_
#define EXPERIMENTS_FAULT_TOLERANCE_LIVE_MONITOR_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/live/membership_agent.h"
#include "experiments/monitor/monitor.h"

namespace starling {

// A Monitor that journals a member's metrics and forwards them to the current coordinator.
class LiveMonitor final : public Monitor {
 public:
  // Nothing is owned. `plan` gets the history of the run.
  LiveMonitor(Plan* plan, Progress* progress, MembershipAgent* agent, MonitorOptions options);

  bool has_processes() const override { return true; }
  absl::Status Report(int worker, int64_t step, const StepReport& report) override;
  absl::Status ReportConsensus(int64_t step, double distance) override;
  absl::Status ReportEvaluation(int64_t step, Split split, const Evaluation& evaluation) override;

  // RequestStop proposes a stop to the members, and Stop follows once they agree on its step.
  void RequestStop(StopReason reason) override {
    agent_->RequestStop(static_cast<int>(reason) + 1);
  }
  void Stop(StopReason reason) { Monitor::RequestStop(reason); }

  void Abandon() { agent_->Stop(); }  // The run then starts again from a checkpoint.

  // Makes this the coordinator's monitor, which continues from the last snapshot.
  void TakeOver(std::vector<std::unique_ptr<MetricSink>> sinks,
                std::unique_ptr<DigestTrailWriter> digests);
  void SetCoordinator(int worker) { coordinator_ = worker; }
  bool writes() const { return writes_; }

  int64_t NextReportStepOf(int worker) const;
  std::string ReportsFrom(int64_t step) const;
  std::string TakeTrace();

  // In the coordinator, completes all steps before `step` with what ReportsFrom has returned.
  absl::Status CompleteUpTo(int64_t step, const std::vector<std::string>& reports);
  void SetTotals(const RunMessage::Totals& totals);

  void ClearJournal();

 private:
  // A journaled evaluation or consensus distance.
  struct Measurement {
    int64_t step = 0;
    double wall_seconds = 0;
    double distance = 0;
    Split split = Split::kValidation;
    std::optional<Evaluation> evaluation = std::nullopt;  // or else the distance
  };

  // The pending receive of one worker's reports.
  struct Inbox {
    int64_t taken = 0;
    std::string bytes;
    std::unique_ptr<Work> next;
  };

  absl::Status Record(const Measurement& measurement);
  absl::Status Take(const RunMessage::Step& report);
  absl::Status ExchangeReports();
  absl::Status ReceiveReports(int worker, Inbox* inbox);

  MembershipAgent* const agent_;
  const int worker_;
  int coordinator_ = -1;
  bool writes_ = false;
  std::unique_ptr<DigestTrailWriter> digests_;

  std::vector<RunMessage::Step> reports_;
  std::vector<double> report_seconds_;     // on the run's clock
  std::vector<Measurement> measurements_;  // that this monitor has not recorded
  size_t sent_reports_ = 0;                // how many of `reports_` were sent

  std::shared_ptr<LiveLink> link_;
  int64_t sent_ = 0;              // messages sent on `link_`
  std::map<int, Inbox> inboxes_;  // by worker
  double next_exchange_ = 0;
  double next_heartbeat_ = 0;

  std::mutex trace_mutex_;
  std::string trace_;
};

}  // namespace starling

#endif  // EXPERIMENTS_FAULT_TOLERANCE_LIVE_MONITOR_H_
