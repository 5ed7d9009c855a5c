#include "experiments/commands/checking/suites.h"

#include <cmath>
#include <cstdlib>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/testing/compressor_conformance.h"
#include "core/python/part_names.h"
#include "core/status.h"
#include "experiments/commands/checking/failure_text.h"
#include "gtest/gtest.h"
#include "optim/disagreement.h"
#include "optim/testing/algorithm_conformance.h"
#include "topology/testing/conformance.h"
#include "topology/testing/make_topology.h"
#include "topology/world.h"

namespace starling {
namespace {

// GoogleTest asks for the cases when it starts, which is after RunSuite has set this.
const CheckedPlugin* checked = nullptr;

std::vector<AlgorithmCase> AlgorithmCases() {
  if (checked->kind != "algorithm") return {};
  AlgorithmCase one = {"Checked", checked->ref.name(), checked->config};
  one.claims_mean_traffic = checked->ref.name() == kPythonPart;
  return {one};
}

std::vector<TopologyCase> TopologyCases() {
  if (checked->kind != "topology") return {};
  const std::string ref =
      absl::StrCat("name: \"", checked->ref.name(), "\" config { [",
                   checked->ref.config().type_url(), "] { ", checked->config, " } }");
  // It may refuse any world through CheckWorld. Other errors are failures.
  const auto legal = [ref](int workers, int workers_per_node) {
    return !MakeTopology(ref, workers, workers_per_node).status().GetPayload(kWorldRefusedPayload);
  };
  return {{"Checked", ref, legal}};
}

std::vector<CompressorCase> CompressorCases() {
  if (checked->kind != "compressor") return {};
  CompressorCase one = {"Checked", checked->ref.name(), checked->config};
  one.unbiased = checked->unbiased;
  if (one.unbiased) one.error_bound = [](const std::vector<double>&) { return HUGE_VAL; };
  one.own_errors = checked->ref.name() == kPythonPart;
  return {one};
}

INSTANTIATE_TEST_SUITE_P(Check, AlgorithmConformanceTest, testing::ValuesIn(AlgorithmCases()));
INSTANTIATE_TEST_SUITE_P(Check, TopologyConformance, testing::ValuesIn(TopologyCases()));
INSTANTIATE_TEST_SUITE_P(Check, CompressorConformanceTest, testing::ValuesIn(CompressorCases()));
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(AlgorithmConformanceTest);
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(AlgorithmReferenceTest);
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(TopologyConformance);
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(CompressorConformanceTest);

class Reporter final : public testing::EmptyTestEventListener {
 public:
  explicit Reporter(const std::function<void(const TestVerdict&)>* report) : report_(report) {}

  void OnTestEnd(const testing::TestInfo& info) override {
    const testing::TestResult& result = *info.result();
    const std::string name = info.name();
    TestVerdict verdict = {name.substr(0, name.find('/')), TestVerdict::kOk, ""};
    if (result.Skipped()) verdict.outcome = TestVerdict::kSkipped;
    if (result.Failed()) verdict.outcome = TestVerdict::kFailed;
    for (int i = 0; i < result.total_part_count() && verdict.reason.empty(); ++i) {
      const testing::TestPartResult& part = result.GetTestPartResult(i);
      if (result.Failed() ? part.failed() : part.skipped()) verdict.reason = part.message();
    }
    if (result.Failed()) verdict.reason = ExplainFailure(verdict.test, verdict.reason);
    (*report_)(verdict);
  }

 private:
  const std::function<void(const TestVerdict&)>* const report_;
};

// The suite would find a deadlock only by waiting for its timeout, in one test after the other.
TestVerdict DryRun(const PluginRef& algorithm) {
  const absl::Status status =
      DisagreementGrowth(algorithm, TestTopology("ring", /*workers=*/4).get(), {}).status();
  return {"PassesADryRun", status.ok() ? TestVerdict::kOk : TestVerdict::kFailed,
          std::string(status.message())};
}

}  // namespace

void RunSuite(const CheckedPlugin& plugin, const std::function<void(const TestVerdict&)>& report) {
  CHECK(checked == nullptr);
  checked = &plugin;
  if (plugin.kind == "algorithm") {
    const TestVerdict verdict = DryRun(plugin.ref);
    report(verdict);
    if (verdict.outcome != TestVerdict::kOk) return;
  }
  // If a test has started this program, its settings are not meant for the suite.
  for (const char* name : {"GTEST_TOTAL_SHARDS", "GTEST_SHARD_INDEX", "GTEST_SHARD_STATUS_FILE",
                           "TEST_PREMATURE_EXIT_FILE"}) {
    unsetenv(name);
  }
  testing::GTEST_FLAG(filter) = "Check/*";
  testing::GTEST_FLAG(output) = "";
  testing::InitGoogleTest();
  testing::TestEventListeners& listeners = testing::UnitTest::GetInstance()->listeners();
  delete listeners.Release(listeners.default_result_printer());
  listeners.Append(new Reporter(&report));
  [[maybe_unused]] const int reported_already = RUN_ALL_TESTS();
}

}  // namespace starling
