#include <cstdint>
#include <fstream>
#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "core/files/test_files.h"
#include "data/datasets/libsvm/libsvm.pb.h"
#include "data/testing/dataset_conformance.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::EndsWith;
using testing::HasSubstr;

// Writes `text` to a new file and returns its path.
std::string FileWith(const std::string& text) {
  std::string path = NewDirectory() + "/a9a";
  std::ofstream(path, std::ios::binary) << text;
  return path;
}

LibsvmConfig Config(const std::string& text, const std::string& test = "") {
  LibsvmConfig config;
  config.set_path(FileWith(text));
  if (!test.empty()) config.set_test_path(FileWith(test));
  return config;
}

std::unique_ptr<Dataset> Make(const LibsvmConfig& config) {
  auto dataset = MakeDataset("libsvm", config);
  EXPECT_TRUE(dataset.ok()) << dataset.status();
  return dataset.ok() ? *std::move(dataset) : nullptr;
}

std::string ErrorOf(const LibsvmConfig& config) {
  return std::string(MakeDataset("libsvm", config).status().message());
}

std::vector<double> Values(const Dataset& dataset, Split split, int field = 0) {
  std::vector<int64_t> ids(dataset.size(split));
  std::iota(ids.begin(), ids.end(), 0);
  Batch batch;
  EXPECT_TRUE(dataset.Read(split, ids, 0, &batch).ok());
  const auto values = batch.fields[field].buffer().as<double>();
  return {values.begin(), values.end()};
}

std::string ManyLines() {
  std::string text;
  for (int i = 1; i <= 40; ++i) {
    text +=
        (i % 3 == 0 ? "-1 " : "+1 ") + std::to_string(i) + ":0.5 41:" + std::to_string(i) + "\n";
  }
  return text;
}

INSTANTIATE_TEST_SUITE_P(File, DatasetConformance,
                         testing::Values(DatasetCase{DatasetRef("libsvm", Config(ManyLines()))}),
                         DatasetCaseName);

INSTANTIATE_TEST_SUITE_P(Regression, DatasetConformance,
                         testing::Values(DatasetCase{
                             DatasetRef("libsvm", Config(ManyLines() + "0.5 1:2\n"))}),
                         DatasetCaseName);

TEST(LibsvmTest, FractionsAreNumbersToPredict) {
  LibsvmConfig config = Config("24 1:1\n-21.6 1:2\n1e-3 2:1\n", "7 1:1\n");
  const auto dataset = Make(config);
  EXPECT_EQ(dataset->spec().classes, 0);
  EXPECT_THAT(dataset->labels(Split::kTrain), ElementsAre());
  EXPECT_THAT(Values(*dataset, Split::kTrain, 1), ElementsAre(24, -21.6, 0.001));
  EXPECT_THAT(Values(*dataset, Split::kTest, 1), ElementsAre(7));
  EXPECT_THAT(dataset->spec().notes,
              ElementsAre(HasSubstr("a9a:2 has the label -21.6, so the labels are numbers")));
  EXPECT_NE(Make(Config("0.5 1:1\n"))->fingerprint(), Make(Config("1.5 1:1\n"))->fingerprint());
  config.set_targets(LibsvmConfig::CLASSES);
  EXPECT_THAT(ErrorOf(config), HasSubstr("a9a:2 has the label -21.6, but classes are whole"));
}

TEST(LibsvmTest, WholeNumbersAreClassesWithANoteOrNumbersOnRequest) {
  LibsvmConfig config = Config("400 1:1\n100 1:2\n200 1:3\n");
  const auto classes = Make(config);
  EXPECT_THAT(classes->labels(Split::kTrain), ElementsAre(2, 0, 1));
  EXPECT_THAT(classes->spec().notes,
              ElementsAre("the labels 100, 200, 400 become the classes 0 to 2; if they are numbers "
                          "to predict, set dataset.config.targets to NUMBERS"));
  config.set_targets(LibsvmConfig::NUMBERS);
  const auto numbers = Make(config);
  EXPECT_THAT(Values(*numbers, Split::kTrain, 1), ElementsAre(400, 100, 200));
  EXPECT_THAT(numbers->spec().notes, ElementsAre());
  EXPECT_THAT(Make(Config("0 1:1\n1 1:2\n"))->spec().notes, ElementsAre());
  std::string years;
  for (int year = 1922; year <= 2011; ++year) years += std::to_string(year) + " 1:1\n";
  EXPECT_THAT(Make(Config(years))->spec().notes,
              ElementsAre(HasSubstr("1922, 1923, 1924, ..., 2011 become the classes 0 to 89")));
}

