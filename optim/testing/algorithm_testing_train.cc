// Train of algorithm_testing.h: one worker's trainer, reduced to what an algorithm sees of it.
#include <cmath>
#include <cstring>
#include <limits>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "core/create_from_text.h"
#include "core/dealt_units.h"
#include "core/diagonal_least_squares.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/engine.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

// x <- mix(x) - lr g, without state. Expects whole buckets, each once per step.
template <typename T>
class PlainDescent final : public Optimizer {
 public:
  double lr() const override { return 0.1; }
  bool is_plain() const override { return true; }

  absl::Status Start(const Layout& layout, DType type, Place) override {
    EXPECT_EQ(type, DTypeOf<T>::value);
    layout_ = &layout;
    begun_ = false;
    return absl::OkStatus();
  }

  void BeginStep() override {
    if (begun_) {
      EXPECT_EQ(updated_.size(), layout_->buckets.size()) << "ranges left out";
    }
    begun_ = true;
    updated_.clear();
  }

  absl::Status Update(const UpdateArgs& args) override {
    EXPECT_TRUE(updated_.emplace(args.offset, args.x.count).second) << "a range twice in a step";
    const auto x = args.x.as<T>(), g = args.gradient.as<T>();
    std::vector<T> mixed(x.begin(), x.end()), values(x.size());
    if (!args.mix.empty()) mixed.assign(x.size(), 0);
    for (const Source& source : args.mix) {
      ops::Convert(source.values, AsBuffer(absl::MakeSpan(values)));  // may be narrower
      for (size_t k = 0; k < x.size(); ++k) mixed[k] += static_cast<T>(source.weight) * values[k];
    }
    for (size_t k = 0; k < x.size(); ++k) x[k] = mixed[k] - static_cast<T>(args.lr) * g[k];
    if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  const Layout* layout_ = nullptr;
  bool begun_ = false;
  std::map<int64_t, int64_t> updated_;  // in this step: offset to count
};

// Saves all state that it visits, or loads it back.
class SavedState final : public StateVisitor {
 public:
  explicit SavedState(const Layout& layout) : layout_(layout) {}

  void StartLoading() { loading_ = true; }

  absl::Status Visit(absl::string_view name, Buffer state) override {
    EXPECT_LE(state.count, layout_.size) << name;
    return Swap(name, static_cast<char*>(state.data), state.bytes());
  }
  absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t>,
                           Buffer state) override {
    return Swap(name, static_cast<char*>(state.data), state.bytes());
  }
  absl::Status VisitBytes(absl::string_view name, std::string* state) override {
    if (loading_) state->resize(saved_[std::string(name)].size());
    return Swap(name, state->data(), static_cast<int64_t>(state->size()));
  }

 private:
  absl::Status Swap(absl::string_view name, char* data, int64_t size) {
    if (loading_) {
      const std::string& saved = saved_[std::string(name)];
      if (static_cast<int64_t>(saved.size()) != size) {
        return absl::InternalError(absl::StrCat("state ", name, " has changed its size"));
      }
      if (size > 0) std::memcpy(data, saved.data(), size);
    } else if (!saved_.emplace(std::string(name), std::string(data, size)).second) {
      return absl::InternalError(absl::StrCat("two states called ", name));
    }
    return absl::OkStatus();
  }

  const Layout& layout_;
  bool loading_ = false;
  std::map<std::string, std::string> saved_;
};

// Lets every axis that `workers` can share equally run over hidden units of its own.
Layout WithUnits(Layout layout, int workers) {
  for (TensorInfo& tensor : layout.tensors) {
    for (size_t axis = 0; axis < tensor.shape.size(); ++axis) {
      if (tensor.shape[axis] % workers != 0) continue;
      tensor.units.resize(tensor.shape.size());
      tensor.units[axis] = absl::StrCat(tensor.name, axis);
    }
  }
  return layout;
}

// What one worker contributes to a TestRunResult.
struct WorkerResult {
  std::vector<double> x, average;
  std::vector<int64_t> trained;
  AlgorithmFacts facts;
  std::vector<int64_t> started_in_begin, started_in_ready, started_in_end;
  int64_t bytes_sent = 0;
};

template <typename T>
class TestTrainer {
 public:
  TestTrainer(const TestRun& run, const std::vector<Membership>* memberships, Communicator* comm,
              WorkerResult* result)
      : run_(run), memberships_(*memberships), comm_(comm), result_(result) {}

