#include "optim/testing/elastic_loop.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/live/member_communicator.h"
#include "core/create_from_text.h"
#include "core/device/arena.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/elastic_worker.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

class UnfusedDescent final : public Optimizer {
 public:
  double lr() const override { return 1; }
  absl::Status Start(const Layout&, DType, Place) override { return absl::OkStatus(); }
  void BeginStep() override {}
  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

  absl::Status Update(const UpdateArgs& args) override {
    if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
    ops::Axpy(-args.lr, args.gradient, args.x);
    if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
    return absl::OkStatus();
  }
};

class NoisyLoop final : public ElasticWorker::Loop {
 public:
  NoisyLoop(const ElasticMethod& method, const TestProcess& process)
      : method_(method),
        process_(process),
        comm_(process.site, TestSites::kRanks, method.place, process.members),
        elastic_(process.members, TestSites::kRanks, method.topology.get()) {}

  absl::Status Run() {
    const absl::Status status = Train();
    if (!status.ok()) process_.members->Leave(/*waits=*/false);  // They may still read from g.
    return status;
  }

 private:
  absl::Status Train() {
    ASSIGN_OR_RETURN(x_, MakeArena(layout_.size, DType::kF64, method_.place));
    ASSIGN_OR_RETURN(g_, MakeArena(layout_.size, DType::kF64, method_.place));
    RETURN_IF_ERROR(GetEngine(/*anew=*/true).status());
    const int64_t in_flight = engine_->algorithm()->facts().steps_in_flight;
    const auto boundary_after = [&](int64_t step) {
      ++step;
      while (!Mixes(step - 1 - in_flight)) ++step;
      return step;
    };
    for (int64_t step = 0; process_.should_continue(step); ++step) {
      ASSIGN_OR_RETURN(const auto next, elastic_.BeforeStep(step, boundary_after, this));
      if (!next) break;
      step = *next;
      if (is_first_ && method_.on_entrance) method_.on_entrance(process_.site, engine_.get());
      RETURN_IF_ERROR(Step(step));
      RETURN_IF_ERROR(Note(step, /*is_mixed=*/boundary_after(step) == step + 1));
    }
    return engine_->Quiesce();
  }

