#include "experiments/report/figures.h"

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/files/test_files.h"
#include "experiments/record/test_runs.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Three methods on three tasks with two seeds. Each task is easier than the one before it by more
// than the methods differ, and method (t + 1) % 3 wins task t.
class TasksFiguresTest : public ::testing::Test {
 protected:
  TasksFiguresTest() {
    input_.columns = {"algorithm", "dataset.config.path"};
    input_.metric = "eval_accuracy";
    input_.larger_is_better = true;
    const std::string root = NewDirectory();
    const char* methods[] = {
        "gossip", "sgp", "{name: 'python' config {file: '/home/ann/m.py' make: 'Damped(0.5)'}}"};
    for (int run = 0; run < 18; ++run) {
      const int method = run / 6, task = run / 2 % 3, seed = run % 2;
      const double accuracy =
          0.25 * (task + 1) + (method == (task + 1) % 3 ? 0.125 : 0) + seed / 16.0;
      const std::string directory = absl::StrCat(root, "/", run);
      WriteText(
          directory + "/summary.json",
          absl::StrFormat(R"({"eval_accuracy":%g,"worker_accuracy":[0.125,0.375]})", accuracy));
      WriteText(directory + "/metrics.jsonl",
                absl::StrFormat(R"({"step":10,"worker":-1,"validation/accuracy":0.125}
                                   {"step":20,"worker":-1,"validation/accuracy":%g}
                                   {"step":30,"worker":-1,"eval/accuracy":0.5})"
                                "\n",
                                accuracy));
      input_.runs.push_back({absl::StrCat(run),
                             "done",
                             static_cast<uint64_t>(seed),
                             {methods[method], absl::StrCat("/home/ann/", task, ".svm")},
                             directory});
    }
  }

  std::map<std::string, std::string> Files() const {
    std::map<std::string, std::string> files;
    for (const NamedText& file : Figures(input_, *Analyze(input_))) files[file.name] = file.text;
    return files;
  }

  ReportInput input_;
};

TEST_F(TasksFiguresTest, MethodsAreInRowsAndEachColumnHasItsWinner) {
  EXPECT_THAT(Files().at("comparison.tex"), HasSubstr(R"(\begin{tabular}{lccc}
\toprule
 & \multicolumn{3}{c}{test accuracy} \\
\cmidrule(lr){2-4}
method & path=0.svm & path=1.svm & path=2.svm \\
\midrule
gossip & $0.2812 \pm 0.3971$ & $0.5312 \pm 0.3971$ & $\mathbf{0.9062} \pm 0.3971$ \\
sgp & $\mathbf{0.4062} \pm 0.3971$ & $0.5312 \pm 0.3971$ & $0.7812 \pm 0.3971$ \\
Damped(0.5) & $0.2812 \pm 0.3971$ & $\mathbf{0.6562} \pm 0.3971$ & $0.7812 \pm 0.3971$ \\
\bottomrule)"));
  EXPECT_THAT(Files().at("results.tex"),
              HasSubstr("\\midrule\nDamped(0.5) & 1.svm & $\\mathbf{0.66}"));
  const Analysis analysis = *Analyze(input_);
  EXPECT_EQ(analysis.comparisons.size(), 9u);
  for (const Comparison& comparison : analysis.comparisons) {
    EXPECT_EQ(analysis.combinations[comparison.a].task, analysis.combinations[comparison.b].task);
  }
}

TEST_F(TasksFiguresTest, ACellTellsOfRunsWithoutAResult) {
  for (const int run : {0, 1, 2}) input_.runs[run].status = "diverged";
  EXPECT_THAT(Files().at("comparison.tex"),
              HasSubstr("gossip & diverged & $0.5625\\,{}^{(1/2)}$ & "));
}

TEST_F(TasksFiguresTest, EveryCurveIsThereWithItsBandAndItsTest) {
  const std::string csv = Files().at("validation_accuracy_over_steps.csv");
  for (const char* method : {"gossip", "sgp", "Damped(0.5)"}) {
    for (int task = 0; task < 3; ++task) {
      EXPECT_THAT(csv, HasSubstr(absl::StrCat("\"", method, ", path=", task, ".svm\",10,0.125,")));
    }
  }
  EXPECT_THAT(csv, HasSubstr(",20,0.90625,0.509181,1,gossip,path=2.svm,30,0.5,0.5,0.5\n"));
  EXPECT_THAT(csv, HasSubstr(",20,0.28125,0,0.678319,gossip,path=0.svm,30,"));
  EXPECT_THAT(Files().at("validation_accuracy_over_steps.svg"), HasSubstr(">30</text>"));
}

TEST_F(TasksFiguresTest, OwnModelsStandBesideTheAverage) {
  EXPECT_THAT(Files().at("own_models.csv"),
              HasSubstr("\nsgp,1.svm,worker_accuracy_worst,2,0.125,0.125,0.125\n"));
  EXPECT_THAT(Files().at("own_models.tex"),
              HasSubstr("\nsgp & $0.4062 \\pm 0.3971$ & $0.2500 \\pm 0.0000$ & $0.1250 \\pm"));
}

TEST_F(TasksFiguresTest, NoFileNamesAFolder) {
  for (const auto& [name, text] : Files()) EXPECT_THAT(text, Not(HasSubstr("ann"))) << name;
}

}  // namespace
}  // namespace starling
