// cifar10_test.cc tests the augmentation, which the two data sets share.
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

#include "core/files/test_files.h"
#include "data/datasets/cifar100/cifar100.pb.h"
#include "data/testing/dataset_conformance.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using built_in::Cifar100Config;
using testing::ElementsAre;
using testing::HasSubstr;

// Image n has the coarse label n and the fine label 99 - n. Its byte i is n + i, modulo 251.
std::string Records(int first, int count) {
  std::string bytes;
  for (int n = first; n < first + count; ++n) {
    bytes += {static_cast<char>(n), static_cast<char>(99 - n)};
    for (int i = 0; i < 3072; ++i) bytes += static_cast<char>((n + i) % 251);
  }
  return bytes;
}

Cifar100Config Files(const std::string& train = Records(0, 6), const std::string& folder = ".") {
  Cifar100Config config;
  config.set_dir(NewDirectory());
  config.set_validation_examples(2);
  const std::string directory = config.dir() + "/" + folder;
  std::filesystem::create_directories(directory);
  std::ofstream(directory + "/train.bin") << train;
  std::ofstream(directory + "/test.bin") << Records(6, 2);
  return config;
}

std::string ErrorOf(const Cifar100Config& config) {
  return std::string(MakeDataset("cifar100", config).status().message());
}

INSTANTIATE_TEST_SUITE_P(Small, DatasetConformance,
                         testing::Values(DatasetCase{DatasetRef("cifar100", Files())}),
                         DatasetCaseName);

TEST(Cifar100Test, LabelsAreFineOrCoarse) {
  Cifar100Config config = Files();
  const auto fine = MakeDataset("cifar100", config).value();
  EXPECT_EQ(fine->spec().classes, 100);
  EXPECT_THAT(fine->labels(Split::kTrain), ElementsAre(99, 98, 97, 96));
  EXPECT_THAT(fine->labels(Split::kValidation), ElementsAre(95, 94));
  config.set_labels(Cifar100Config::COARSE);
  const auto coarse = MakeDataset("cifar100", config).value();
  EXPECT_EQ(coarse->spec().classes, 20);
  EXPECT_THAT(coarse->labels(Split::kTest), ElementsAre(6, 7));
  EXPECT_NE(coarse->fingerprint(), fine->fingerprint());
}

TEST(Cifar100Test, PixelsFollowBothLabels) {
  Batch batch;
  ASSERT_TRUE(MakeDataset("cifar100", Files()).value()->Read(Split::kTest, {1}, 0, &batch).ok());
  const auto values = batch.fields[0].buffer().as<float>();
  const double mean[] = {0.5071, 0.4865, 0.4409}, deviation[] = {0.2673, 0.2564, 0.2762};
  for (int i = 0; i < 3072; ++i) {
    const double pixel = (7 + i) % 251 / 255.0;
    ASSERT_EQ(values[i], static_cast<float>((pixel - mean[i / 1024]) / deviation[i / 1024])) << i;
  }
}

TEST(Cifar100Test, FindsTheFolderOfTheArchive) {
  EXPECT_EQ(
      MakeDataset("cifar100", Files(Records(0, 6), "cifar-100-binary")).value()->fingerprint(),
      MakeDataset("cifar100", Files()).value()->fingerprint());
}

TEST(Cifar100Test, SaysWhatIsWrong) {
  EXPECT_THAT(ErrorOf(Files(Records(0, 6).substr(1))), HasSubstr("records of 3074 bytes"));
  EXPECT_THAT(ErrorOf(Files(Records(18, 3))),
              HasSubstr("train.bin: coarse label 2 is 20; coarse labels are 0 to 19"));
  EXPECT_THAT(ErrorOf(Files(Records(0, 6).replace(1, 1, 1, 100))),
              HasSubstr("fine label 0 is 100"));
  EXPECT_THAT(ErrorOf(Files("", "cifar-100-python")),
              HasSubstr("version for Python, which is not read; run `starling fetch cifar100`"));
}

}  // namespace
}  // namespace starling
