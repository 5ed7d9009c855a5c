#include "experiments/monitor/monitor.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/compute_slots.h"
#include "comm/simulation.h"
#include "core/clock.h"
#include "core/status.h"
#include "experiments/plan/pace/position.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/own_models.h"
#include "experiments/record/target.h"

namespace starling {
namespace {

// Each message costs the time of several threads on both sides. So short steps share one.
constexpr double kReportSeconds = 0.02;

// Rounds to nanoseconds. Smaller digits of virtual time depend on what the process has simulated
// before.
double Rounded(double seconds) { return std::round(seconds * 1e9) / 1e9; }

// Returns the event that names a worker's row of the timeline.
std::string NameOfRow(const Plan& plan, int worker) {
  const std::string place =
      StagesOf(plan.config) == 1 ? "" : absl::StrCat(": ", plan.PlaceOf(worker).text());
  return absl::StrCat(R"({"ph":"M","pid":)", worker,
                      R"(,"name":"process_name","args":{"name":"worker )", worker, place,
                      "\"}},\n");
}

}  // namespace

Monitor::Monitor(const Plan* plan, Progress* progress,
                 std::vector<std::unique_ptr<MetricSink>> sinks, MonitorOptions options)
    : plan_(plan),
      progress_(progress),
      sinks_(std::move(sinks)),
      options_(std::move(options)),
      stop_(options_.group, plan->config.workers(), options_.end),
      hang_report_(options_.group, options_.publish_page),
      reported_(plan->config.workers()),
      outcome_(plan->config.workers(), plan->steps, plan->batches.steps_per_epoch) {
  if (options_.group == nullptr) return;
  options_.group->Listen([this](int from, const std::string& bytes) { OnMessage(from, bytes); });
  options_.group->WatchFailure([this] { OnFailure(); });
}

void Monitor::OnFailure() {
  if (options_.failed) options_.failed(options_.group->reason());
  {
    std::lock_guard<std::mutex> lock(mutex_);
    failed_ = true;
  }
  changed_.notify_all();
  stop_.Release();
}

Monitor::~Monitor() {
  if (options_.group == nullptr) return;
  options_.group->Listen(nullptr);
  options_.group->WatchFailure(nullptr);
}

void Monitor::Attach(Communicator* comm) {
  hang_report_.Attach(comm->rank(), &comm->recorder());
  const bool simulated = comm->simulation() != nullptr;
  {
    std::lock_guard<std::mutex> lock(mutex_);
    ++attached_;
    if (simulated) {
      clock_.Simulate(&comm->clock());
      time_only_ = comm->simulation()->time_only();
    }
  }
  if (!options_.record_timeline) return;
  // The times of all workers must fit together in the timeline. Different machines have only the
  // time of day in common.
  const double offset = simulated ? 0
                                  : absl::ToDoubleSeconds(absl::Now() - absl::UnixEpoch()) -
                                        comm->clock().NowSeconds();
  Recorder::TraceSink sink = options_.timeline;
  if (!leads()) {
    sink = [group = options_.group](std::string events) {
      RunMessage message;
      message.set_trace(std::move(events));
      group->Tell(0, message.SerializeAsString());
    };
  }
  sink(NameOfRow(*plan_, comm->rank()));
  comm->recorder().set_trace(std::move(sink), offset);
}

void Monitor::Detach(Communicator* comm) {
  hang_report_.Detach(comm->rank());
  comm->recorder().set_trace(nullptr);
  std::lock_guard<std::mutex> lock(mutex_);
  // Some end early, because they never return.
  if (leads() && --attached_ == 0) clock_.Simulate(nullptr);
}

RunMessage::Totals TotalsOf(const Communicator& comm, const OverheadBytes& overhead) {
  RunMessage::Totals told;
  told.set_worker(comm.rank());
  told.set_communication_seconds(comm.recorder().communication_seconds());
  for (int64_t bytes : comm.recorder().bytes_by_destination()) told.add_bytes_by_destination(bytes);
  told.set_measurement_bytes(overhead.measurement);
  told.set_checkpoint_bytes(overhead.checkpoints);
  told.set_control_bytes(overhead.control);
  return told;
}

void Monitor::ReportTotals(const Communicator& comm, const OverheadBytes& overhead) {
  const WorkerTotals totals{comm.recorder().bytes_by_destination(),
                            comm.recorder().communication_seconds()};
  if (leads()) {
    std::lock_guard<std::mutex> lock(mutex_);
    outcome_.AddOverhead(overhead);
    return outcome_.SetTotals(comm.rank(), totals);
  }
  SendReports();
  RunMessage message;
  *message.mutable_totals() = TotalsOf(comm, overhead);
  options_.group->Tell(0, message.SerializeAsString());
}