TEST(LibsvmTest, ReadsFilesAsTheyAreWritten) {
  // The spaces at the ends are those of a9a. The test file knows fewer features.
  LibsvmConfig config =
      Config("-1 1:1 3:-2.5e-1 \r\n\n# a comment\n+1 2:.5 # another one\n+1\n", "+1 qid:7 1:2\n");
  config.set_validation_fraction(0);
  const auto dataset = Make(config);
  EXPECT_THAT(dataset->spec().fields[0].shape, ElementsAre(3));
  EXPECT_EQ(dataset->spec().classes, 2);
  EXPECT_THAT(dataset->labels(Split::kTrain), ElementsAre(0, 1, 1));
  EXPECT_THAT(Values(*dataset, Split::kTrain), ElementsAre(1, 0, -0.25, 0, 0.5, 0, 0, 0, 0));
  EXPECT_THAT(Values(*dataset, Split::kTest), ElementsAre(2, 0, 0));
  EXPECT_EQ(dataset->size(Split::kValidation), 0);
}

TEST(LibsvmTest, FeaturesMayBeCountedFromZero) {
  EXPECT_THAT(Make(Config("1 0:1\n2 2:1\n"))->spec().fields[0].shape, ElementsAre(3));
  EXPECT_THAT(Make(Config("1 1:1\n2 2:1\n"))->spec().fields[0].shape, ElementsAre(2));
}

TEST(LibsvmTest, SplitsAreSpreadOverSortedFiles) {
  std::string text;
  for (int i = 0; i < 100; ++i) text += i < 50 ? "1 1:1\n" : "2 1:1\n";
  const auto dataset = Make(Config(text));
  EXPECT_EQ(dataset->size(Split::kTrain), 81);
  EXPECT_EQ(dataset->size(Split::kValidation), 9);
  const auto labels = dataset->labels(Split::kTest);
  EXPECT_EQ(labels.size(), 10u);
  EXPECT_EQ(std::accumulate(labels.begin(), labels.end(), 0), 5);
}

TEST(LibsvmTest, SaysWhatIsWrong) {
  EXPECT_THAT(ErrorOf({}),
              EndsWith("dataset.config.path is not set; it names a file, such as a9a"));
  LibsvmConfig nowhere;
  nowhere.set_path("/nowhere/a9a");
  EXPECT_THAT(ErrorOf(nowhere), HasSubstr("there is no /nowhere/a9a; https://"));
  EXPECT_THAT(
      ErrorOf(Config("1 1:1\ncat 1:1\n")),
      EndsWith(
          "a9a:2: the label is \"cat\"; it must be one number, the class or the value to predict"));
  EXPECT_THAT(ErrorOf(Config("1,2 1:1\n")), HasSubstr("the label is \"1,2\""));
  EXPECT_THAT(ErrorOf(Config("inf 1:1\n")), HasSubstr("the label is \"inf\""));
  EXPECT_THAT(ErrorOf(Config("1 5.1,3.5\n")),
              EndsWith("there is \"5.1,3.5\"; behind the label stand features, as in 7:0.5"));
  EXPECT_THAT(ErrorOf(Config("1 3:1 2:1\n")),
              EndsWith("feature 2 follows feature 3; their numbers must rise"));
  EXPECT_THAT(ErrorOf(Config("1 3:nan\n")), HasSubstr("there is \"3:nan\""));
  EXPECT_THAT(ErrorOf(Config("BZh9...")), HasSubstr("is packed; `bunzip2 "));
  EXPECT_THAT(ErrorOf(Config("\3757zXZ...")), HasSubstr("is packed; `unxz "));
  EXPECT_THAT(ErrorOf(Config("\n")), EndsWith("a9a has no examples"));
  EXPECT_THAT(ErrorOf(Config("1 1:1\n2 1:1\n", "\n")), EndsWith("a9a has no examples"));
  EXPECT_THAT(ErrorOf(Config("1 1:1\n1 1:2\n")),
              EndsWith("all examples have the label 1; there must be two classes"));
}

TEST(LibsvmTest, MarksAndLineEndsMakeNoDifference) {
  const auto fingerprint = [](const std::string& text) {
    return MakeDataset("libsvm", Config(text)).value()->fingerprint();
  };
  EXPECT_EQ(fingerprint("\ufeff# two examples\r0 1:1\r1 2:1\r"), fingerprint("0 1:1\n1 2:1\n"));
}

}  // namespace
}  // namespace starling
