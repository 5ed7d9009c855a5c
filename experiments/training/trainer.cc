#include "experiments/training/trainer.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "comm/streams.h"
#include "core/device/host_state.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/state.h"
#include "core/status.h"
#include "experiments/plan/pace/position.h"
#include "experiments/record/target.h"
#include "experiments/training/pipeline/layer_owners.h"
#include "experiments/training/pipeline/pipelined_model.h"
#include "models/starting_weights.h"

namespace starling {
namespace {

absl::Duration DeadlineOf(const Plan& plan) {
  return absl::Seconds(plan.config.mixing().timeout_seconds());
}

}  // namespace

Trainer::Trainer(const Plan* plan, Communicator* comm, Monitor* monitor, RunStart start)
    : plan_(plan),
      comm_(comm),
      monitor_(monitor),
      start_(std::move(start)),
      collectives_(comm, DeadlineOf(*plan)),
      ends_at_target_(start_.ends_at_target()) {
  if (StagesOf(plan->config) > 1) {
    const StagePlace place = plan->PlaceOf(comm->rank());
    std::vector<int> same_stage;
    for (const std::vector<int>& replica : plan->replicas) {
      // Where others cut their replicas in another way, FindLayers says later who has which layers.
      same_stage.push_back(replica[plan->replicas_differ() ? 0 : place.stage]);
    }
    same_stage[place.replica] = comm->rank();
    stage_comm_ = std::make_unique<SubCommunicator>(comm, place.replica, std::move(same_stage));
    same_stage_ =
        std::make_unique<Collectives>(stage_comm_.get(), DeadlineOf(*plan), kSameStageStream);
  }
  worker_ = WorkerOf(*plan, stage_comm_ == nullptr ? comm : stage_comm_.get());
  if (plan->config.train().has_sync_seconds()) {
    own_pace_ = std::make_unique<OwnPace>(plan, comm, monitor, &collectives_);
  }
}

absl::StatusOr<int64_t> Trainer::Start() {
  RETURN_IF_ERROR(StartModel());
  RETURN_IF_ERROR(StartAlgorithm());
  RETURN_IF_ERROR(PrepareBatches());
  RETURN_IF_ERROR(PrepareMeasurements());
  RETURN_IF_ERROR(PrepareGradients());
  RETURN_IF_ERROR(StartMembers());
  return start_.step();
}

absl::Status Trainer::StartModel() {
  ASSIGN_OR_RETURN(parts_, MakeWorkerParts(*plan_, comm_));
  if (stage_comm_ != nullptr) {
    parts_.model =
        MakePipelinedModel(std::move(parts_.model), plan_->replicas[worker_.id], comm_,
                           WorkOf(plan_->config, plan_->PlaceOf(comm_->rank())),
                           {start_.step(), plan_->steps - start_.step()}, worker_.mixing.deadline);
  }
  worker_.layout = &parts_.model->layout();
  if (plan_->replicas_differ()) {
    worker_.same_layout = false;
    ASSIGN_OR_RETURN(auto layers,
                     FindLayers(*worker_.layout, worker_.id, worker_.count, &collectives_));
    stage_comm_->SetBuckets(std::move(layers));
  }
  ASSIGN_OR_RETURN(x_, comm_->Allocate(worker_.layout->size, plan_->dtype));
  ASSIGN_OR_RETURN(g_, comm_->Allocate(worker_.layout->size, plan_->dtype));
  numeric_ = x_.place != Place::kVirtual;
  // All workers start from the same values, because all draw them from the stream of worker 0.
  const uint64_t start =
      StreamKey(plan_->config.seed(), Purpose::kInitialization, /*worker=*/0, /*step=*/0);
  RETURN_IF_ERROR(parts_.model->Initialize(start, x_));
  const Train& train = plan_->config.train();
  whole_x_ = x_;
  if (parts_.whole != nullptr) {
    worker_.whole = &parts_.whole->layout();
    ASSIGN_OR_RETURN(whole_x_, comm_->Allocate(worker_.whole->size, plan_->dtype));
    worker_.whole_x = whole_x_;
    worker_.set_units = [this](const DealtUnits& units, bool scaled) {
      return parts_.model->SetUnits(units, scaled);
    };
    RETURN_IF_ERROR(parts_.whole->Initialize(start, whole_x_));
  }
  if (numeric_ && train.has_init_from() && start_.source().empty()) {
    RETURN_IF_ERROR(LoadStartingWeights(train.init_from(), parts_.evaluated(), whole_x_).status());
  }
  return parts_.model->Bind(x_, g_);
}

absl::Status Trainer::StartAlgorithm() {
  worker_.optimizer = parts_.optimizer.get();
  if (plan_->facts.solves_layers) {
    layers_ = std::make_unique<LayerProblems>(plan_, comm_, parts_.model.get());
    worker_.layer = [this](int64_t layer) { return layers_->Make(layer); };
  }
  RETURN_IF_ERROR(parts_.algorithm->Start(worker_, x_, g_));
  lr_ = parts_.optimizer->lr();
  return absl::OkStatus();
}

absl::Status Trainer::PrepareBatches() {
  if (layers_ != nullptr || (!numeric_ && !plan_->reads_together())) return absl::OkStatus();
  if (plan_->reads_together()) {
    if (x_.place == Place::kDevice) {
      return absl::UnimplementedError(
          "partition.config.whole_graph works on the host only; on cards use partition \"iid\"");
    }
    remote_features_ = std::make_unique<RemoteFeatures>(
        plan_->dataset.get(), &plan_->assignment.part, &collectives_, worker_.mixing.deadline);
  }
  sampler_ = MakeSampler(*plan_, worker_.id);
  const auto read = [this](int64_t step, int part, Batch* batch) {
    return ReadBatch(step, part, batch);
  };
  // A fast worker makes more steps than the run has.
  const int64_t steps = own_pace_ == nullptr ? plan_->steps : INT64_MAX;
  const StagePlace place = plan_->PlaceOf(comm_->rank());
  const int under_way = PassesUnderWay(WorkOf(plan_->config, place), place.stage);
  ASSIGN_OR_RETURN(loader_, BatchLoader::Create(read, plan_->config.train().micro_batches(), steps,
                                                under_way, numeric_ ? x_.place : Place::kHost));
  return absl::OkStatus();
}

absl::Status Trainer::PrepareGradients() {
  if (layers_ != nullptr) return absl::OkStatus();
  StepGradient::Parts parts;
  parts.plan = plan_;
  parts.comm = comm_;
  parts.worker = &worker_;
  if (plan_->dataset->spec().uneven_targets && parts_.algorithm->facts().equals_mean_gradient) {
    parts.averaging = &collectives_;
  }
  parts.model = parts_.model.get();
  parts.x = x_;
  parts.g = g_;
  parts.loader = loader_.get();
  // A stage that went on after an error would leave the others of its replica waiting.
  if (checkpointer_->IsUsed() && stage_comm_ == nullptr) {
    parts.stop = [this] { monitor_->RequestStop(); };
  }
  ASSIGN_OR_RETURN(gradient_, StepGradient::Create(parts));
  return absl::OkStatus();
}

absl::Status Trainer::PrepareMeasurements() {
  ASSIGN_OR_RETURN(evaluator_,
                   Evaluator::Create(&collectives_, replicas(), plan_->dataset.get(),
                                     parts_.evaluated(), parts_.algorithm.get(), whole_x_,
                                     plan_->config.train().average_statistics()));
  checkpointer_ = std::make_unique<Checkpointer>(
      plan_, &collectives_, replicas(), evaluator_.get(), monitor_, worker_.layout, start_,
      [this](StateVisitor* visitor) { return VisitState(visitor); });
  return absl::OkStatus();
}

absl::Status Trainer::ReadBatch(int64_t step, int part, Batch* batch) {
  const absl::Span<const int64_t> ids = sampler_->Next(step);
  const int parts = plan_->config.train().micro_batches();
  const size_t size = ids.size() / parts;
  // Data sets draw for each example alone, so how a batch is divided does not change its examples.
  RETURN_IF_ERROR(plan_->dataset->Read(Split::kTrain, ids.subspan(part * size, size),
                                       worker_.stream(Purpose::kAugmentation, step), batch));
  return remote_features_ == nullptr ? absl::OkStatus()
                                     : remote_features_->Fetch(step * parts + part, batch);
}

void Trainer::Pause(int64_t step) {
  Clock& clock = comm_->clock();
  for (const Faults::Pause& pause : plan_->config.faults().pause()) {
    if (pause.worker() != comm_->rank() || pause.at_step() != step) continue;
    clock.SleepUntil(clock.NowSeconds() + pause.seconds());
  }
}

absl::StatusOr<int64_t> Trainer::Lap(int64_t step) {
  const auto take = [this](const StepInfo& info) {
    return WithContext(Step(info), absl::StrCat("step ", info.step));
  };
  if (own_pace_ == nullptr) {
    // Between two flushes of a pipeline, batches are under way.
    const int64_t end = std::min(plan_->steps, NextFlush(plan_->config, step));
    for (; step < end; ++step) {
      Pause(step);
      StepInfo info = StepInfoOf(*plan_, step, plan_->steps, lr_);
      info.ends_lap = step + 1 == end;
      RETURN_IF_ERROR(take(info));
    }
    return end;
  }
  RETURN_IF_ERROR(own_pace_->BeginLap(step));
  Pause(step);
  for (bool ends = false; !ends;) {
    const StepInfo info = own_pace_->Next(lr_);
    RETURN_IF_ERROR(take(info));
    ends = info.ends_lap;
  }
  RETURN_IF_ERROR(ReportLastStep());
  return own_pace_->EndLap();
}

absl::Status Trainer::Step(const StepInfo& info) {
  const int64_t step = info.step;
  const double begin = comm_->clock().NowSeconds();
  StepReport report;
  Recorder& recorder = comm_->recorder();
  recorder.BeginStep(step);
  recorder.Enter(Phase::kUpdate);
  RETURN_IF_ERROR(TakeStep(parts_.algorithm.get(), info, [&](HandOverBucket hand_over) {
    return layers_ != nullptr ? absl::OkStatus() : gradient_->Compute(step, hand_over);
  }));
  if (unreported_) {
    recorder.Enter(Phase::kBackward);  // the host waits here while the card computes
    RETURN_IF_ERROR(ReportLastStep());
  }
  recorder.Enter(Phase::kOutside);
  if (layers_ != nullptr) {
    report.targets = layers_->examples();
    report.loss = layers_->Cost(x_);
  } else {
    report.targets = gradient_->Targets(step);
  }
  report.lr = info.lr;
  report.seconds = comm_->clock().NowSeconds() - begin;
  report.bytes_sent = comm_->bytes_sent(Traffic::kTraining);
  report.phase_seconds = recorder.step_seconds();
  ASSIGN_OR_RETURN(report.digests, DigestsAfter(info));
  unreported_ = Unreported{info, std::move(report)};
  return x_.place == Place::kDevice ? absl::OkStatus() : ReportLastStep();
}

absl::Status Trainer::ReportLastStep() {
  if (!unreported_) return absl::OkStatus();
  auto& [info, report] = *unreported_;
  if (layers_ == nullptr) {
    ASSIGN_OR_RETURN(report.loss, gradient_->Loss(info.step));
  }
  // Nobody comes back from such a loss, but in F64 it could grow for long before it is infinite.
  if (report.loss > 1e12) report.loss = INFINITY;
  diverged_ = diverged_ || !std::isfinite(report.loss);
  const absl::Status status = own_pace_ == nullptr
                                  ? monitor_->Report(comm_->rank(), info.step, report)
                                  : own_pace_->Report(info, report);
  unreported_.reset();
  return status;
}

absl::Status Trainer::Measure(int64_t steps_done) {
  RETURN_IF_ERROR(ReportLastStep());
  monitor_->SendReports();
  RETURN_IF_ERROR(parts_.algorithm->Quiesce());  // no estimate counts what is still on its way
  RETURN_IF_ERROR(evaluator_->UpdateAverage());
  // Between workers that have different parts of the model there is no distance.
  if (parts_.whole != nullptr) return absl::OkStatus();
  ASSIGN_OR_RETURN(const double distance, evaluator_->ConsensusDistance());
  if (!collectives_.leads()) return absl::OkStatus();
  return monitor_->ReportConsensus(steps_done, distance);
}

absl::StatusOr<std::optional<Evaluation>> Trainer::Evaluate(int64_t steps_done, Split split) {
  RETURN_IF_ERROR(Measure(steps_done));
  const Train& train = plan_->config.train();
  ASSIGN_OR_RETURN(auto evaluation, evaluator_->Evaluate(split, train.evaluate_each_worker()));
  if (evaluation && (split == Split::kTest || train.validation_bleu())) {
    ASSIGN_OR_RETURN(evaluation->bleu, evaluator_->Bleu(split));
  }
  RETURN_IF_ERROR(parts_.model->Bind(x_, g_));
  if (split == Split::kValidation && train.continue_from_average()) {
    RETURN_IF_ERROR(evaluator_->ContinueFromAverage());
  }
  if (evaluation && collectives_.leads()) {
    RETURN_IF_ERROR(monitor_->ReportEvaluation(steps_done, split, *evaluation));
  }
  return evaluation;
}

absl::Status Trainer::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(visitor->Visit("parameters", x_));
  PrefixVisitor optimizer("optimizer/", visitor), algorithm("algorithm/", visitor),
      model("model/", visitor);
  RETURN_IF_ERROR(parts_.optimizer->VisitState(&optimizer));
  RETURN_IF_ERROR(parts_.algorithm->VisitState(&algorithm));
  if (gradient_ != nullptr) {
    PrefixVisitor loss_scale("loss_scale/", visitor);
    RETURN_IF_ERROR(gradient_->VisitState(&loss_scale));
  }
  if (own_pace_ != nullptr) {
    PrefixVisitor own_pace("own_pace/", visitor);
    RETURN_IF_ERROR(own_pace_->VisitState(&own_pace));
  }
  return parts_.model->VisitState(&model);
}