void Monitor::AddOverhead(const OverheadBytes& overhead) {
  std::lock_guard<std::mutex> lock(mutex_);
  outcome_.AddOverhead(overhead);
}

void Monitor::CarryOver(int worker, std::optional<WorkerTotals> saved) {
  std::lock_guard<std::mutex> lock(mutex_);
  if (saved) outcome_.SetTotals(worker, *std::move(saved));
  outcome_.CarryOver(worker);
}

void Monitor::OnMessage(int from, const std::string& bytes) {
  RunMessage message;
  if (!message.ParseFromString(bytes)) return;
  switch (message.kind_case()) {
    case RunMessage::kSteps: {
      absl::Status status;
      for (const RunMessage::Step& step : message.steps().step()) {
        status.Update(Report(step.worker(), step.step(), Decode(step)));
      }
      std::lock_guard<std::mutex> lock(mutex_);
      remote_error_.Update(status);
      changed_.notify_all();
      return;
    }
    case RunMessage::kTotals: {
      const RunMessage::Totals& told = message.totals();
      const auto& bytes = told.bytes_by_destination();
      std::lock_guard<std::mutex> lock(mutex_);
      outcome_.AddOverhead(
          {told.measurement_bytes(), told.checkpoint_bytes(), told.control_bytes()});
      return outcome_.SetTotals(told.worker(),
                                {{bytes.begin(), bytes.end()}, told.communication_seconds()});
    }
    case RunMessage::kTrace:
      if (options_.timeline) options_.timeline(message.trace());
      return;
    default:
      stop_.OnMessage(from, message);
      hang_report_.OnMessage(from, message);
  }
}

void Monitor::StopIfOutOfTime() {
  if (!leads() || !plan_->config.train().has_max_seconds() || options_.end) return;
  {
    std::lock_guard<std::mutex> lock(mutex_);
    const double seconds = clock_.sim_seconds().value_or(clock_.wall_seconds());
    if (seconds < plan_->config.train().max_seconds()) return;
  }
  RequestStop(StopReason::kOutOfTime);
}

bool Monitor::Enter(int worker, int64_t step) {
  StopIfOutOfTime();
  return stop_.Enter(worker, step);
}

bool Monitor::LapEnds(int64_t step) {
  {
    std::lock_guard<std::mutex> lock(mutex_);
    clock_.Tick();  // The last report can be a whole lap old.
  }
  StopIfOutOfTime();
  return stop_.LapEnds(step);
}

void Monitor::SendReports() {
  std::lock_guard<std::mutex> lock(unsent_mutex_);
  SendReportsLocked();
}

void Monitor::SendReportsLocked() {
  if (unsent_.steps().step().empty()) return;
  const std::string bytes = unsent_.SerializeAsString();
  report_bytes_ += static_cast<int64_t>(bytes.size());
  options_.group->Tell(0, bytes);
  unsent_.Clear();
  sent_seconds_ = WallClock().NowSeconds();
}

absl::Status Monitor::Report(int worker, int64_t step, const StepReport& report) {
  // Between two mixings no message shows that a slow worker lives.
  if (options_.group != nullptr &&
      (plan_->config.mixing().every_steps() > 1 || plan_->config.train().has_sync_seconds())) {
    options_.group->TellProgress();
  }
  if (!leads()) {
    std::lock_guard<std::mutex> lock(unsent_mutex_);
    *unsent_.mutable_steps()->add_step() = Encode(worker, step, report);
    const double now = WallClock().NowSeconds();
    if (now - sent_seconds_ >= kReportSeconds) SendReportsLocked();
    return absl::OkStatus();
  }
  const Faults& faults = plan_->config.faults();
  if (faults.change_size() > 0 &&
      !absl::c_linear_search(ReportersOf(faults, plan_->eras, step), worker)) {
    return absl::OkStatus();  // It is lost, and computes only until the others apply that.
  }
  std::unique_lock<std::mutex> lock(mutex_);
  clock_.Tick();
  const bool diverges = report.targets > 0 && outcome_.Diverges(worker, step, report.loss);
  reported_[worker].push_back(report);
  absl::Status status = remote_error_;
  while (status.ok() && AllReported()) status = CompleteStep();
  lock.unlock();
  if (diverges && !options_.end) RequestStop(StopReason::kDiverged);
  return status;
}

