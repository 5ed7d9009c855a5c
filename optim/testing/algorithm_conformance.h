// Tests that every algorithm passes. A plug-in's test lists its configs. Each comes with a
// reference, which is a few lines of serial arithmetic in double for all workers at once:
//
//   std::vector<AlgorithmCase> Cases() {
//     return {{"Awc", "gossip", "order: AWC", [](const DenseStep& s, Matrix* x) {
//                const Matrix gradient = s.gradient(*x);
//                *x = s.Mix(*x);
//                s.update(gradient, x);
//              }}};
//   }
//   INSTANTIATE_TEST_SUITE_P(Gossip, AlgorithmConformanceTest, testing::ValuesIn(Cases()),
//                            AlgorithmCaseName);
//   INSTANTIATE_TEST_SUITE_P(Gossip, AlgorithmReferenceTest, testing::ValuesIn(Cases()),
//                            AlgorithmCaseName);
//
// AlgorithmConformanceTest checks what needs no reference. Bits depend neither on buckets nor on
// overlap nor on evaluations. A restart changes nothing. Mixing keeps the average. The algorithm's
// facts are true. All of this also holds when workers leave and return. Of an algorithm whose bits
// depend on timing it checks the average in place of the bits. What the facts rule out, such as a
// compressor, the engine must refuse before the first step (optim/demands.h).
//
// AlgorithmReferenceTest compares the algorithm with the reference for 1, 2, 3 and 8 workers, over
// every topology and with every optimizer that is linked into the test.
#ifndef OPTIM_TESTING_ALGORITHM_CONFORMANCE_H_
#define OPTIM_TESTING_ALGORITHM_CONFORMANCE_H_

#include <string>

#include "gtest/gtest.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {

struct AlgorithmCase {
  std::string name;    // of the test, in letters and digits
  std::string plugin;  // its registered name
  std::string config;  // the plug-in's config message in text format
  DenseReference reference = nullptr;
  MixingOptions mixing = {};    // The tests set gamma and overlap themselves.
  double f32_tolerance = 1e-6;  // the largest relative difference from the reference in F32

  // Whether a fresh copy of the reference can go on when workers leave or return. That is so if the
  // algorithm has no state but the parameters, or if it begins anew then. Otherwise the
  // reference is compared with a run from which workers are absent from the start.
  bool begins_anew = true;

  // Whether it promises only its mean traffic, because its vectors may have periods of their own.
  bool claims_mean_traffic = false;
};

inline std::string AlgorithmCaseName(const testing::TestParamInfo<AlgorithmCase>& info) {
  return info.param.name;
}

class AlgorithmConformanceTest : public testing::TestWithParam<AlgorithmCase> {};
class AlgorithmReferenceTest : public testing::TestWithParam<AlgorithmCase> {};

}  // namespace starling

#endif  // OPTIM_TESTING_ALGORITHM_CONFORMANCE_H_