absl::StatusOr<TensorDigests> Trainer::DigestsAfter(const StepInfo& info) {
  const int64_t every = plan_->config.train().digest_every_steps();
  const int64_t lap_began = info.step - info.step % WorkOf(plan_->config).steps;
  const bool due = own_pace_ == nullptr ? IsDue(every, lap_began, info.step + 1) : every > 0;
  if (!due || !info.ends_lap || !numeric_) return TensorDigests();
  RETURN_IF_ERROR(parts_.algorithm->Quiesce());
  DigestVisitor visitor(worker_.layout);
  HostState host(&visitor);
  RETURN_IF_ERROR(VisitState(&host));
  return visitor.entries();
}

absl::StatusOr<uint64_t> Trainer::Digest() {
  RETURN_IF_ERROR(parts_.algorithm->Quiesce());
  if (!numeric_) return 0;
  DigestVisitor visitor(worker_.layout);
  HostState host(&visitor);
  RETURN_IF_ERROR(VisitState(&host));
  ASSIGN_OR_RETURN(const auto digests, collectives_.GatherBits(visitor.digest()));
  return CombineDigests(digests);
}

absl::StatusOr<bool> Trainer::AnyDiverged() {
  RETURN_IF_ERROR(ReportLastStep());
  monitor_->SendReports();
  ASSIGN_OR_RETURN(const auto diverged, collectives_.Gather(diverged_ ? 1.0 : 0.0));
  return std::count(diverged.begin(), diverged.end(), 1.0) > 0;
}

