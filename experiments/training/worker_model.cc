#include "experiments/training/worker_model.h"

#include <malloc.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/streams.h"
#include "core/random/random.h"
#include "core/status.h"
#include "experiments/plan/pipeline/activation_type.h"
#include "experiments/training/pipeline/layer_owners.h"
#include "experiments/training/pipeline/pipelined_model.h"
#include "models/starting_weights.h"

namespace starling {
namespace {

// Returns Worker::sum_over_shards for the stages of `replica`. They make equally many steps, so
// they count no tokens.
SumOverShards SumOverStages(std::vector<int> replica, Communicator* world,
                            absl::Duration deadline) {
  ExchangeOptions options;
  options.deadline = deadline;
  options.traffic = Traffic::kMeasurement;
  std::sort(replica.begin(), replica.end());
  return [=, round = int64_t{0}](double* squares, double*) mutable -> absl::Status {
    // Clipping has the buckets 0 and 1 of this stream.
    ASSIGN_OR_RETURN(auto sum, world->AllReduceSum(replica, {kGradientNormStream, round++, 2, 0},
                                                   AsBuffer(absl::MakeSpan(squares, 1)), options));
    return sum->Wait();
  };
}

// Connects the worker's stage to its neighbours in the pipeline and to its peers in other replicas.
absl::Status JoinPipeline(const Plan& plan, Collectives* all, int64_t first_step,
                          WorkerModel* model) {
  Communicator* const comm = all->comm();
  const StagePlace place = plan.PlaceOf(comm->rank());
  std::vector<int> peers;
  peers.reserve(plan.replicas.size());
  for (const std::vector<int>& replica : plan.replicas) {
    // If replicas are cut in different ways, FindLayers says below who has which layers.
    peers.push_back(replica[plan.same_layout ? place.stage : 0]);
  }
  peers[place.replica] = comm->rank();
  const absl::Duration deadline = absl::Seconds(plan.config.mixing().timeout_seconds());
  model->clipping.stages = plan.replicas[place.replica];
  model->clipping.world = comm;
  model->stage_comm = std::make_unique<SubCommunicator>(comm, place.replica, std::move(peers));
  model->same_stage =
      std::make_unique<Collectives>(model->stage_comm.get(), deadline, kSameStageStream);
  model->replicas = model->same_stage.get();
  model->parts.model = MakePipelinedModel(
      std::move(model->parts.model), plan.replicas[place.replica], comm, WorkOf(plan.config, place),
      {first_step, plan.steps - first_step}, deadline, ActivationType(plan.config, plan.dtype));
  if (plan.keeps_stages_tied) {
    model->sum_over_stages = SumOverStages(plan.replicas[place.replica], comm, deadline);
  }
  if (plan.same_layout) return absl::OkStatus();
  ASSIGN_OR_RETURN(auto layers, FindLayers(model->parts.model->layout(), place.replica,
                                           model->stage_comm->size(), all));
  model->stage_comm->SetBuckets(std::move(layers));
  return absl::OkStatus();
}

// Returns freed heap memory to the system. A model is built from many tensors, whose memory would
// otherwise stay resident for the whole run.
void TrimHeap(const Communicator& comm, int64_t parameters) {
  if (comm.place() != Place::kVirtual && parameters >= (1 << 18)) malloc_trim(0);
}

}  // namespace

Engine::Parts WorkerModel::TakeEngineParts(const MixingPlan& plan) {
  Engine::Parts engine;
  engine.worker = WorkerOf(plan, replicas->comm());
  engine.worker.layout = &parts.model->layout();
  engine.worker.sum_over_shards = sum_over_stages;
  if (parts.whole != nullptr) {
    engine.worker.whole = &parts.whole->layout();
    engine.worker.whole_x = whole_x;
    engine.worker.set_units = [thin = parts.model.get()](const DealtUnits& units, bool scaled) {
      return thin->SetUnits(units, scaled);
    };
  }
  engine.algorithm = std::move(parts.algorithm);
  engine.optimizer = std::move(parts.optimizer);
  engine.x = x;
  engine.g = g;
  engine.dtype = plan.dtype;
  engine.clipping = clipping;
  engine.conditions = plan.conditions;
  const auto& local = plan.config.local_parameters();
  engine.local_parameters.assign(local.begin(), local.end());
  engine.local_optimizer = std::move(parts.local_optimizer);
  // A simulation of time alone may have another model's layout, and updates nothing.
  if (x.place != Place::kVirtual) engine.param_groups = plan.param_groups;
  return engine;
}

absl::StatusOr<WorkerModel> MakeWorkerModel(const Plan& plan, Collectives* all, int64_t first_step,
                                            bool resumes) {
  Communicator* const comm = all->comm();
  WorkerModel model;
  WorkerParts& parts = model.parts;
  model.replicas = all;
  model.clipping = MeanClippingOf(plan.config.train());
  ASSIGN_OR_RETURN(parts, MakeWorkerParts(plan, comm));
  if (StagesOf(plan.config) > 1) RETURN_IF_ERROR(JoinPipeline(plan, all, first_step, &model));
  const int64_t size = parts.model->layout().size;
  TrimHeap(*comm, size);
  const auto vector = [&](Buffer given) -> absl::StatusOr<Buffer> {
    return given.count > 0 ? given : comm->Allocate(size, plan.dtype);
  };
  ASSIGN_OR_RETURN(model.x, vector(parts.x));
  // All workers start from the same values, because all draw them from the stream of worker 0.
  const uint64_t stream =
      StreamKey(plan.config.seed(), Purpose::kInitialization, /*worker=*/0, /*step=*/0);
  RETURN_IF_ERROR(parts.model->Initialize(stream, model.x));
  model.whole_x = model.x;
  if (parts.whole != nullptr) {
    ASSIGN_OR_RETURN(model.whole_x, comm->Allocate(parts.whole->layout().size, plan.dtype));
    RETURN_IF_ERROR(parts.whole->Initialize(stream, model.whole_x));
  }
  const Train& train = plan.config.train();
  if (model.x.place != Place::kVirtual && train.has_init_from() && !resumes) {
    RETURN_IF_ERROR(
        LoadStartingWeights(train.init_from(), parts.evaluated(), model.whole_x).status());
  }
  // The model lets go of its own parameters before the gradient takes memory.
  RETURN_IF_ERROR(parts.model->Bind(model.x, /*g=*/{}));
  TrimHeap(*comm, size);
  ASSIGN_OR_RETURN(model.g, vector(parts.g));
  RETURN_IF_ERROR(parts.model->Bind(model.x, model.g));
  return model;
}

}  // namespace starling