void Monitor::ExpectOnlySampledWorkers() {
  Worker all;
  all.count = plan_->config.workers();
  all.seed = plan_->config.seed();
  const std::lock_guard<std::mutex> lock(mutex_);
  if (samples_ == nullptr) samples_ = std::make_unique<RoundConditions>(plan_->conditions, all);
}

std::vector<int> Monitor::Reporters() const {
  const int64_t step = outcome_.steps();
  if (samples_ != nullptr) return samples_->Sampled(plan_->mixing_steps.MixingsBefore(step));
  return ReportersOf(plan_->config.faults(), plan_->eras, step);
}

bool Monitor::AllReported() const {
  // Listing all workers at each one's report would take time in the square of their number.
  const bool may_shrink =
      plan_->config.has_min_workers() || plan_->config.faults().change_size() > 0;
  if (!may_shrink && awaited_.step == outcome_.steps() && reported_[awaited_.worker].empty()) {
    return false;
  }
  const std::vector<int> living = Reporters();
  const auto missing = std::find_if(living.rbegin(), living.rend(),
                                    [this](int worker) { return reported_[worker].empty(); });
  if (missing == living.rend()) return !living.empty();
  awaited_ = {outcome_.steps(), *missing};
  return false;
}

absl::Status Monitor::CompleteStep() {
  const std::vector<int> living = Reporters();
  StepMeans means;
  means.lr = reported_[living[0]].front().lr;
  means.workers = static_cast<double>(living.size());
  int64_t most_targets = 0, made = 0;
  lap_steps_.assign(reported_.size(), 0);
  for (const int worker : living) {
    const StepReport& report = reported_[worker].front();
    most_targets = std::max(most_targets, report.targets);
    lap_steps_[worker] = report.steps;
    made += report.steps;
  }
  for (int worker = 0; samples_ != nullptr && worker < plan_->config.workers(); ++worker) {
    if (lap_steps_[worker] == 0) outcome_.AddSleptStep(worker);
  }
  const auto all_steps = static_cast<double>(made);  // of all workers together
  const int64_t before = outcome_.steps();
  const int64_t steps = before + Advance(made, static_cast<int64_t>(living.size()), &rest_);
  double weights = 0;
  // In rank order, so that the sums always have the same bits.
  for (const int worker : living) {
    StepReport& report = reported_[worker].front();
    if (report.targets > 0) {
      // The weight is exactly 1 if all workers have equally many targets.
      const double weight = static_cast<double>(report.targets) / static_cast<double>(most_targets);
      means.loss += weight * report.loss;
      weights += weight;
    }
    means.seconds += report.seconds;
    // Who is slow shows in how long a worker's own steps take, however many it makes. So each
    // worker's time counts as if it had made as many steps as the run gets further.
    const double share = static_cast<double>(steps - before) / static_cast<double>(report.steps);
    for (int phase = 0; phase < kPhases; ++phase) {
      means.phase_seconds[phase] += report.phase_seconds[phase] / all_steps;
      report.phase_seconds[phase] *= share;
    }
    outcome_.AddReport(worker, report);
    method_log_.Add(report.logged);
    if (!report.digests.empty() && options_.digests != nullptr) {
      RETURN_IF_ERROR(options_.digests->Record(steps, worker, report.digests));
    }
    reported_[worker].pop_front();
  }
  // A step in which no worker has a target has no loss.
  means.loss = weights > 0 ? means.loss / weights : NAN;
  means.seconds /= all_steps;
  if (options_.laps != nullptr) RETURN_IF_ERROR(options_.laps->Record(before, lap_steps_));
  outcome_.EndStep(means.loss, means.seconds, steps - before);
  // What is shown and recorded in the meantime counts the last loss again. But a sample may have
  // only attackers for many steps, from the first one on.
  if (weights == 0) means.loss = outcome_.last_loss();
  means.has_loss = weights > 0 || plan_->conditions.attackers.empty();
  recent_.Add(means, steps - before);
  changed_.notify_all();

  const StepMeans shown = recent_.Shown();
  std::optional<double> loss;
  if (!time_only_ && shown.has_loss) loss = shown.loss;
  progress_->Step({steps, plan_->steps, loss, shown.lr, ExamplesPerSecond(shown),
                   shown.seconds * 1e3, shown.phase_seconds[static_cast<int>(Phase::kWait)] * 1e3,
                   has_distance_ ? std::optional(outcome_.consensus_distance()) : std::nullopt});
  const bool due =
      IsDue(plan_->config.train().log_every_steps(), before, steps) || steps == plan_->steps;
  return due ? RecordSteps() : absl::OkStatus();
}