absl::Status Trainer::Save(int64_t steps_done) {
  RETURN_IF_ERROR(parts_.algorithm->Quiesce());
  return WithContext(checkpointer_->Save(steps_done, parts_.evaluated()),
                     absl::StrCat("checkpoint after step ", steps_done));
}

absl::StatusOr<TrainedState> Trainer::Run() {
  monitor_->Attach(comm_);
  auto trained = RunSteps();
  // This must come before the other workers are told to end, because these then wait for nobody.
  if (absl::IsDeadlineExceeded(trained.status())) {
    monitor_->WriteHangReport(std::string(trained.status().message()));
  } else if (gradient_ != nullptr && !gradient_->failure().ok()) {
    trained = gradient_->failure();  // all workers have finished the step in which this one failed
  }
  monitor_->Detach(comm_);
  // A card may wait for others in an exchange that never ends now, and its memory is only freed
  // when it has done everything. So the others must hear of the error before.
  if (!trained.ok() && x_.place == Place::kDevice) {
    comm_->Abort(WithContext(trained.status(), absl::StrCat("worker ", comm_->rank())));
  }
  return trained;
}

absl::Status Trainer::BetweenSteps(int64_t before, int64_t steps_done) {
  if (!numeric_) return absl::OkStatus();
  if (IsDue(plan_->eval_every_steps, before, steps_done)) {
    const auto evaluation = Evaluate(steps_done, Split::kValidation);
    RETURN_IF_ERROR(
        WithContext(evaluation.status(), absl::StrCat("evaluation at step ", steps_done)));
    const Train& train = plan_->config.train();
    ends_at_target_ = train.stop_at_target() && *evaluation &&
                      ReachesTarget(train, (*evaluation)->loss, (*evaluation)->score());
  } else if (IsDue(plan_->config.train().consensus_every_steps(), before, steps_done)) {
    RETURN_IF_ERROR(
        WithContext(Measure(steps_done), absl::StrCat("measurement at step ", steps_done)));
  }
  if (!IsDue(checkpointer_->every_steps(), before, steps_done)) {
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const bool diverged, AnyDiverged());
  return diverged ? absl::OkStatus() : Save(steps_done);
}