  absl::StatusOr<Engine*> GetEngine(bool anew) override {
    if (std::exchange(has_applied_, false) && method_.before_download) {
      method_.before_download(process_.site);
    }
    if (!anew) return engine_.get();
    is_first_ = true;
    engine_.reset();
    Engine::Parts parts;
    parts.worker = MakeWorker();
    ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>(method_.algorithm, method_.config));
    parts.optimizer = std::make_unique<UnfusedDescent>();
    if (!method_.optimizer.empty()) {
      ASSIGN_OR_RETURN(parts.optimizer, CreateFromText<Optimizer>(method_.optimizer, ""));
    }
    parts.x = x_.buffer();
    parts.g = g_.buffer();
    ASSIGN_OR_RETURN(engine_, Engine::Start(std::move(parts)));
    return engine_.get();
  }

  Worker MakeWorker() {
    Worker worker;
    worker.comm = &comm_;
    worker.layout = &layout_;
    worker.topology = method_.topology.get();
    worker.mixing = method_.mixing;
    worker.is_live = true;
    worker.outcome = &outcome_;
    worker.on_outer_step = [this] {
      if (method_.on_fed_step && !process_.members->Downloaders().empty()) method_.on_fed_step();
      return elastic_.OnOuterStep(engine_->algorithm());
    };
    worker.sum_over_shards = [this](double* squares, double* tokens) {
      for (double* const value : {squares, tokens}) {
        if (value == nullptr) continue;
        ASSIGN_OR_RETURN(*value, process_.local_peers->Add(process_.shard, *value));
      }
      return absl::OkStatus();
    };
    return worker;
  }

  absl::StatusOr<JoinState> Describe() override {
    has_applied_ = true;
    RETURN_IF_ERROR(process_.local_peers->Add(process_.shard, 0).status());
    ASSIGN_OR_RETURN(const uint64_t digest, DigestOfX());
    return JoinState{0, absl::StrCat(digest), ""};
  }
  absl::Status Save(Part, StateVisitor* writer) override {
    if (method_.before_transfer) method_.before_transfer();
    std::string ballast = method_.ballast;
    return writer->VisitBytes("ballast", &ballast);
  }
  absl::Status Load(Part, StateVisitor* reader) override {
    std::string ballast;
    RETURN_IF_ERROR(reader->VisitBytes("ballast", &ballast));
    return ballast == method_.ballast ? absl::OkStatus() : absl::DataLossError("another ballast");
  }

  bool Mixes(int64_t step) const {
    return step >= 0 && (step + 1) % method_.mixing.every_steps == 0;
  }
  int64_t RoundOf(int64_t step) const {
    return step / method_.mixing.every_steps * method_.mixing.rounds;
  }

  absl::Status Move(Buffer from, Buffer to) const {
    ops::Copy(from, to);
    return from.place == to.place ? absl::OkStatus() : LinkedDevice()->Wait(CurrentQueue());
  }

  absl::Status Step(int64_t step) {
    RETURN_IF_ERROR(process_.local_peers->Add(process_.shard, 0).status());  // as FSDP's all-gather
    StepInfo info;
    info.step = step;
    info.mixes = Mixes(step);
    info.round = RoundOf(step);
    if (Mixes(step + 1)) info.next_round = RoundOf(step + 1);
    info.lr = info.lr_max = 0.05;
    if (method_.counts_tokens) info.tokens = 1 + (process_.site + step) % 3;
    RETURN_IF_ERROR(engine_->BeginStep(info));
    RETURN_IF_ERROR(Move(x_.buffer(), on_host_.buffer()));
    Random random(StreamKey(process_.shard, Purpose::kTest, process_.site, step));
    const double factor =
        method_.gradient_factor ? method_.gradient_factor(process_.site, step) : 1;
    for (const TensorInfo& tensor : layout_.tensors) {
      for (double& value : on_host_.buffer().Slice(tensor.offset, tensor.count).as<double>()) {
        value = factor * (value - random.Uniform());
      }
    }
    RETURN_IF_ERROR(Move(on_host_.buffer(), g_.buffer()));
    for (int b = 0; b < engine_->buckets(); ++b) RETURN_IF_ERROR(engine_->BucketReady(b));
    return engine_->EndStep();
  }

  absl::StatusOr<uint64_t> DigestOfX() {
    const Buffer x = on_host_.buffer();
    RETURN_IF_ERROR(Move(x_.buffer(), x));
    return DigestBytes({static_cast<const char*>(x.data), static_cast<size_t>(x.bytes())});
  }

  absl::Status Note(int64_t step, bool is_mixed) {
    CompletedStep made{step, elastic_.membership().living(), 0, std::exchange(is_first_, false)};
    ASSIGN_OR_RETURN(made.own_digest, DigestOfX());
    if (method_.is_shared && is_mixed) {
      made.digest = made.own_digest;
      if (CatchUp* const catch_up = engine_->algorithm()->catch_up()) {
        DigestVisitor shared(&layout_);
        RETURN_IF_ERROR(catch_up->VisitShared(&shared));
        made.digest = shared.digest();
      }
    }
    if (method_.after_step) method_.after_step(process_.site, outcome_);
    process_.note(std::move(made));
    return absl::OkStatus();
  }

  const ElasticMethod& method_;
  const TestProcess& process_;
  const Layout layout_ = TestLayout(/*bucket_bytes=*/1000, DType::kF64);
  MemberCommunicator comm_;
  ElasticWorker elastic_;
  AverageOutcome outcome_;
  Arena x_, g_, on_host_{layout_.size, DType::kF64};
  std::unique_ptr<Engine> engine_;
  bool is_first_ = true, has_applied_ = false;
};

}  // namespace

absl::Status RunElasticLoop(const ElasticMethod& method, const TestProcess& process) {
  if (method.place == Place::kHost) return NoisyLoop(method, process).Run();
  ASSIGN_OR_RETURN(const OwnedQueue queue, OwnedQueue::New());
  const QueueScope scope(queue.get());
  return NoisyLoop(method, process).Run();
}

}  // namespace starling