  absl::Status Run() {
    RETURN_IF_ERROR(MakeModel());
    ForEachParameter(layout_, [&](int64_t k, int64_t at) {
      x()[at] = run_.x0.empty() ? T(1) : static_cast<T>(run_.x0[comm_->rank()][k]);
    });
    RETURN_IF_ERROR(Start());
    result_->facts = engine_->algorithm()->facts();
    for (int64_t step = 1; step < run_.steps; ++step) {
      if (run_.lr(step) > run_.lr(warmup_steps_)) warmup_steps_ = step;
    }
    for (int64_t step = 0; step < run_.steps; ++step) {
      if (ChangesAt(step)) RETURN_IF_ERROR(Change());
      if (!members().alive[comm_->rank()]) {
        for (auto* started :
             {&result_->started_in_begin, &result_->started_in_ready, &result_->started_in_end}) {
          started->push_back(0);
        }
        continue;
      }
      RETURN_IF_ERROR(Step(step));
      if (run_.after_step) {
        RETURN_IF_ERROR(run_.after_step(step, comm_->rank(), engine_->algorithm()));
      }
      if (run_.estimate_every > 0 && (step + 1) % run_.estimate_every == 0) {
        RETURN_IF_ERROR(Average(step));
      }
      if (step + 1 == run_.restart_after) RETURN_IF_ERROR(Restart());
    }
    if (members().alive[comm_->rank()]) RETURN_IF_ERROR(Average(run_.steps));
    result_->bytes_sent = comm_->bytes_sent(Traffic::kTraining);
    ForEachParameter(layout_, [&](int64_t, int64_t at) { result_->x.push_back(x()[at]); });
    return absl::OkStatus();
  }

 private:
  static constexpr DType kType = DTypeOf<T>::value;

  absl::Span<T> x() const { return x_.buffer().as<T>(); }
  absl::Span<T> g() const { return g_.buffer().as<T>(); }

  // Calls f(index without padding, index in the arena).
  template <typename F>
  static void ForEachParameter(const Layout& layout, const F& f) {
    int64_t k = 0;
    for (const TensorInfo& tensor : layout.tensors) {
      for (int64_t i = 0; i < tensor.count; ++i) f(k++, tensor.offset + i);
    }
  }

  // The model is the same for all algorithms, but of those that deal units it has a share.
  absl::Status MakeModel() {
    ASSIGN_OR_RETURN(const auto algorithm, CreateFromText<Algorithm>(run_.algorithm, run_.config));
    layout_ = whole_ = TestLayout(run_.bucket_bytes, kType);
    if (algorithm->facts().deals_units) {
      whole_ = WithUnits(whole_, comm_->size());
      ASSIGN_OR_RETURN(auto thin, ThinTensors(whole_.tensors, comm_->size()));
      layout_ = MakeLayout(std::move(thin), run_.bucket_bytes, SizeOf(kType));
      worker_.whole = &whole_;
      worker_.set_units = [this](const DealtUnits& units, bool scaled) {
        parameters_ = DealtParameters(whole_.tensors, units);
        scaled_ = scaled;
        return absl::OkStatus();
      };
    }
    parameters_ = DealtParameters(layout_.tensors, {});
    x_ = Arena(layout_.size, kType);
    g_ = Arena(layout_.size, kType);
    return absl::OkStatus();
  }