absl::StatusOr<TrainedState> Trainer::RunSteps() {
  TrainedState state;
  ASSIGN_OR_RETURN(int64_t step, Start());
  for (;;) {
    if (!takes_part_) {
      RETURN_IF_ERROR(ReportLastStep());
      monitor_->SendReports();
      ASSIGN_OR_RETURN(step, AwaitReturn(step));
      if (step < 0) return state;
    }
    if (step >= plan_->steps || ends_at_target_ || !monitor_->Enter(comm_->rank(), step)) break;
    RETURN_IF_ERROR(WithContext(ChangeMembers(step), absl::StrCat("change before step ", step)));
    if (!takes_part_) {
      ++step;
      continue;
    }
    const int64_t before = step;
    ASSIGN_OR_RETURN(step, Lap(before));
    if (step == plan_->steps) continue;  // the end comes below
    const absl::Status between = BetweenSteps(before, step);
    if (evaluator_->failed()) {
      RETURN_IF_ERROR(Save(step));
      RETURN_IF_ERROR(collectives_.Gather(0).status());  // the first one completes the checkpoint
    }
    RETURN_IF_ERROR(between);
  }
  RETURN_IF_ERROR(TellAllAway(step));
  // All workers must do the same from here on. They know that they have stopped at the same step,
  // and they ask each other whether anybody's loss was not finite.
  ASSIGN_OR_RETURN(const bool diverged, AnyDiverged());
  // If the run is killed in the last evaluation, it can go on from this checkpoint.
  if (!diverged && numeric_) RETURN_IF_ERROR(Save(step));
  if (step == plan_->steps) RETURN_IF_ERROR(ChangeMembers(step));
  if (!takes_part_) return state;
  ASSIGN_OR_RETURN(state.state_digest, Digest());
  if (diverged || !numeric_) return state;
  if (step < plan_->steps && !ends_at_target_ && !monitor_->out_of_time()) {
    state.interrupted = true;
    RETURN_IF_ERROR(Measure(step));
    return state;
  }
  ASSIGN_OR_RETURN(state.test, Evaluate(step, Split::kTest));
  return state;
}

}  // namespace starling
