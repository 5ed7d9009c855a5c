// Counts the copies of the model that an engine allocates, parameters and gradients included.
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "core/arena_meter.h"
#include "core/create_from_text.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/engine.h"

namespace starling {
namespace {

constexpr int kWorkers = 8;

// Shares no memory and sums by messages, as the backends "mpi" and "tcp" do.
class AsProcess final : public Communicator {
 public:
  explicit AsProcess(Communicator* comm)
      : Communicator(comm->rank(), comm->size(), comm->workers_per_node(), &comm->clock()),
        comm_(comm) {}

  void Abort(const absl::Status& reason) override { comm_->Abort(reason); }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    return comm_->Exchange(sends, receives, options);
  }

  Communicator* comm_;
};

struct Method {
  std::string algorithm, config, topology;
  double on_threads, on_processes;  // the most copies per worker
  std::string optimizer = "adam";
  bool compressed = false;
};

// Buckets of different sizes, so that scratch memory for one may not fit another.
Layout UnevenLayout() {
  std::vector<TensorInfo> tensors;
  for (const int64_t rows : {3, 1, 8, 2, 8, 5}) {
    tensors.emplace_back().name = absl::StrCat("t", tensors.size());
    tensors.back().shape = {rows, 4096};
  }
  return MakeLayout(std::move(tensors), /*bucket_bytes=*/1, SizeOf(DType::kF32));
}

absl::Status Train(const Method& method, Worker worker) {
  Engine::Parts parts;
  parts.worker = std::move(worker);
  ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>(method.algorithm, method.config));
  ASSIGN_OR_RETURN(parts.optimizer, CreateFromText<Optimizer>(method.optimizer, ""));
  ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));
  constexpr int kSteps = 8;
  for (int64_t step = 0; step < kSteps; ++step) {
    StepInfo info;
    info.step = info.round = step;
    if (step + 1 < kSteps) info.next_round = step + 1;
    RETURN_IF_ERROR(engine->BeginStep(info));
    for (int b = 0; b < engine->buckets(); ++b) RETURN_IF_ERROR(engine->BucketReady(b));
    RETURN_IF_ERROR(engine->EndStep());
  }
  return engine->Quiesce();
}

absl::StatusOr<double> CopiesOf(const Method& method, bool as_processes) {
  const Layout layout = UnevenLayout();
  Topology::Context world;
  world.workers = kWorkers;
  world.workers_per_node = 4;
  ASSIGN_OR_RETURN(const auto topology, CreateFromText<Topology>(method.topology, "", world));
  ASSIGN_OR_RETURN(const auto top_k, CreateFromText<Compressor>("top_k", ""));
  // With one core no thread is interrupted while it hands a buffer back.
  ASSIGN_OR_RETURN(
      const auto backend,
      CreateFromText<Backend>("threads", "", {kWorkers, world.workers_per_node, /*cores=*/1}));
  std::atomic<int64_t> bytes{0};
  RETURN_IF_ERROR(backend->Run([&](Communicator* comm) -> absl::Status {
    const ArenaMeter meter;
    AsProcess process(comm);
    Worker worker;
    worker.comm = as_processes ? &process : comm;
    worker.layout = &layout;
    worker.topology = topology.get();
    if (method.compressed) worker.mixing.compressor = top_k.get();
    RETURN_IF_ERROR(Train(method, worker));
    bytes += meter.peak_bytes();
    return absl::OkStatus();
  }));
  return static_cast<double>(bytes) / kWorkers / static_cast<double>(layout.size * sizeof(float));
}

TEST(CopiesTest, MethodsHoldTheirStateAndTheirMessages) {
  const std::vector<Method> methods = {
      {"allreduce", "", "ring", 4, 4.875},
      {"gossip", "", "one_peer_exp", 6, 6},
      {"gossip", "", "ring", 6, 7},
      {"gossip", "order: ATC", "ring", 6, 7},
      {"gossip", "", "alternating_exp_ring", 6, 6.875, "accum_adam"},
      {"diloco", "", "ring", 6, 6.875},
      {"diloco", "outer_lr: 1 outer_momentum: 0", "ring", 6.25, 6.25, "adam", /*compressed=*/true}};
  for (const Method& method : methods) {
    for (const bool as_processes : {false, true}) {
      SCOPED_TRACE(absl::StrCat(method.algorithm, " ", method.config, " over ", method.topology,
                                as_processes ? " as processes" : " on threads"));
      const absl::StatusOr<double> copies = CopiesOf(method, as_processes);
      ASSERT_EQ(copies.status(), absl::OkStatus());
      EXPECT_GE(*copies, 4);  // x, g and Adam's moments
      EXPECT_LE(*copies, as_processes ? method.on_processes : method.on_threads);
    }
  }
}

}  // namespace
}  // namespace starling