  absl::Status Start() {
    Engine::Parts parts;
    if (run_.optimizer.empty()) {
      parts.optimizer = std::make_unique<PlainDescent<T>>();
    } else {
      ASSIGN_OR_RETURN(parts.optimizer,
                       CreateFromText<Optimizer>(run_.optimizer, run_.optimizer_config));
    }
    ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>(run_.algorithm, run_.config));
    worker_.seed = run_.seed;
    worker_.comm = comm_;
    worker_.topology = run_.topology.get();
    worker_.layout = &layout_;
    worker_.mixing = run_.mixing;
    worker_.mixing.every_steps = run_.every_steps;
    worker_.mixing.deadline = absl::Seconds(30);  // names who hangs, before the test is killed
    if (parts.algorithm->facts().solves_layers) {
      worker_.layer = [this](int64_t layer) { return Layer(layer); };
    }
    const Arena whole_x(whole_.size, kType);
    worker_.whole_x = whole_x.buffer();
    const std::vector<double> start = run_.x0.empty() ? std::vector<double>() : MeanRow(run_.x0);
    ForEachParameter(whole_, [&](int64_t k, int64_t at) {
      whole_x.buffer().as<T>()[at] = start.empty() ? T(1) : static_cast<T>(start[k]);
    });
    examples_.assign(comm_->size(), 1);
    worker_.examples = examples_;
    worker_.gradient_at = [this](Buffer point, Buffer gradient) {
      absl::c_copy(GradientAt(point.as<T>()), gradient.as<T>().begin());
      return absl::OkStatus();
    };
    parts.worker = worker_;
    parts.x = x_.buffer();
    parts.g = g_.buffer();
    ASSIGN_OR_RETURN(engine_, Engine::Start(std::move(parts)));
    return absl::OkStatus();
  }

  // The layers are the tensors, in turn, and their least squares are this worker's objective.
  absl::StatusOr<LeastSquares*> Layer(int64_t layer) {
    const int tensor = static_cast<int>(layer % static_cast<int64_t>(layout_.tensors.size()));
    layer_ = std::make_unique<DiagonalLeastSquares>(layout_, tensor,
                                                    run_.objective.curvature[comm_->rank()],
                                                    run_.objective.center[comm_->rank()]);
    return layer_.get();
  }

  const Membership& members() const { return memberships_[epoch_]; }
  bool ChangesAt(int64_t step) const {
    return epoch_ < run_.changes.size() && run_.changes[epoch_].step == step;
  }

  absl::Status Change() {
    const Membership& before = members();
    const Membership& after = memberships_[++epoch_];
    return engine_->ChangeMembers(before, after);
  }

  absl::Status Step(int64_t step) {
    StepInfo info;
    info.step = step;
    info.mixes = (step + 1) % run_.every_steps == 0;
    info.round = step / run_.every_steps * run_.mixing.rounds;
    const int64_t next = step + 1;
    if (next < run_.steps && (next + 1) % run_.every_steps == 0 && !ChangesAt(next)) {
      info.next_round = next / run_.every_steps * run_.mixing.rounds;
    }
    info.lr = run_.lr(step);
    info.lr_max = run_.lr(warmup_steps_);
    info.warms_up = step < warmup_steps_;
    CountStarted();
    RETURN_IF_ERROR(engine_->Step(info, [&](HandOverBucket hand_over) {
      result_->started_in_begin.push_back(CountStarted());
      const absl::Status status = ForwardBackward(hand_over);
      result_->started_in_ready.push_back(CountStarted());
      return status;
    }));
    result_->started_in_end.push_back(CountStarted());
    std::vector<T> unpadded(layout_.size);
    ForEachParameter(layout_, [&](int64_t, int64_t at) { unpadded[at] = x()[at]; });
    EXPECT_EQ(absl::MakeConstSpan(unpadded), x()) << "the padding has changed";
    return absl::OkStatus();
  }

  // Exchanges begun since the last call. Phases of a group sum, which begin whenever the one before
  // has ended, count as one.
  int64_t CountStarted() {
    int64_t count = 0;
    for (const ExchangeRecord& record : comm_->recorder().Records()) {
      if (record.number < next_record_) continue;
      next_record_ = record.number + 1;
      if (record.traffic != Traffic::kTraining) continue;
      count += started_.emplace(record.key.stream, record.key.round, record.key.bucket).second;
    }
    return count;
  }

  std::vector<T> GradientAt(absl::Span<const T> point) const {
    std::vector<T> gradient(layout_.size);
    ForEachParameter(layout_, [&](int64_t k, int64_t at) {
      double curvature = run_.objective.curvature[comm_->rank()][parameters_[k]];
      double center = run_.objective.center[comm_->rank()][parameters_[k]];
      if (scaled_) {  // as Model::SetUnits says
        center *= std::sqrt(curvature / comm_->size());
        curvature = 1;
      }
      gradient[at] = static_cast<T>(curvature) * (point[at] - static_cast<T>(center));
    });
    return gradient;
  }

  // The gradient at x as it is now; each bucket's appears just before the bucket is ready.
  absl::Status ForwardBackward(HandOverBucket hand_over) {
    const std::vector<T> x_then(x().begin(), x().end());
    const std::vector<T> gradient = GradientAt(x_then);
    result_->trained = parameters_;
    for (T& value : g()) value = std::numeric_limits<T>::quiet_NaN();
    for (size_t b = 0; b < layout_.buckets.size(); ++b) {
      const Range& range = layout_.buckets[b];
      const int64_t bytes = range.count * SizeOf(kType);
      EXPECT_EQ(std::memcmp(&x()[range.offset], &x_then[range.offset], bytes), 0)
          << "x has changed while the model reads it";
      std::memcpy(&g()[range.offset], &gradient[range.offset], bytes);
      RETURN_IF_ERROR(hand_over(static_cast<int>(b)));
    }
    return absl::OkStatus();
  }

  // The average model, with sums over all workers that run while nothing else may move.
  absl::Status Average(int64_t step) {
    RETURN_IF_ERROR(engine_->Quiesce());
    const std::vector<T> before(x().begin(), x().end());
    Arena numerator(whole_.size, kType), weight(1, DType::kF64);
    RETURN_IF_ERROR(
        engine_->algorithm()->Estimate(numerator.buffer(), &weight.buffer().as<double>()[0]));
    const std::vector<int> living = members().living();
    ExchangeOptions measurement;
    measurement.traffic = Traffic::kMeasurement;
    uint16_t stream = 60000;
    for (const Buffer& values : {numerator.buffer(), weight.buffer()}) {
      ASSIGN_OR_RETURN(auto work,
                       comm_->AllReduceSum(living, {stream++, step, 0, 0}, values, measurement));
      RETURN_IF_ERROR(work->Wait());
    }
    EXPECT_EQ(absl::MakeConstSpan(before), x()) << "x has moved after Quiesce";
    result_->average.clear();
    ForEachParameter(whole_, [&](int64_t, int64_t at) {
      result_->average.push_back(numerator.buffer().as<T>()[at] / weight.buffer().as<double>()[0]);
    });
    // The algorithm has divided weights that take their input from hidden units (algorithm.h).
    size_t k = 0;
    for (const TensorInfo& tensor : whole_.tensors) {
      const bool divided = tensor.units.size() > 1 && !tensor.units[1].empty();
      for (int64_t i = 0; i < tensor.count; ++i, ++k) {
        if (divided) result_->average[k] *= comm_->size();
      }
    }
    return absl::OkStatus();
  }

  // As after a crash: only x and what VisitState shows survives.
  absl::Status Restart() {
    RETURN_IF_ERROR(engine_->Quiesce());
    SavedState state(layout_);
    RETURN_IF_ERROR(engine_->VisitState(&state));
    engine_.reset();
    RETURN_IF_ERROR(Start());
    RETURN_IF_ERROR(engine_->RestoreMembers(members()));
    state.StartLoading();
    return engine_->VisitState(&state);
  }

  const TestRun& run_;
  const std::vector<Membership>& memberships_;
  size_t epoch_ = 0;
  int64_t warmup_steps_ = 0;  // steps before the one with the largest learning rate
  Communicator* comm_;
  WorkerResult* result_;
  Layout whole_, layout_;            // of the model, and of what this worker trains of it
  std::vector<int64_t> parameters_;  // which of the model's parameters x has, in its order
  bool scaled_ = false;              // whether the algorithm scales them
  Arena x_, g_;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<LeastSquares> layer_;  // the last one that the algorithm has asked for
  Worker worker_;
  std::vector<int64_t> examples_;
  int64_t next_record_ = 0;  // number of the first exchange not yet counted
  std::set<std::tuple<uint16_t, int64_t, int32_t>> started_;  // exchanges: stream, round, bucket
};

