#include <vector>

#include "core/create_from_text.h"
#include "gtest/gtest.h"
#include "optim/testing/algorithm_conformance.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

void MeanGradient(const DenseStep& step, Matrix* x) {
  step.update(Matrix(x->size(), MeanRow(step.gradient(*x))), x);
}

// e <- 0.9 e + lr g;  the gradient is the mean of C(e) / lr;  e <- e - C(e), C(e) = e / 2.
DenseReference CompressedWithLr() {
  return [e = Matrix()](const DenseStep& step, Matrix* x) mutable {
    Matrix g = step.gradient(*x);
    e.resize(x->size(), std::vector<double>(kTestParameters));
    for (size_t i = 0; i < x->size(); ++i) {
      for (int k = 0; k < kTestParameters; ++k) {
        e[i][k] = (0.9 * e[i][k] + step.lr * g[i][k]) / 2;
        g[i][k] = e[i][k] / step.lr;
      }
    }
    step.update(Matrix(x->size(), MeanRow(g)), x);
  };
}

std::vector<AlgorithmCase> Cases() {
  MixingOptions compressed;
  compressed.compressor = &HalfValuesCompressor();
  compressed.memory = 0.9;
  compressed.reset_error_feedback = true;  // as the reference does when members change
  return {{"Default", "allreduce", "", MeanGradient},
          {"WithLr", "allreduce", "compress_with_lr: true", CompressedWithLr(), compressed}};
}

INSTANTIATE_TEST_SUITE_P(Allreduce, AlgorithmConformanceTest, testing::ValuesIn(Cases()),
                         AlgorithmCaseName);
INSTANTIATE_TEST_SUITE_P(Allreduce, AlgorithmReferenceTest, testing::ValuesIn(Cases()),
                         AlgorithmCaseName);

TEST(Allreduce, ALearningRateOfZeroMovesNothingAndSpoilsNothing) {
  TestRun run = RunOver(TestTopology("complete", 2), "allreduce", "compress_with_lr: true");
  run.mixing.compressor = &HalfValuesCompressor();
  run.lr = [](int64_t) { return 0.1; };
  const Matrix expected = Train(run)->x;
  ++run.steps;
  run.lr = [](int64_t step) { return step == 0 ? 0 : 0.1; };
  EXPECT_TRUE(SameBits(Train(run)->x, expected));
}

TEST(Allreduce, QuantizedWorkersStayEqualAndNearTheExactRun) {
  const auto compressor = CreateFromText<Compressor>("hadamard", "bits: 8").value();
  TestRun run = RunOver(TestTopology("complete", 5), "allreduce", "");
  run.steps = 12;
  run.changes = {{3, {2}}, {6, {1, 2, 3}}, {9, {}}};
  const Matrix exact = Train(run)->x;
  run.mixing.compressor = compressor.get();
  run.mixing.memory = 0;
  const auto quantized = Train(run);
  const Matrix& x = quantized->x;
  EXPECT_TRUE(SameBits(x, Matrix(x.size(), x[0])));
  EXPECT_LT(RelativeDifference(x, exact), 0.01);

  run.mixing.overlap = false;
  run.restart_after = 5;
  EXPECT_TRUE(SameBits(Train(run)->x, x));

  run.restart_after = 0;
  run.mixing.memory = 1;
  EXPECT_LT(quantized->bytes_sent, 0.6 * Train(run)->bytes_sent);
}

}  // namespace
}  // namespace starling