absl::Status Monitor::RecordSteps() {
  const StepMeans means = recent_.EndWindow();
  MetricRecord record = RecordAfter(outcome_.steps());
  if (!time_only_ && means.has_loss) record.values.emplace_back("train/loss", means.loss);
  if (!time_only_) record.values.emplace_back("train/lr", means.lr);
  method_log_.EndWindow(&record);
  record.values.insert(record.values.end(),
                       {{"time/step_ms", means.seconds * 1e3},
                        {"time/samples_per_second", ExamplesPerSecond(means)},
                        {"comm/bytes_sent_per_worker",
                         static_cast<double>(outcome_.bytes_sent()) / plan_->config.workers()}});
  for (Phase phase :
       {Phase::kData, Phase::kForward, Phase::kBackward, Phase::kUpdate, Phase::kWait}) {
    record.values.emplace_back(absl::StrCat("time/", PhaseName(phase), "_ms"),
                               means.phase_seconds[static_cast<int>(phase)] * 1e3);
  }
  const auto& changes = plan_->config.faults().change();
  if (plan_->eras.size() > 1 || (!changes.empty() && changes[0].at_step() < record.step)) {
    record.values.emplace_back("train/alive", means.workers);
  }
  RETURN_IF_ERROR(Emit(std::move(record)));
  if (!plan_->config.train().has_sync_seconds()) return absl::OkStatus();
  for (size_t worker = 0; worker < lap_steps_.size(); ++worker) {
    if (lap_steps_[worker] == 0) continue;  // It was away.
    MetricRecord own = RecordAfter(outcome_.steps());
    own.worker = static_cast<int>(worker);
    own.values = {{"train/steps", static_cast<double>(lap_steps_[worker])}};
    RETURN_IF_ERROR(Emit(std::move(own)));
  }
  return absl::OkStatus();
}

double Monitor::ExamplesPerSecond(const StepMeans& steps) const {
  const int sampled = plan_->conditions.sampled_workers;
  const double training = sampled > 0 ? std::min<double>(sampled, steps.workers) : steps.workers;
  const double examples = plan_->examples_per_step() * training / plan_->config.workers();
  return examples / std::max(steps.seconds, 1e-9);
}

MetricRecord Monitor::RecordAfter(int64_t step) const {
  MetricRecord record;
  record.step = step;
  record.epoch = static_cast<double>(step) / static_cast<double>(plan_->batches.steps_per_epoch);
  record.wall_seconds = backdated_.value_or(clock_.wall_seconds());
  return record;
}

absl::Status Monitor::Emit(MetricRecord record) {
  const std::optional<double> simulated = clock_.sim_seconds();
  if (simulated && record.worker < 0) record.values.emplace_back("time/sim_seconds", *simulated);
  for (auto& sink : sinks_) RETURN_IF_ERROR(sink->Record(record));
  return absl::OkStatus();
}

absl::Status Monitor::ReportConsensus(int64_t step, double distance) {
  std::lock_guard<std::mutex> lock(mutex_);
  outcome_.SetConsensusDistance(distance);
  has_distance_ = true;
  MetricRecord record = RecordAfter(step);
  record.values = {{"consensus/distance", distance}};
  return Emit(std::move(record));
}

