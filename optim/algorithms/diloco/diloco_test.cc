#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/buffer.h"
#include "core/create_from_text.h"
#include "core/layout.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/algorithm.h"
#include "optim/take_step.h"
#include "optim/testing/algorithm_conformance.h"
#include "optim/testing/algorithm_testing.h"
#include "optim/worker.h"

namespace starling {
namespace {

// The outer step, in plain arithmetic for all workers.
struct Outer {
  double eta = 0.7, mu = 0.9;
  bool nesterov = true;
  Matrix a = {}, b = {};

  void Begin(const Matrix& x) {
    if (!a.empty()) return;
    a = x;
    b.assign(x.size(), std::vector<double>(kTestParameters));
  }
  void Take(int worker, int k, double d) {
    double& momentum = b[worker][k];
    momentum = mu * momentum + d;
    a[worker][k] -= eta * (nesterov ? d + mu * momentum : momentum);
  }
};

std::vector<double> Minus(const std::vector<double>& a, const std::vector<double>& b) {
  std::vector<double> difference;
  for (size_t k = 0; k < a.size(); ++k) difference.push_back(a[k] - b[k]);
  return difference;
}

double Norm(const std::vector<double>& values) {
  double squares = 0;
  for (double value : values) squares += value * value;
  return std::sqrt(squares);
}

DenseReference Diloco(Outer outer) {
  return [outer](const DenseStep& step, Matrix* x) mutable {
    outer.Begin(*x);
    step.update(step.gradient(*x), x);
    if (!step.mixes) return;
    const std::vector<double> mean = MeanRow(*x);
    for (size_t i = 0; i < x->size(); ++i) {
      for (int k = 0; k < kTestParameters; ++k) outer.Take(i, k, outer.a[i][k] - mean[k]);
    }
    *x = outer.a;
  };
}

// e <- 0.95 e + (a - x);  a <- the outer step on the mean of C(e);  e <- e - C(e), C(e) = e / 2.
DenseReference Compressed(Outer outer) {
  return [outer, e = Matrix()](const DenseStep& step, Matrix* x) mutable {
    outer.Begin(*x);
    if (e.empty()) e = outer.b;
    step.update(step.gradient(*x), x);
    if (!step.mixes) return;
    for (size_t i = 0; i < x->size(); ++i) {
      for (int k = 0; k < kTestParameters; ++k) {
        e[i][k] = 0.95 * e[i][k] + outer.a[i][k] - (*x)[i][k];
        e[i][k] /= 2;  // This much is sent, and as much is left.
      }
    }
    const std::vector<double> mean = MeanRow(e);
    for (size_t i = 0; i < x->size(); ++i) {
      for (int k = 0; k < kTestParameters; ++k) outer.Take(i, k, mean[k]);
    }
    *x = outer.a;
  };
}

// Two fragments in turn, of which the second is the last tensor. Workers keep a quarter of their
// own.
DenseReference Streaming(Outer outer) {
  return [outer](const DenseStep& step, Matrix* x) mutable {
    outer.Begin(*x);
    step.update(step.gradient(*x), x);
    if (!step.mixes) return;
    const std::vector<double> mean = MeanRow(*x);
    const int cut = kTestParameters - 2 * 64;
    const bool second = step.round % 2 == 1;
    for (size_t i = 0; i < x->size(); ++i) {
      for (int k = second ? cut : 0; k < (second ? kTestParameters : cut); ++k) {
        outer.Take(i, k, outer.a[i][k] - mean[k]);
        (*x)[i][k] = 0.75 * outer.a[i][k] + 0.25 * (*x)[i][k];
      }
    }
  };
}

// Workers count by exp(-2 norm / mean norm), and the outer gradient has at most the norm 1.
DenseReference Distrustful(Outer outer) {
  return [outer](const DenseStep& step, Matrix* x) mutable {
    outer.Begin(*x);
    step.update(step.gradient(*x), x);
    if (!step.mixes) return;
    const size_t n = x->size();
    Matrix d;
    std::vector<double> norm;
    double sum = 0, weights = 0;
    for (size_t i = 0; i < n; ++i) {
      d.push_back(Minus(outer.a[i], (*x)[i]));
      norm.push_back(Norm(d[i]));
      sum += norm[i];
    }
    std::vector<double> mean(kTestParameters);
    for (size_t i = 0; i < n; ++i) {
      const double weight = std::exp(-2 * norm[i] * static_cast<double>(n) / sum);
      weights += weight;
      for (int k = 0; k < kTestParameters; ++k) mean[k] += weight * d[i][k];
    }
    for (double& value : mean) value /= weights;
    const double scale = std::min(1.0, 1 / Norm(mean));
    for (size_t i = 0; i < n; ++i) {
      for (int k = 0; k < kTestParameters; ++k) outer.Take(i, k, scale * mean[k]);
    }
    *x = outer.a;
  };
}

// G = mean of the D before + (D - own D before) / n.
DenseReference Eager(Outer outer) {
  return [outer, before = Matrix()](const DenseStep& step, Matrix* x) mutable {
    outer.Begin(*x);
    if (before.empty()) before = outer.b;
    step.update(step.gradient(*x), x);
    if (!step.mixes) return;
    const std::vector<double> mean = MeanRow(before);
    for (size_t i = 0; i < x->size(); ++i) {
      const std::vector<double> d = Minus(outer.a[i], (*x)[i]);
      for (int k = 0; k < kTestParameters; ++k) {
        outer.Take(i, k, mean[k] + (d[k] - before[i][k]) / static_cast<double>(x->size()));
      }
      before[i] = d;
    }
    *x = outer.a;
  };
}

// With `halves`, C(e) = e / 2 and the error feedback is that of Compressed.
DenseReference Overlapped(Outer outer, bool halves) {
  return
      [outer, halves, start = Matrix(), sent = Matrix()](const DenseStep& step, Matrix* x) mutable {
        outer.Begin(*x);
        if (start.empty()) start = *x;
        if (sent.empty()) sent = outer.b;
        step.update(step.gradient(*x), x);
        if (!step.mixes) return;
        const std::vector<double> mean = MeanRow(sent);
        for (size_t i = 0; i < x->size(); ++i) {
          for (int k = 0; k < kTestParameters; ++k) {
            outer.Take(i, k, mean[k]);
            const double d = 1.25 * (start[i][k] - (*x)[i][k]);
            sent[i][k] = halves ? (0.95 * sent[i][k] + d) / 2 : d;
            start[i][k] = outer.a[i][k] - 0.75 * d;
          }
        }
        *x = start;
      };
}

DenseReference Noloco(Outer outer) {
  return [outer](const DenseStep& step, Matrix* x) mutable {
    outer.Begin(*x);
    step.update(step.gradient(*x), x);
    if (!step.mixes) return;
    const Matrix mixed = step.Mix(*x);
    for (size_t i = 0; i < x->size(); ++i) {
      for (int k = 0; k < kTestParameters; ++k) outer.Take(i, k, outer.a[i][k] - mixed[i][k]);
    }
    *x = outer.a;
  };
}

void AverageParameters(const DenseStep& step, Matrix* x) {
  step.update(step.gradient(*x), x);
  if (step.mixes) *x = Matrix(x->size(), MeanRow(*x));
}

void PostLocal(const DenseStep& step, Matrix* x) {
  if (step.step >= 5) return AverageParameters(step, x);
  step.update(Matrix(x->size(), MeanRow(step.gradient(*x))), x);
}

std::vector<AlgorithmCase> Cases() {
  MixingOptions compressed;
  compressed.compressor = &HalfValuesCompressor();
  compressed.memory = 0.95;
  std::vector<AlgorithmCase> cases = {
      {"Diloco", "diloco", "", Diloco({})},
      {"SparseLoco", "diloco", "outer_lr: 0.8 outer_momentum: 0", Compressed({0.8, 0}), compressed},
      {"Streaming", "diloco", "fragments: 2 blend: 0.25", Streaming({})},
      {"Distrustful", "diloco", "norm_penalty: 2 outer_clip_norm: 1", Distrustful({})},
      {"Eager", "diloco", "eager: true", Eager({})},
      {"Overlapped", "overlapped_diloco",
       "progress_scale: 1.25 own_share: 0.75 outer_momentum: 0.2", Overlapped({1, 0.2}, false)},
      {"OverlappedHalves", "overlapped_diloco", "progress_scale: 1.25 own_share: 0.75",
       Overlapped({1, 0}, true), compressed},
      {"Noloco", "noloco", "", Noloco({0.7, 0.5, false})}};
  for (AlgorithmCase& algorithm : cases) algorithm.begins_anew = false;
  cases.push_back({"LocalSgd", "local_sgd", "", AverageParameters});
  cases.push_back({"PostLocal", "local_sgd", "start_step: 5", PostLocal});
  cases.push_back({"OfParameters", "local_sgd", "average_parameters: true", AverageParameters});
  return cases;
}

INSTANTIATE_TEST_SUITE_P(Diloco, AlgorithmConformanceTest, testing::ValuesIn(Cases()),
                         AlgorithmCaseName);
INSTANTIATE_TEST_SUITE_P(Diloco, AlgorithmReferenceTest, testing::ValuesIn(Cases()),
                         AlgorithmCaseName);

// An exchange that lasts for some steps is state of the run.
TEST(Diloco, DelayedExchangesKeepBitsAndSurviveARestart) {
  TestRun run;
  run.algorithm = "diloco";
  run.config = "fragments: 2 delay: 2 blend: 0.5";
  run.objective = Quadratics::Heterogeneous(4);
  run.every_steps = 3;
  run.steps = 14;
  run.changes = {{4, {2}}, {10, {}}};
  const Matrix expected = Train(run)->x;
  run.bucket_bytes = 1000000;
  run.mixing.overlap = false;
  EXPECT_TRUE(SameBits(Train(run)->x, expected)) << "one bucket";
  run.estimate_every = 1;
  EXPECT_TRUE(SameBits(Train(run)->x, expected)) << "estimates";
  for (int after = 1; after < run.steps; ++after) {
    run.restart_after = after;
    EXPECT_TRUE(SameBits(Train(run)->x, expected)) << "restart after " << after;
  }
}

// Right after a fragment's turn its parameters are equal on all workers, and no others are.
TEST(Diloco, SplitTensorsFillEveryFragment) {
  TestRun run = RunOver(TestTopology("complete", 2), "diloco", "");
  run.config = "fragments: 4 split_tensors: true outer_lr: 1 outer_momentum: 0";
  std::vector<int> times(kTestParameters);
  for (run.steps = 1; run.steps <= 4; ++run.steps) {
    const Matrix x = Train(run)->x;
    int averaged = 0;
    for (int k = 0; k < kTestParameters; ++k) {
      if (x[0][k] != x[1][k]) continue;
      ++times[k];
      ++averaged;
    }
    EXPECT_GT(averaged, 0) << "step " << run.steps;
    EXPECT_LT(averaged, kTestParameters / 2) << "step " << run.steps;
  }
  EXPECT_EQ(times, std::vector<int>(kTestParameters, 1));
  run.steps = 10;
  run.mixing.compressor = &HalvingCompressor();
  const Matrix expected = Train(run)->x;
  run.bucket_bytes = 1;
  run.restart_after = 5;
  EXPECT_TRUE(SameBits(Train(run)->x, expected));
}

std::string WarningOf(const char* config, int workers) {
  const auto algorithm = CreateFromText<Algorithm>("diloco", config);
  CHECK_OK(algorithm);
  return (*algorithm)->facts().warning(TestLayout(1, DType::kF64), workers);
}

TEST(Diloco, WarnsOfUnevenFragments) {
  EXPECT_EQ(WarningOf("fragments: 4", 2),
            "the 4 fragments are uneven: the largest has 44 % of the model, and 1 is empty; "
            "algorithm.config.split_tensors: true evens them out");
  EXPECT_EQ(WarningOf("fragments: 4 split_tensors: true", 2), "");
  EXPECT_EQ(WarningOf("fragments: 2", 2), "");
}

TEST(Diloco, WarnsOfADelayThatDiscardsItsSteps) {
  EXPECT_EQ(WarningOf("delay: 2", 2).find("delay is 2 and blend is 0, so each outer step"), 0);
  EXPECT_EQ(WarningOf("delay: 2 blend: 0.5", 2), "");
}

// NumPy's eigenvalues of the rule have magnitudes up to 1 with 2 workers, and 1.1415 with 4.
TEST(Diloco, WarnsOfUnstableEagerUpdates) {
  for (const int workers : {1, 2}) {
    EXPECT_EQ(WarningOf("eager: true", workers),
              "eager updates with outer_lr 0.7 and outer_momentum 0.9 can end far worse than one "
              "worker alone; set outer_lr 1 and outer_momentum 0, or use methods/slow_link");
    EXPECT_EQ(WarningOf("eager: true outer_lr: 1 outer_momentum: 0", workers), "");
  }
  EXPECT_EQ(WarningOf("eager: true", 4),
            "eager updates are unstable with 4 workers, outer_lr 0.7 and outer_momentum 0.9: where "
            "local steps converge, errors grow by a factor of 1.14 per mixing; outer_momentum 0.5 "
            "is stable");
  EXPECT_EQ(WarningOf("eager: true outer_momentum: 0.5", 4), "");
}

// Without gradients workers stay where they are put.
TEST(Noloco, GoesOnFromNewParameters) {
  const auto topology = TestTopologies(2)[0].topology;
  const auto body = [&](Communicator* comm) -> absl::Status {
    const Layout layout = TestLayout(1, DType::kF64);
    Arena x(layout.size, DType::kF64), g(layout.size, DType::kF64);
    const auto set = [&](double value) {
      for (double& element : x.buffer().as<double>()) element = value;
    };
    set(comm->rank());
    ASSIGN_OR_RETURN(const auto optimizer, CreateFromText<Optimizer>("sgd", ""));
    ASSIGN_OR_RETURN(const auto algorithm,
                     CreateFromText<Algorithm>("noloco", "outer_momentum: 0"));
    Worker worker;
    worker.id = comm->rank();
    worker.count = comm->size();
    worker.comm = comm;
    worker.topology = topology.get();
    worker.optimizer = optimizer.get();
    worker.layout = &layout;
    RETURN_IF_ERROR(algorithm->Start(worker, x.buffer(), g.buffer()));
    const auto take_step = [&](int64_t step) {
      StepInfo info;
      info.step = info.round = step;
      return TakeStep(algorithm.get(), info, [&](HandOverBucket hand_over) -> absl::Status {
        for (size_t b = 0; b < layout.buckets.size(); ++b) RETURN_IF_ERROR(hand_over(b));
        return absl::OkStatus();
      });
    };
    RETURN_IF_ERROR(take_step(0));
    EXPECT_NE(x.buffer().as<double>()[0], comm->rank()) << "did not mix";
    RETURN_IF_ERROR(algorithm->Quiesce());
    set(3);
    RETURN_IF_ERROR(algorithm->OnNewParameters());
    RETURN_IF_ERROR(take_step(1));
    EXPECT_EQ(x.buffer().as<double>()[0], 3);
    return absl::OkStatus();
  };
  EXPECT_EQ(RunWorkers(2, 2, body), absl::OkStatus());
}

TEST(Diloco, SaysWhatDoesNotFit) {
  const auto message = [](const char* name, const char* config) {
    return std::string(CreateFromText<Algorithm>(name, config).status().message());
  };
  EXPECT_EQ(message("diloco", "outer_lr: 0"),
            "algorithm \"diloco\": outer_lr is 0; it must be greater than 0");
  EXPECT_EQ(message("noloco", "outer_momentum: 1"),
            "algorithm \"noloco\": outer_momentum is 1; it must be at least 0 and less than 1");
  EXPECT_EQ(message("diloco", "eager: true delay: 1"),
            "algorithm \"diloco\": eager is true; it goes with none of fragments, delay, blend, "
            "norm_penalty, reject_above and outer_clip_norm: leave these out");
  EXPECT_EQ(message("local_sgd", "start_step: 2 average_parameters: true"),
            "algorithm \"local_sgd\": start_step does not go with average_parameters; leave that "
            "out");
  TestRun run;
  run.algorithm = "diloco";
  run.config = "delay: 2";
  run.objective = Quadratics::Heterogeneous(1);
  run.every_steps = 2;
  EXPECT_EQ(
      std::string(Train(run).status().message()),
      "worker 0: delay is 2, but mixing.every_steps is 2; delay must be less, because the next "
      "exchange begins then");
}

}  // namespace
}  // namespace starling
