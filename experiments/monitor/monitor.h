// The monitor watches over a run: the workers report their steps to it, and it records metrics,
// shows progress and ends the run for all workers at the same step.
//
// In a run of several processes each process has a monitor. The reports of all workers travel to
// the monitor of process 0, the lead, which alone writes and shows anything.
#ifndef EXPERIMENTS_MONITOR_MONITOR_H_
#define EXPERIMENTS_MONITOR_MONITOR_H_

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "comm/processes/process_group.h"
#include "comm/recorder.h"
#include "core/state.h"
#include "experiments/monitor/hang_report.h"
#include "experiments/monitor/method_log.h"
#include "experiments/monitor/outcome.h"
#include "experiments/monitor/progress.h"
#include "experiments/monitor/recent_steps.h"
#include "experiments/monitor/run_clock.h"
#include "experiments/monitor/run_message.pb.h"
#include "experiments/monitor/step_report.h"
#include "experiments/monitor/stop_agreement.h"
#include "experiments/plan/plan.h"
#include "experiments/record/digest_trail.h"
#include "experiments/record/lap_log.h"
#include "experiments/record/metrics.h"
#include "experiments/record/run_result.h"
#include "optim/round_conditions.h"

namespace starling {

struct MonitorOptions {
  // The processes of the run. Not owned; null if this process is the only one.
  ProcessGroup* group = nullptr;

  // Where the run ends at the latest, equal in all processes. With such an end neither
  // train.max_seconds nor a loss that is not finite ends the run earlier.
  std::optional<PlannedEnd> end;

  // Called once if the run of several processes fails, as soon as this process knows why, which is
  // before its workers end.
  std::function<void(const absl::Status& reason)> failed;

  // Whether the workers of this process record their phases and exchanges for a timeline.
  bool record_timeline = false;

  // The rest is for the lead only. `timeline` receives what the workers of all processes have
  // recorded, `digests` the digests that they report, and `laps` how many steps they make in each
  // lap. These two are not owned. `publish_page` shows a page about who waits for whom.
  Recorder::TraceSink timeline;
  DigestTrailWriter* digests = nullptr;
  LapWriter* laps = nullptr;
  std::function<void(const std::string& page)> publish_page;
};

// Returns what a worker has sent so far, with `overhead`, as it travels to the lead.
RunMessage::Totals TotalsOf(const Communicator& comm, const OverheadBytes& overhead);

// Thread-safe. All workers of a process share one monitor.
class Monitor {
 public:
  // `plan` and `progress` are not owned. The sinks receive their records in order of steps.
  Monitor(const Plan* plan, Progress* progress, std::vector<std::unique_ptr<MetricSink>> sinks,
          MonitorOptions options = {});
  virtual ~Monitor();

  // A worker of this process calls Attach before its first step and Detach after its last one.
  // `comm` must live until then.
  void Attach(Communicator* comm);
  void Detach(Communicator* comm);

  // A worker calls this when it ends or leaves. `overhead` is what nobody has reported yet.
  void ReportTotals(const Communicator& comm, const OverheadBytes& overhead);

  // Adds what all workers have sent since they last reported it. Called in the lead, before Settle.
  void AddOverhead(const OverheadBytes& overhead);

  // Called in the lead after restoring, for a worker that is away and so counts from 0 again.
  // `saved` are its totals if the checkpoint has a file of it.
  void CarryOver(int worker, std::optional<WorkerTotals> saved);

  virtual bool has_processes() const { return options_.group != nullptr; }
  int64_t report_bytes() const { return report_bytes_; }  // that this process has sent to the lead

  // Every worker calls this before each step. Returns false if the run ends before this step; then
  // it does so for all workers. With train.sync_seconds it is called before each lap, where `step`
  // is the position of the run (experiments/plan/pace/position.h).
  bool Enter(int worker, int64_t step);

  // Has all workers end the lap that began at position `step` with the next step that they begin.
  void EndLap(int64_t step) { stop_.EndLap(step); }

  // Returns whether the lap that began at position `step` shall end, because somebody has called
  // EndLap or because the run ends.
  bool LapEnds(int64_t step);

  // Every worker calls this after each step, or after each lap. A loss that is not finite ends the
  // run. Returns the error of a metric sink that could not record what was reported. Reports of
  // other processes travel to the lead together, some milliseconds later.
  virtual absl::Status Report(int worker, int64_t step, const StepReport& report);

  // Says, before the first step, that workers report only the steps for which they are sampled.
  void ExpectOnlySampledWorkers();