absl::Status Monitor::ReportEvaluation(int64_t step, Split split, const Evaluation& evaluation) {
  std::lock_guard<std::mutex> lock(mutex_);
  progress_->Evaluated(step, split, evaluation, outcome_.consensus_distance());
  if (split == Split::kValidation && step > 0) {  // The starting model reaches no target.
    const double seconds = clock_.sim_seconds().value_or(RecordAfter(step).wall_seconds);
    outcome_.AddValidation(step, Rounded(seconds), evaluation);
  }
  const std::string tag = split == Split::kTest ? "eval" : "validation";
  MetricRecord record = RecordAfter(step);
  record.values = {{tag + "/loss", evaluation.loss}};
  if (evaluation.accuracy) record.values.emplace_back(tag + "/accuracy", *evaluation.accuracy);
  if (evaluation.perplexity)
    record.values.emplace_back(tag + "/perplexity", *evaluation.perplexity);
  if (evaluation.bleu) record.values.emplace_back(tag + "/bleu", *evaluation.bleu);
  if (evaluation.mrr) record.values.emplace_back(tag + "/mrr", *evaluation.mrr);
  if (evaluation.gradient_norm) {
    record.values.emplace_back("train/gradient_norm", *evaluation.gradient_norm);
  }
  if (evaluation.hits_at_10) {
    record.values.emplace_back(tag + "/hits_at_10", *evaluation.hits_at_10);
  }
  for (const Evaluation::UserScore& score : evaluation.user_scores) {
    const std::string name = absl::StrCat(tag, "/", score.name);
    record.values.emplace_back(name, score.value);
    if (score.of_workers.empty()) continue;
    const auto statistics = WorkerStatistics(absl::StrCat(tag, "/worker_", score.name),
                                             score.of_workers, LargerIsBetter(name, plan_->config));
    record.values.insert(record.values.end(), statistics.begin(), statistics.end());
  }
  RETURN_IF_ERROR(Emit(record));
  for (size_t worker = 0; worker < evaluation.worker_loss.size(); ++worker) {
    record.worker = evaluation.workers[worker];
    record.values = {{tag + "/loss", evaluation.worker_loss[worker]}};
    if (evaluation.accuracy) {
      record.values.emplace_back(tag + "/accuracy", evaluation.worker_accuracy[worker]);
    }
    if (evaluation.perplexity) {
      record.values.emplace_back(tag + "/perplexity", std::exp(evaluation.worker_loss[worker]));
    }
    for (const Evaluation::UserScore& score : evaluation.user_scores) {
      record.values.emplace_back(absl::StrCat(tag, "/", score.name), score.of_workers[worker]);
    }
    RETURN_IF_ERROR(Emit(record));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::map<std::string, std::string>> Monitor::Settle(int64_t step) {
  std::unique_lock<std::mutex> lock(mutex_);
  const auto settled = [&] { return outcome_.steps() >= step || failed_ || !remote_error_.ok(); };
  while (!changed_.wait_for(lock, std::chrono::milliseconds(5), settled)) {
    // A worker whose reports are missing may be waiting for this thread's core.
    lock.unlock();
    ComputeSlots::LetOthers();
    lock.lock();
  }
  RETURN_IF_ERROR(remote_error_);
  if (outcome_.steps() < step) return options_.group->reason();
  std::map<std::string, std::string> positions;
  const auto& names = plan_->config.metric_sink();
  for (size_t i = 0; i < sinks_.size(); ++i) {
    RETURN_IF_ERROR(sinks_[i]->Flush());
    if (static_cast<int>(i) < names.size()) {
      positions[names[static_cast<int>(i)].name()] = sinks_[i]->position();
    }
  }
  if (options_.digests != nullptr) {
    RETURN_IF_ERROR(options_.digests->Flush());
    positions[kDigestTrailFile] = options_.digests->position();
  }
  if (options_.laps != nullptr) {
    RETURN_IF_ERROR(options_.laps->Flush());
    positions[kLapFile] = options_.laps->position();
  }
  return positions;
}

absl::Status Monitor::VisitState(StateVisitor* visitor) {
  std::lock_guard<std::mutex> lock(mutex_);
  RETURN_IF_ERROR(outcome_.VisitState(HasTarget(plan_->config.train()), visitor));
  RETURN_IF_ERROR(recent_.VisitState(visitor));
  RETURN_IF_ERROR(method_log_.VisitState(visitor));
  if (plan_->config.train().has_sync_seconds()) {
    RETURN_IF_ERROR(visitor->Visit("rest", AsBuffer(absl::MakeSpan(&rest_, 1))));
  }
  return clock_.VisitState(visitor);
}

RunResult Monitor::Result() const {
  std::lock_guard<std::mutex> lock(mutex_);
  RunResult result = outcome_.Result(stop_.reason());
  if (time_only_) result.train_loss = NAN;
  result.logged = method_log_.Latest();
  result.wall_seconds = clock_.wall_seconds();
  result.sim_seconds = clock_.sim_seconds();
  if (result.sim_seconds) result.sim_seconds = Rounded(*result.sim_seconds);
  return result;
}

absl::Status Monitor::Flush() {
  std::lock_guard<std::mutex> lock(mutex_);
  // A run that was stopped may end anywhere between two records.
  if (!recent_.empty()) RETURN_IF_ERROR(RecordSteps());
  for (auto& sink : sinks_) RETURN_IF_ERROR(sink->Flush());
  if (options_.digests != nullptr) RETURN_IF_ERROR(options_.digests->Flush());
  if (options_.laps != nullptr) RETURN_IF_ERROR(options_.laps->Flush());
  return remote_error_;
}

}  // namespace starling
