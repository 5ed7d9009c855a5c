#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/compressor.h"
#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"
#include "core/test_sample.h"
#include "gtest/gtest.h"
#include "optim/algorithms/diloco/fragments.h"
#include "optim/algorithms/diloco/overlapped_factors.h"
#include "optim/engine.h"
#include "optim/stream_control.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/timetable.h"

namespace starling {
namespace {

constexpr char kSlowLink[] =
    "fragments: 16 scale_inner_lr: true outer_momentum: 0.6 row_weights: true";

TEST(Timetable, SendsEachFragmentOncePerIntervalAndLeavesItsDelay) {
  for (int64_t interval = 1; interval <= 40; ++interval) {
    for (int64_t delay = 0; delay <= interval; ++delay) {
      const Timetable timetable{16, interval, delay};
      int64_t next_fragment = 0;
      int64_t last_turn = interval - 1;
      for (int64_t step = interval; step < 2 * interval; ++step) {
        const Turn turn = timetable.TurnIn(step);
        if (turn.empty()) continue;
        ASSERT_EQ(turn.first, next_fragment);
        ASSERT_GE(step - last_turn, delay);
        next_fragment = turn.end;
        last_turn = step;
      }
      ASSERT_EQ(next_fragment, 16);
      ASSERT_EQ(last_turn, 2 * interval - 1);
    }
  }
}

TEST(SlowLink, KeepsItsBitsAcrossBucketsEstimatesAndRestarts) {
  TestRun run;
  run.algorithm = "overlapped_diloco";
  run.config = kSlowLink;
  run.optimizer = "adamw";
  run.objective = Quadratics::Heterogeneous(4);
  run.mixing.compressor = &HalvingCompressor();
  run.every_steps = 8;
  run.steps = 21;
  run.changes = {{6, {2}}, {13, {}}};
  const Matrix expected = Train(run)->x;
  run.bucket_bytes = 1000000;
  run.mixing.overlap = false;
  run.estimate_every = 1;
  for (run.restart_after = 0; run.restart_after < run.steps; run.restart_after += 3) {
    EXPECT_TRUE(SameBits(Train(run)->x, expected)) << "restart after " << run.restart_after;
  }
}

TEST(SlowLink, GivesSgdAndDecoupledDecayTheScriptsRateInEverySetting) {
  built_in::OverlappedDilocoConfig config;
  config.set_scale_inner_lr(true);
  config.set_outer_momentum(0.6);
  Random random(1);
  for (int trial = 0; trial < 200; ++trial) {
    OverlapSetting setting;
    setting.workers = static_cast<double>(1 + random.Below(16));
    setting.interval = std::round(std::exp2(8 * random.Uniform()));
    setting.steps_in_flight = std::ceil(setting.interval * random.Uniform());
    setting.inner_is_sgd = trial % 2 == 0;
    setting.has_16_bit_weights = random.Below(2) == 0;
    const OverlapFactors outer = FactorsFor(config, setting);
    const InnerFactors inner = InnerFactorsFor(config, setting, outer.lr_scale, outer.momentum);
    const double gain = outer.progress_scale / (1 - outer.momentum);
    EXPECT_NEAR(inner.lr * inner.decay * gain, 1, 1e-12);
    EXPECT_TRUE(!setting.inner_is_sgd || inner.decay == 1);
  }
}

TEST(SlowLink, NeverLowersAnAdaptiveRateFor16BitWeights) {
  built_in::OverlappedDilocoConfig config;
  config.set_scale_inner_lr(true);
  config.set_outer_momentum(0.6);
  OverlapSetting setting{/*workers=*/2, /*interval=*/32, /*steps_in_flight=*/2};
  const OverlapFactors for_float32 = FactorsFor(config, setting);
  EXPECT_LT(for_float32.lr_scale, 0.7);
  setting.has_16_bit_weights = true;
  EXPECT_EQ(FactorsFor(config, setting).lr_scale, 1);
  EXPECT_LT(FactorsFor(config, setting).momentum, for_float32.momentum);
}

TEST(OverlapFactors, ScaleTheProgressOfSgdOnlyIfMessagesMayLoseSomeOfIt) {
  OverlapSetting setting{/*workers=*/16, /*interval=*/2};
  setting.inner_is_sgd = true;
  EXPECT_EQ(FactorsFor({}, setting).progress_scale, 2);
  setting.has_unbiased_messages = true;
  EXPECT_EQ(FactorsFor({}, setting).progress_scale, 1);
  setting.inner_is_sgd = false;
  EXPECT_EQ(FactorsFor({}, setting).progress_scale, 4);
}

TEST(Fragments, CoverAllRowsWithPiecesOfTheLeastHeight) {
  Random random(1);
  for (int trial = 0; trial < 100; ++trial) {
    std::vector<TensorInfo> tensors(3);
    for (TensorInfo& tensor : tensors) {
      tensor.name = absl::StrCat(&tensor - tensors.data());
      tensor.shape = {static_cast<int64_t>(1 + random.Below(200)),
                      static_cast<int64_t>(1 + random.Below(200))};
    }
    const Layout whole = MakeLayout(tensors, /*bucket_bytes=*/1 << 20, /*element_bytes=*/4);
    const Fragments cut = CutIntoFragments(whole, 16, /*split_tensors=*/true, /*least_rows=*/16);
    for (const TensorInfo& tensor : whole.tensors) {
      int64_t next = tensor.offset;
      for (const TensorInfo& piece : cut.layout.tensors) {
        if (piece.name != tensor.name) continue;
        EXPECT_EQ(piece.offset, next);
        EXPECT_GE(piece.shape[0], std::min<int64_t>(16, tensor.shape[0]));
        next += piece.count;
      }
      EXPECT_EQ(next, tensor.offset + tensor.count);
    }
  }
}

// What a script does to its weights after each step.
enum class Constraint { kNone, kPrunesHalf, kRestoresMost, kClamps, kRenormalizesRows, kCount };

// Noisy quadratics, whose curvatures go up to 1. The weights begin at 1, and the optimum is near 0.
struct Trial {
  std::string config;
  int workers;
  int interval;
  std::string optimizer;
  std::string optimizer_config;
  double lr;
  DType stored_type;
  Constraint constraint;
  uint64_t seed;
};

constexpr int64_t kRows = 32;
constexpr int64_t kColumns = 32;

// SGD's rates go up to nine tenths of those at which all-reduce diverges.
Trial Draw(uint64_t seed, const std::string& config) {
  const bool is_slow_link = !config.empty();
  Random random(seed);
  Trial trial;
  trial.seed = seed;
  trial.config = config;
  trial.workers = static_cast<int>(std::lround(std::exp2(1 + 3 * random.Uniform())));
  trial.interval = static_cast<int>(std::exp2(7.2 * std::pow(random.Uniform(), 1.5)));
  trial.interval = std::min(trial.interval, 128);
  const int64_t kind = random.Below(is_slow_link ? 4 : 2);
  const double share = 0.9 * std::sqrt(random.Uniform());
  trial.optimizer = kind == 0 ? "adam" : kind == 1 ? "sign_sgd" : "sgd";
  trial.optimizer_config = kind % 2 == 1 ? "momentum: 0.9" : "";
  trial.lr = share * (kind < 2 ? 0.03 : kind == 2 ? 2 : 3.8);
  const DType types[] = {DType::kF32, DType::kBF16, DType::kF16};
  trial.stored_type = types[random.Below(3)];
  trial.constraint = static_cast<Constraint>(random.Below(static_cast<int>(Constraint::kCount)));
  return trial;
}

std::string Describe(const Trial& trial) {
  return absl::StrCat("seed ", trial.seed, ": ", trial.workers, " workers, interval ",
                      trial.interval, ", ", trial.optimizer, " ", trial.optimizer_config, " at ",
                      trial.lr, ", ", DTypeName(trial.stored_type), ", constraint ",
                      static_cast<int>(trial.constraint));
}

void Constrain(Constraint constraint, absl::Span<float> x) {
  for (int64_t row = 0; row < kRows; ++row) {
    const absl::Span<float> values = x.subspan(row * kColumns, kColumns);
    const double norm = std::sqrt(ops::Dot(AsBuffer(values), AsBuffer(values)) / kColumns);
    for (int64_t column = 0; column < kColumns; ++column) {
      float& value = values[column];
      if (constraint == Constraint::kPrunesHalf && (row + column) % 2 == 0) value = 0;
      if (constraint == Constraint::kRestoresMost && column > 1) value = 1;
      if (constraint == Constraint::kClamps) value = std::clamp(value, 0.5f, 1.0f);
      if (constraint == Constraint::kRenormalizesRows) value /= static_cast<float>(norm);
    }
  }
}

void RoundTo(DType type, Buffer x) {
  const Arena stored(x.count, type);
  ops::Convert(x, stored.buffer());
  ops::Convert(stored.buffer(), x);
}

// Returns the largest size that a weight of this worker has had after an outer step, in the second
// half of the run. At a rate of 0, it returns how far any has moved.
absl::StatusOr<double> TrainWorker(const Trial& trial, Communicator* comm) {
  TensorInfo matrix;
  matrix.name = "matrix";
  matrix.shape = {kRows, kColumns};
  const Layout layout = MakeLayout({matrix}, 1, 4);
  const bool stretches = trial.config == kSlowLink && trial.optimizer == "sgd";  // as in a plan
  ASSIGN_OR_RETURN(const auto compressor,
                   CreateFromText<Compressor>("one_bit", stretches ? "stretch: true" : ""));
  Engine::Parts parts;
  ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>("overlapped_diloco", trial.config));
  ASSIGN_OR_RETURN(parts.optimizer,
                   CreateFromText<Optimizer>(trial.optimizer, trial.optimizer_config));
  auto& control = dynamic_cast<StreamControl&>(*parts.algorithm);
  control.SetInnerIsSgd(trial.optimizer == "sgd");
  control.SetStoredTypes({trial.stored_type});
  if (trial.constraint != Constraint::kNone) control.SetWeightsAreEdited();
  parts.worker.comm = comm;
  parts.worker.layout = &layout;
  parts.worker.mixing.compressor = compressor.get();
  parts.worker.mixing.memory = trial.stored_type == DType::kF32 || stretches ? 0.9 : 1;
  parts.worker.mixing.every_steps = trial.interval;
  std::vector<float> x(layout.size, 1);
  parts.x = AsBuffer(absl::MakeSpan(x));
  ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));

  Random random(trial.seed * 100 + comm->rank());
  std::vector<float> noise(2 * x.size());
  for (float& value : noise) value = static_cast<float>(0.05 * random.Normal());
  const absl::Span<float> g = engine->g().as<float>();
  const int64_t steps = int64_t{trial.interval} * (trial.interval < 16 ? 100 : 24);
  double largest = 0;
  for (StepInfo info; info.step < steps; ++info.step) {
    info.mixes = (info.step + 1) % trial.interval == 0;
    info.round = info.step / trial.interval;
    info.lr = trial.lr;
    const int64_t first = random.Below(layout.size);
    for (int64_t i = 0; i < layout.size; ++i) {
      const float curvature = 1 / static_cast<float>(1 + i * 7 % 31);
      g[i] = curvature * (x[i] + noise[first + i]);
    }
    RETURN_IF_ERROR(engine->BeginStep(info));
    RETURN_IF_ERROR(engine->BucketReady(0));
    RoundTo(trial.stored_type, engine->x());
    RETURN_IF_ERROR(engine->EndStep());
    for (size_t i = 0; i < x.size() && info.mixes && 2 * info.step > steps; ++i) {
      const double size = std::abs(trial.lr == 0 ? x[i] - 1 : x[i]);
      largest = std::isfinite(size) ? std::max(largest, size) : HUGE_VAL;
    }
    Constrain(trial.constraint, absl::MakeSpan(x));
    RoundTo(trial.stored_type, engine->x());
  }
  RETURN_IF_ERROR(engine->Quiesce());
  return largest;
}