  // Sends the reports that have not left yet. Every worker calls this before it waits for anything
  // but the exchanges of a step, because the lead may wait for its reports.
  void SendReports();

  // The first living worker reports measurements of all workers together, made after `step` steps.
  virtual absl::Status ReportConsensus(int64_t step, double distance);
  virtual absl::Status ReportEvaluation(int64_t step, Split split, const Evaluation& evaluation);

  // Prepares a checkpoint after `step` steps. The first living worker calls it before it begins the
  // next step. Waits until all workers have reported these steps and all records are on the disk.
  // Returns, by the name of each sink, where its records end. If the run fails meanwhile, returns
  // the reason.
  absl::StatusOr<std::map<std::string, std::string>> Settle(int64_t step);

  // Saves or restores the running totals, so that a resumed run continues its metrics. Called in
  // the lead: for saving after Settle, for restoring before the workers begin.
  absl::Status VisitState(StateVisitor* visitor);

  // Ends the run after the steps under way, so that all workers make the same number of steps.
  virtual void RequestStop(StopReason reason = StopReason::kRequested) { stop_.Request(reason); }

  // Publishes a page about who waits for whom, which begins with `reason`. Takes up to 5 s.
  void WriteHangReport(const std::string& reason) { hang_report_.Write(reason); }

  // The same after an exchange of `worker` has timed out. Adds to the error who has caused it.
  absl::Status ExplainTimeout(int worker, const absl::Status& timeout) {
    return hang_report_.Explain(worker, timeout);
  }

  // Whether train.max_seconds has ended the run. That is an end as planned, unlike a requested
  // stop. Once Enter has returned false, all workers get the same answer.
  bool out_of_time() const { return stop_.reason() == StopReason::kOutOfTime; }

  // Whether the run stops only to readmit a worker. All get the same answer, as above.
  bool readmits() const { return stop_.reason() == StopReason::kNextEra; }

  // How many steps this process knows to be made by all workers.
  int64_t steps_made() const { return std::max<int64_t>(stop_.last_begun(), 0); }

  // What the run has come to so far. The test evaluation and the digest of the state are left out,
  // because the monitor does not know them. Complete in the lead only.
  RunResult Result() const;

  // Records the last steps, if no record covers them yet, and waits for the disk. Called once
  // training has ended.
  absl::Status Flush();

 protected:
  bool leads() const { return options_.group == nullptr || options_.group->process() == 0; }
  void SendReportsLocked();  // with unsent_mutex_ held
  void StopIfOutOfTime();
  void OnFailure();
  void OnMessage(int from, const std::string& bytes);

  // All that follows is called with mutex_ held.
  std::vector<int> Reporters() const;
  bool AllReported() const;     // whether the first step or lap that has not ended is complete
  absl::Status CompleteStep();  // ends that step or lap
  absl::Status RecordSteps();   // that have ended since the last record
  double ExamplesPerSecond(const StepMeans& steps) const;
  MetricRecord RecordAfter(int64_t step) const;
  absl::Status Emit(MetricRecord record);

  const Plan* plan_;
  Progress* progress_;
  std::vector<std::unique_ptr<MetricSink>> sinks_;
  MonitorOptions options_;
  StopAgreement stop_;
  HangReport hang_report_;

  std::mutex unsent_mutex_;  // guards the next two, which only processes behind the lead use
  RunMessage unsent_;        // reports
  double sent_seconds_ = 0;  // when the last ones left
  std::atomic<int64_t> report_bytes_ = 0;

  mutable std::mutex mutex_;
  std::condition_variable changed_;               // notified when a step ends, or the run fails
  std::vector<std::deque<StepReport>> reported_;  // by worker, of steps that have not ended
  std::unique_ptr<RoundConditions> samples_;      // null if all workers report
  mutable struct {
    int64_t step = -1;
    int worker = 0;
  } awaited_;  // a report that was missing at the last look
  Outcome outcome_;
  RecentSteps recent_;
  MethodLog method_log_;
  RunClock clock_;
  std::optional<double> backdated_;  // the wall seconds of records that are made up for
  double rest_ = 0;                  // what the laps come to beyond whole steps (Advance)
  std::vector<int64_t> lap_steps_;   // of each worker in the last lap; empty before the first
  int attached_ = 0;                 // workers of this process that are training
  bool time_only_ = false;           // the workers compute nothing, so there are no losses
  bool has_distance_ = false;        // the workers' distance was measured in this session
  bool failed_ = false;              // another process has failed or died
  absl::Status remote_error_;        // of recording what another process has reported
};

}  // namespace starling

#endif  // EXPERIMENTS_MONITOR_MONITOR_H_
