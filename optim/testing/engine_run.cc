#include "optim/testing/engine_run.h"

#include <numeric>
#include <utility>

#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

template <typename Use>
void ForEachElement(const Layout& layout, Use use) {
  int64_t k = 0;
  for (const TensorInfo& tensor : layout.tensors) {
    for (int64_t i = 0; i < tensor.count; ++i) use(k++, tensor.offset + i);
  }
}

absl::Status TakeTestStep(const TestRun& run, const Layout& layout, int rank, int64_t step,
                          Engine* engine) {
  StepInfo info;
  info.step = step;
  info.round = info.mixing = step / run.every_steps;
  info.mixes = (step + 1) % run.every_steps == 0;
  if (step + 1 < run.steps && (step + 2) % run.every_steps == 0) {
    info.next_round = (step + 1) / run.every_steps;
  }
  info.lr = info.lr_max = run.lr(step);
  RETURN_IF_ERROR(engine->BeginStep(info));
  ops::Zero(engine->g());
  const auto x = engine->x().as<double>(), g = engine->g().as<double>();
  ForEachElement(layout, [&](int64_t k, int64_t at) {
    if (engine->is_sampled()) g[at] = run.objective.Gradient(rank, k, x[at]);
  });
  for (int b = 0; b < engine->buckets(); ++b) RETURN_IF_ERROR(engine->BucketReady(b));
  return engine->EndStep();
}

}  // namespace

std::vector<double> ElementsOf(const Layout& layout, Buffer vector) {
  std::vector<double> elements;
  ForEachElement(layout, [&](int64_t, int64_t at) { elements.push_back(vector.as<double>()[at]); });
  return elements;
}

absl::StatusOr<TestRunResult> TrainEngines(const TestRun& run,
                                           const std::function<void(Engine::Parts*)>& change) {
  const Layout layout = TestLayout(run.bucket_bytes, DType::kF64);
  TestRunResult result;
  result.x.resize(run.workers());
  std::vector<int64_t> bytes(run.workers());
  const auto train = [&](Communicator* comm) -> absl::Status {
    const int rank = comm->rank();
    const Arena x(layout.size, DType::kF64);
    ForEachElement(layout, [&](int64_t k, int64_t at) {
      x.buffer().as<double>()[at] = run.x0.empty() ? 1 : run.x0[rank][k];
    });
    Engine::Parts parts;
    parts.x = x.buffer();
    parts.worker.comm = comm;
    parts.worker.seed = run.seed;
    parts.worker.layout = &layout;
    parts.worker.topology = run.topology.get();
    parts.worker.mixing = run.mixing;
    parts.worker.mixing.every_steps = run.every_steps;
    parts.worker.mixing.deadline = absl::Seconds(30);  // names who hangs
    ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>(run.algorithm, run.config));
    ASSIGN_OR_RETURN(parts.optimizer, CreateFromText<Optimizer>("sgd", run.optimizer_config));
    change(&parts);
    ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));
    for (int64_t step = 0; step < run.steps; ++step) {
      RETURN_IF_ERROR(TakeTestStep(run, layout, rank, step, engine.get()));
    }
    RETURN_IF_ERROR(engine->Quiesce());
    result.x[rank] = ElementsOf(layout, engine->x());
    bytes[rank] = comm->bytes_sent(Traffic::kTraining);
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(RunWorkers(run.workers(), run.workers(), train));
  result.bytes_sent = std::accumulate(bytes.begin(), bytes.end(), int64_t{0});
  return result;
}

}  // namespace starling
