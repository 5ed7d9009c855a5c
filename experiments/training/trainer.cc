#include "experiments/training/trainer.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/bind_front.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "comm/first_cause.h"
#include "core/status.h"
#include "data/parts/joined.h"
#include "experiments/plan/check_metrics.h"
#include "experiments/plan/pace/position.h"
#include "experiments/record/target.h"
#include "experiments/training/check_layouts.h"
#include "experiments/training/checkpoint/frozen_weights.h"
#include "experiments/training/gradient/gradient_norm.h"
#include "experiments/training/gradient/step_gradient.h"
#include "experiments/training/layer_problems.h"
#include "experiments/training/measure/evaluation_plan.h"
#include "experiments/training/measure/on_host.h"
#include "experiments/training/pace/lockstep.h"
#include "experiments/training/pace/own_pace.h"
#include "experiments/training/training_batches.h"
#include "optim/buffer_weights.h"

namespace starling {
namespace {

std::unique_ptr<Pace> MakePace(const Plan* plan, Collectives* all, Monitor* monitor) {
  const int rank = all->comm()->rank();
  const PaceCalls calls = {absl::bind_front(&Monitor::Report, monitor),
                           absl::bind_front(&Monitor::EndLap, monitor),
                           absl::bind_front(&Monitor::LapEnds, monitor)};
  if (!plan->config.train().has_sync_seconds()) {
    return std::make_unique<Lockstep>(plan, rank, calls, WorkOf(plan->config).steps);
  }
  const Laps& laps = plan->recorded_laps;
  return std::make_unique<OwnPace>(plan, all, calls,
                                   laps.empty() ? LapScript() : RecordedLaps(&laps, rank));
}

}  // namespace

Trainer::Trainer(const Plan* plan, Communicator* comm, Monitor* monitor, RunStart start,
                 CommitStep commit)
    : plan_(plan),
      comm_(comm),
      monitor_(monitor),
      start_(std::move(start)),
      commit_(std::move(commit)),
      numeric_(comm->place() != Place::kVirtual),
      collectives_(comm, absl::Seconds(plan->config.mixing().timeout_seconds())),
      meter_(comm, monitor),
      ends_at_target_(start_.ends_at_target()) {}

absl::Status Trainer::Build() {
  ASSIGN_OR_RETURN(model_, MakeWorkerModel(*plan_, &collectives_, start_.step(),
                                           /*resumes=*/!start_.source().empty()));
  Model* const model = model_.parts.model.get();
  pace_ = MakePace(plan_, &collectives_, monitor_);
  ASSIGN_OR_RETURN(source_, MakeStepSource());
  Engine::Parts parts = model_.TakeEngineParts(*plan_);
  source_->Serve(&parts.worker);
  second_gradient_ =
      std::make_unique<SecondGradient>(plan_, &collectives_, model, model_.x, model_.g);
  parts.worker.gradient_at = absl::bind_front(&SecondGradient::Compute, second_gradient_.get());
  parts.worker.log = absl::bind_front(&Trainer::Log, this);
  Equip(&parts);
  const auto* const weighs = dynamic_cast<const BufferWeights*>(parts.algorithm.get());
  ASSIGN_OR_RETURN(engine_, Engine::Start(std::move(parts)));
  statistics_ = std::make_unique<RoundStatistics>(plan_, model_.replicas, model);
  if (numeric_ && plan_->config.train().average_statistics()) {
    RETURN_IF_ERROR(
        statistics_->Start(weighs != nullptr ? weighs->buffer_weights() : std::vector<double>()));
  }
  if (!statistics_->averages() && !model->traits().changes_parameters) {
    ASSIGN_OR_RETURN(idle_, IdleClient::Create(plan_, comm_, engine_.get(), start_.step()));
    if (idle_ != nullptr) monitor_->ExpectOnlySampledWorkers();
  }
  ASSIGN_OR_RETURN(average_, MakeAverage());
  Model* const evaluated = model_.parts.evaluated();
  evaluator_ = std::make_unique<Evaluator>(average_.get(), plan_->dataset.get(), evaluated,
                                           EvaluatorOptionsOf(*plan_));
  checkpointer_ = std::make_unique<Checkpointer>(
      Checkpointer::Parts{plan_, average_.get(), monitor_, &meter_, evaluated, &model->layout(),
                          [this](StateVisitor* visitor) { return VisitState(visitor); }, commit_,
                          [this](CheckpointManifest* manifest) { Annotate(manifest); }},
      start_);
  // Also by a worker that is away, since nobody sends it these when it returns.
  return LoadFrozenWeights(start_, comm_->rank(), evaluated);
}

absl::Status Trainer::Join() {
  Model* const model = model_.parts.model.get();
  attendance_ =
      std::make_unique<Attendance>(plan_, &collectives_, engine_.get(), model, source_.get());
  return attendance_->Join(start_.step(), [&](bool was_there) -> absl::Status {
    if (plan_->same_layout) RETURN_IF_ERROR(CheckLayouts(model->layout(), model_.replicas));
    return checkpointer_->Restore(was_there);
  });
}

absl::StatusOr<std::unique_ptr<StepSource>> Trainer::MakeStepSource() {
  Model* const model = model_.parts.model.get();
  if (plan_->facts.solves_layers) {
    return std::make_unique<LayerProblems>(plan_, comm_, model, model_.x);
  }
  StepGradient::Parts parts;
  parts.plan = plan_;
  parts.comm = comm_;
  const bool uneven = plan_->dataset->spec().uneven_targets || model->traits().uneven_targets;
  if (uneven && plan_->facts.equals_mean_gradient) {
    parts.averaging = in_steps_ != nullptr ? in_steps_ : model_.replicas;
  }
  parts.model = model;
  parts.x = model_.x;
  parts.g = model_.g;
  ASSIGN_OR_RETURN(parts.loader, LoadTrainingBatches(plan_, &collectives_, pace_->most_steps()));
  // A stage that went on after an error would leave the others of its replica waiting.
  if (Checkpointer::IsUsed(*plan_, start_) && StagesOf(plan_->config) == 1) {
    parts.stop = [this] { monitor_->RequestStop(); };
  }
  return StepGradient::Create(std::move(parts));
}

absl::StatusOr<std::unique_ptr<AverageModel>> Trainer::MakeAverage() {
  AverageModel::Parts parts;
  parts.all = &collectives_;
  parts.replicas = model_.replicas;
  parts.algorithm = engine_->algorithm();
  parts.x = model_.whole_x;
  parts.layout = &model_.parts.evaluated()->layout();
  parts.same_layout = plan_->same_layout;
  parts.exact = plan_->config.train().exact_consensus();
  parts.seed = plan_->config.seed();
  parts.attackers = plan_->conditions.attackers;
  parts.local = plan_->personalization.local;
  if (!numeric_ || model_.parts.whole != nullptr) return std::make_unique<AverageModel>(parts);
  // The gradient's memory is free between steps, unless an algorithm keeps state in it.
  const Buffer g = parts.spare = model_.g;
  EachArray look([&](absl::string_view, Buffer state) {
    const std::less<> precedes;
    if (!precedes(state.data, g.data) && precedes(state.data, g.Slice(g.count, 0).data)) {
      parts.spare = Buffer();
    }
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(engine_->VisitState(&look));
  return std::make_unique<AverageModel>(parts);
}

void Trainer::Pause(int64_t step) {
  Clock& clock = comm_->clock();
  for (const Faults::Pause& pause : plan_->config.faults().pause()) {
    if (pause.worker() != comm_->rank() || pause.at_step() != step) continue;
    clock.SleepUntil(clock.NowSeconds() + pause.seconds());
  }
}

absl::Status Trainer::FeedEngine(int64_t step, HandOverBucket hand_over) {
  const bool sampled = engine_->is_sampled();
  RETURN_IF_ERROR(sampled ? source_->Compute(step, hand_over) : source_->SitOut(step, hand_over));
  second_gradient_->Open(step, sampled);
  return absl::OkStatus();
}

void Trainer::Log(absl::string_view name, double value) {
  if (!plan_->conditions.IsAttacker(comm_->rank())) AddLogged(name, {value, 1}, &logged_);
}

absl::Status Trainer::Step(const StepInfo& info) {
  const int64_t step = info.step;
  const double begin = comm_->clock().NowSeconds();
  StepReport report;
  Recorder& recorder = comm_->recorder();
  recorder.BeginStep(step);
  recorder.Enter(Phase::kUpdate);
  RETURN_IF_ERROR(
      engine_->Step(info, [&](HandOverBucket hand_over) { return FeedEngine(step, hand_over); }));
  second_gradient_->Close();
  if (info.mixes && statistics_->averages()) RETURN_IF_ERROR(statistics_->Average(info));
  if (unreported_) {
    recorder.Enter(Phase::kBackward);  // the host waits here while the card computes
    RETURN_IF_ERROR(ReportLastStep());
  }
  recorder.Enter(Phase::kOutside);
  report.targets = source_->Targets(step);
  report.sits_out = !engine_->is_sampled();
  report.logged.swap(logged_);
  for (const auto& [name, sum] : report.logged) {
    if (IsMetricWord(name)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("the algorithm logs \"", absl::CHexEscape(name),
                     "\", but a name begins with a letter, and has letters, digits and '_' only"));
  }
  report.lr = info.lr;
  report.seconds = comm_->clock().NowSeconds() - begin;
  report.bytes_sent = comm_->bytes_sent(Traffic::kTraining);
  report.phase_seconds = recorder.step_seconds();
  ASSIGN_OR_RETURN(report.digests, DigestsAfter(info));
  unreported_ = Unreported{info, std::move(report)};
  const bool can_wait =
      comm_->place() == Place::kDevice && !(info.ends_lap && pace_->reports_laps());
  return can_wait ? absl::OkStatus() : ReportLastStep();
}

absl::Status Trainer::ReportLastStep() {
  if (!unreported_) return absl::OkStatus();
  auto& [info, report] = *unreported_;
  ASSIGN_OR_RETURN(report.loss, source_->Loss(info.step));
  if (plan_->conditions.IsAttacker(comm_->rank())) {  // Its loss is no score.
    report.loss = 0;
    report.targets = 0;
  }
  if (first_loss_ == 0) first_loss_ = std::abs(report.loss);
  // Nobody comes back from such a loss, but in F64 it could grow for long before it is infinite.
  if (report.loss > std::max(1e12, 1e6 * first_loss_)) report.loss = INFINITY;
  diverged_ = diverged_ || !std::isfinite(report.loss);
  absl::Status status = pace_->Report(info, report);
  unreported_.reset();
  return status;
}

absl::Status Trainer::Measure(int64_t steps_done, bool exact) {
  RETURN_IF_ERROR(ReportLastStep());
  monitor_->SendReports();
  RETURN_IF_ERROR(engine_->Quiesce());  // no estimate counts what is still on its way
  // Between workers that have different parts of the model there is no distance.
  if (model_.parts.whole != nullptr) return absl::OkStatus();
  const OverheadMeter::Scope scope(&meter_, &OverheadBytes::measurement);
  ASSIGN_OR_RETURN(const double distance,
                   exact ? average_->ConsensusDistance() : average_->EstimateConsensusDistance());
  if (!Reports()) return absl::OkStatus();
  return monitor_->ReportConsensus(steps_done, distance);
}

absl::StatusOr<std::optional<Evaluation>> Trainer::Evaluate(int64_t steps_done, Split split,
                                                            bool continues) {
  const OverheadMeter::Scope scope(&meter_, &OverheadBytes::measurement);
  const Train& train = plan_->config.train();
  average_->SetFresh(statistics_->Fresh(steps_done));
  auto evaluated = evaluator_->Evaluate(split, split == Split::kTest || train.validation_bleu());
  if (evaluated.ok() && continues) RETURN_IF_ERROR(average_->ContinueFromAverage());
  if (evaluated.ok() && evaluated->has_value() && train.has_gradient_norm_examples()) {
    ASSIGN_OR_RETURN(
        (*evaluated)->gradient_norm,
        GradientNorm(*plan_, average_->replicas(), model_.parts.model.get(), average_->values()));
  }
  average_->Release();
  const absl::Status bound = model_.parts.model->Bind(model_.x, model_.g);
  ASSIGN_OR_RETURN(std::optional<Evaluation> evaluation, std::move(evaluated));
  RETURN_IF_ERROR(bound);
  if (evaluation && Reports()) {
    RETURN_IF_ERROR(monitor_->ReportEvaluation(steps_done, split, *evaluation));
  }
  return evaluation;
}

absl::Status Trainer::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(engine_->VisitState(visitor));
  RETURN_IF_ERROR(source_->VisitState(visitor));
  RETURN_IF_ERROR(pace_->VisitState(visitor));
  PrefixVisitor of_model("model/", visitor);
  return model_.parts.model->VisitState(&of_model);
}

absl::StatusOr<DigestVisitor> Trainer::OwnDigests() {
  DigestVisitor digests(&model_.parts.model->layout());
  BrieflyOnHost host(&digests, BrieflyOnHost::Access::kRead);
  RETURN_IF_ERROR(VisitState(&host));
  PrefixVisitor of_model("model/", &host);
  RETURN_IF_ERROR(model_.parts.model->VisitFrozen(&of_model));
  return digests;
}

absl::StatusOr<TensorDigests> Trainer::DigestsAfter(const StepInfo& info) {
  const int64_t every = plan_->config.train().digest_every_steps();
  if (!info.ends_lap || !numeric_ || !pace_->IsDueAfter(info, every)) return TensorDigests();
  RETURN_IF_ERROR(engine_->Quiesce());
  ASSIGN_OR_RETURN(const DigestVisitor own, OwnDigests());
  return own.entries();
}

absl::StatusOr<uint64_t> Trainer::Digest() {
  RETURN_IF_ERROR(engine_->Quiesce());
  if (!numeric_) return 0;
  ASSIGN_OR_RETURN(const DigestVisitor own, OwnDigests());
  ASSIGN_OR_RETURN(const auto digests, collectives_.GatherBits(own.digest()));
  return CombineDigests(digests);
}

absl::StatusOr<bool> Trainer::AnyDiverged() {
  RETURN_IF_ERROR(ReportLastStep());
  monitor_->SendReports();
  ASSIGN_OR_RETURN(const auto diverged, collectives_.Gather(diverged_ ? 1.0 : 0.0));
  return std::count(diverged.begin(), diverged.end(), 1.0) > 0;
}

absl::Status Trainer::Save(int64_t steps_done, Checkpointer::When when) {
  RETURN_IF_ERROR(engine_->Quiesce());
  average_->SetFresh(statistics_->Fresh(steps_done));
  return WithContext(checkpointer_->Save(steps_done, when),
                     absl::StrCat("checkpoint after step ", steps_done));
}

absl::StatusOr<TrainedState> Trainer::Run() {
  monitor_->Attach(comm_);
  auto trained = RunSteps();
  // This must come before the other workers are told to end, because these then wait for nobody.
  const bool timed_out = absl::IsDeadlineExceeded(trained.status());
  if (timed_out) {
    trained = monitor_->ExplainTimeout(comm_->rank(), trained.status());
  } else if (source_ != nullptr && !source_->failure().ok()) {
    trained = source_->failure();  // all workers have finished the step in which this one failed
  }
  if (!trained.ok() && idle_ != nullptr) idle_->Abort();
  if (!trained.ok()) trained = WithoutExamples(*plan_->dataset, trained.status());
  monitor_->ReportTotals(*comm_, meter_.Take());
  monitor_->Detach(comm_);
  // A card may wait for others in an exchange that never ends now, and its memory is only freed
  // when it has done everything. So the others must hear of the error before. So must a process
  // whose buffers wait for a stopped one.
  const bool holds_buffers =
      comm_->place() == Place::kDevice || (timed_out && monitor_->has_processes());
  if (!trained.ok() && holds_buffers) {
    comm_->Abort(WithContext(trained.status(), absl::StrCat("worker ", comm_->rank())));
  }
  return trained;
}

absl::Status Trainer::Examine(int64_t before, int64_t steps_done) {
  if (!numeric_) return absl::OkStatus();
  if (steps_done == 0 && ValidatesAtEnds(*plan_)) {
    return WithContext(Evaluate(0, Split::kValidation).status(), "evaluation at step 0");
  }
  if (!IsDue(plan_->eval_every_steps, before, steps_done)) {
    if (!IsDue(plan_->config.train().consensus_every_steps(), before, steps_done)) {
      return absl::OkStatus();
    }
    return WithContext(Measure(steps_done, /*exact=*/false),
                       absl::StrCat("measurement at step ", steps_done));
  }
  const Train& train = plan_->config.train();
  const std::string context = absl::StrCat("evaluation at step ", steps_done);
  RETURN_IF_ERROR(WithContext(Measure(steps_done, /*exact=*/true), context));
  const auto evaluation = Evaluate(steps_done, Split::kValidation, train.continue_from_average());
  const absl::Status status = WithContext(evaluation.status(), context);
  if (evaluator_->failed()) {
    absl::Status saved = Save(steps_done, Checkpointer::When::kAtTheEnd);
    // The first worker completes the checkpoint. Whoever leaves the gather first ends the run for
    // those still in it, which must not hide their own error.
    if (saved.ok()) saved = collectives_.Gather(0).status();
    return FirstCause(saved, status);
  }
  RETURN_IF_ERROR(status);
  ends_at_target_ = train.stop_at_target() && *evaluation &&
                    ReachesTarget(train, (*evaluation)->loss, (*evaluation)->score());
  return absl::OkStatus();
}

absl::Status Trainer::SaveIfDue(int64_t before, int64_t steps_done) {
  if (!numeric_ || !IsDue(checkpointer_->every_steps(), before, steps_done)) {
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const bool diverged, AnyDiverged());
  return diverged ? absl::OkStatus() : Save(steps_done, Checkpointer::When::kOnTheWay);
}

absl::StatusOr<int64_t> Trainer::Lap(int64_t step) {
  if (in_steps_ != nullptr) in_steps_->SetMembers(collectives_.members());
  return pace_->Lap(
      step, plan_->steps, engine_->lr(), [this](int64_t position) { Pause(position); },
      [this](const StepInfo& info) { return Step(info); });
}

absl::Status Trainer::CatchUp(int64_t steps_done) {
  return idle_->CatchUp(steps_done, [this](int64_t step) {
    const absl::Status status =
        engine_->Step(StepInfoOf(*plan_, step, plan_->steps, engine_->lr()),
                      [&](HandOverBucket hand_over) { return FeedEngine(step, hand_over); });
    second_gradient_->Close();
    logged_.clear();
    return WithContext(status, absl::StrCat("step ", step));
  });
}

absl::StatusOr<int64_t> Trainer::LapOrSleep(int64_t step) {
  RETURN_IF_ERROR(idle_->Depart(step));
  const bool is_sampled = idle_->IsSampled(step);
  ASSIGN_OR_RETURN(step, is_sampled ? Lap(step) : idle_->Sleep(step));
  if (is_sampled) RETURN_IF_ERROR(idle_->AfterStep(step));
  const auto is_due = [step](int64_t every) { return IsDue(every, step - 1, step); };
  // An evaluation that fails saves a checkpoint too.
  const bool may_save = is_due(plan_->eval_every_steps) || is_due(checkpointer_->every_steps());
  if (may_save || is_due(plan_->config.train().consensus_every_steps())) idle_->WakeAll(step);
  if (may_save) RETURN_IF_ERROR(CatchUp(step));
  return step;
}

absl::StatusOr<TrainedState> Trainer::RunSteps() {
  RETURN_IF_ERROR(Build());
  RETURN_IF_ERROR(Join());
  ASSIGN_OR_RETURN(const int64_t step, Steps(start_.step()));
  if (step < 0) return TrainedState();
  if (idle_ != nullptr) {
    idle_->WakeAll(step);
    RETURN_IF_ERROR(CatchUp(step));
  }
  RETURN_IF_ERROR(attendance_->Dismiss(step));
  return Conclude(step);
}

absl::StatusOr<int64_t> Trainer::Steps(int64_t step, int64_t until) {
  for (;;) {
    if (!attendance_->present()) {
      RETURN_IF_ERROR(ReportLastStep());
      monitor_->SendReports();
      monitor_->ReportTotals(*comm_, meter_.Take());
      ASSIGN_OR_RETURN(step, attendance_->AwaitReturn(step));
      if (step < 0) return step;
    }
    if (step >= plan_->steps || ends_at_target_ || !monitor_->Enter(comm_->rank(), step)) {
      return step;
    }
    RETURN_IF_ERROR(
        WithContext(attendance_->Update(step), absl::StrCat("change before step ", step)));
    if (!attendance_->present()) {
      ++step;
      continue;
    }
    if (step >= until) return step;
    if (step == 0) RETURN_IF_ERROR(Examine(0, 0));
    int64_t before = step;
    ASSIGN_OR_RETURN(step, idle_ == nullptr ? Lap(before) : LapOrSleep(before));
    if (idle_ != nullptr) before = step - 1;  // Nothing was due while it slept.
    if (step == plan_->steps) continue;       // Conclude follows.
    RETURN_IF_ERROR(Examine(before, step));
    RETURN_IF_ERROR(SaveIfDue(before, step));
    average_->Release();
  }
}

absl::StatusOr<TrainedState> Trainer::Conclude(int64_t step) {
  TrainedState state;
  // All workers must do the same from here on. They know that they have stopped at the same step,
  // and they ask each other whether anybody's loss was not finite.
  ASSIGN_OR_RETURN(const bool diverged, AnyDiverged());
  // Between sites an average is dear, and a run that only readmits a worker needs none.
  const bool pauses =
      start_.own_disks() && monitor_->readmits() && step < plan_->steps && !ends_at_target_;
  // If the run is killed in the last evaluation, it can go on from this checkpoint.
  if (!diverged && numeric_) {
    RETURN_IF_ERROR(
        Save(step, pauses ? Checkpointer::When::kOnTheWay : Checkpointer::When::kAtTheEnd));
  }
  // What follows uses the checkpoint's average, unless others take part in it.
  if (attendance_ != nullptr && step == plan_->steps && ChangesAt(plan_->eras, step)) {
    average_->Release();
    RETURN_IF_ERROR(attendance_->Update(step));
    if (!attendance_->present()) return state;
  }
  ASSIGN_OR_RETURN(state.state_digest, Digest());
  if (diverged || !numeric_) return state;
  if (step < plan_->steps && !ends_at_target_ && !monitor_->out_of_time()) {
    state.interrupted = true;
    if (!pauses) RETURN_IF_ERROR(Measure(step, /*exact=*/true));
    return state;
  }
  RETURN_IF_ERROR(Measure(step, /*exact=*/true));
  // This follows the checkpoint, so a run that goes on from there has no trace of it.
  const bool is_validated =
      ends_at_target_ || (step < plan_->steps && IsDue(plan_->eval_every_steps, step - 1, step));
  if (ValidatesAtEnds(*plan_) && !is_validated) {
    RETURN_IF_ERROR(Evaluate(step, Split::kValidation).status());
  }
  ASSIGN_OR_RETURN(state.test, Evaluate(step, Split::kTest));
  return state;
}

}  // namespace starling