double LargestOf(const Trial& trial) {
  std::vector<double> largest(trial.workers);
  const auto train = [&](Communicator* comm) -> absl::Status {
    ASSIGN_OR_RETURN(largest[comm->rank()], TrainWorker(trial, comm));
    return absl::OkStatus();
  };
  CHECK_OK(RunWorkers(trial.workers, 1, train));
  return *std::max_element(largest.begin(), largest.end());
}

// A renormalized row may gather its whole norm, which is 5.7, in one weight. And SGD's momentum
// makes steps of ten times the rate against a constraint, under all-reduce too.
double LimitOf(const Trial& trial) { return 15 + 10 * trial.lr; }

TEST(SlowLink, NeverDivergesWhereAllReduceConverges) {
  for (int seed = 0; seed < Repetitions(48); ++seed) {
    const Trial trial = Draw(seed, kSlowLink);
    EXPECT_LT(LargestOf(trial), LimitOf(trial)) << Describe(trial);
  }
}

TEST(LowBandwidth, NeverDivergesUnderConstraints) {
  for (int seed = 0; seed < Repetitions(16); ++seed) {
    const Trial trial = Draw(seed, /*config=*/"");
    EXPECT_LT(LargestOf(trial), LimitOf(trial)) << Describe(trial);
  }
}

TEST(BothRecipes, MoveNoWeightAtARateOf0) {
  for (int seed = 0; seed < Repetitions(8); ++seed) {
    Trial trial = Draw(seed, seed % 2 == 0 ? kSlowLink : "");
    trial.lr = 0;
    trial.constraint = Constraint::kNone;
    EXPECT_EQ(LargestOf(trial), 0) << Describe(trial);
  }
}

}  // namespace
}  // namespace starling