void AddCounts(const std::vector<int64_t>& from, std::vector<int64_t>* to) {
  to->resize(from.size());
  for (size_t i = 0; i < from.size(); ++i) (*to)[i] += from[i];
}

}  // namespace

absl::StatusOr<TestRunResult> Train(const TestRun& run) {
  std::vector<WorkerResult> workers(run.workers());
  std::vector<std::shared_ptr<const Topology>> owned;
  const std::vector<Membership> memberships = MembershipsOf(run, &owned);
  const auto body = [&](Communicator* comm) {
    WorkerResult* result = &workers[comm->rank()];
    return run.type == DType::kF32 ? TestTrainer<float>(run, &memberships, comm, result).Run()
                                   : TestTrainer<double>(run, &memberships, comm, result).Run();
  };
  RETURN_IF_ERROR(RunWorkers(run.workers(), /*workers_per_node=*/2, body));
  TestRunResult result;
  size_t changes = 0;  // that came before the end
  while (changes < run.changes.size() && run.changes[changes].step < run.steps) ++changes;
  const Membership& last = memberships[changes];
  result.average = workers[last.living()[0]].average;
  result.facts = workers[0].facts;
  for (WorkerResult& worker : workers) {
    const bool alive = last.alive[&worker - workers.data()];
    EXPECT_TRUE(!alive || worker.average == result.average) << "workers disagree on the average";
    AddCounts(worker.started_in_begin, &result.started_in_begin);
    AddCounts(worker.started_in_ready, &result.started_in_ready);
    AddCounts(worker.started_in_end, &result.started_in_end);
    result.bytes_sent += worker.bytes_sent;
    result.x.push_back(std::move(worker.x));
    result.trained.push_back(std::move(worker.trained));
  }
  return result;
}

}  // namespace starling
