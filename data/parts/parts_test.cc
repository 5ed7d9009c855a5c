#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/config/plugin_ref.pb.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/config/worker_placeholder.h"
#include "core/files/file_io.h"
#include "core/plugin_table.h"
#include "core/status.h"
#include "data/dataset.h"
#include "data/parts/joined.h"
#include "data/parts/open.h"
#include "data/parts/record.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

PluginRef Named(const std::string& name, const std::string& text) {
  PluginRef ref;
  ref.set_name(name);
  const auto config = UnpackedConfig(*PluginTable::Global().Find("dataset", name), ref).value();
  CHECK_OK(ParseText(text, "", config.get()));
  ref.mutable_config()->PackFrom(*config);
  return ref;
}

PluginRef Libsvm(const std::string& path) {
  return Named("libsvm",
               absl::StrCat("validation_fraction: 0 test_fraction: 0 path: \"", path, "\""));
}

// Writes a file for each worker, and returns the path with the placeholder.
std::string Write(const std::vector<std::string>& files, const std::string& ending = "") {
  const std::string stem = absl::StrCat(
      testing::TempDir(), "/", testing::UnitTest::GetInstance()->current_test_info()->name());
  for (size_t worker = 0; worker < files.size(); ++worker) {
    CHECK_OK(WriteFileAtomically(absl::StrCat(stem, worker, ending), files[worker]));
  }
  return absl::StrCat(stem, "{worker}", ending);
}

PartSource TwoSparseParts() {
  return {Libsvm(Write({"10 1:1\n10 2:2\n2 1:3\n", "-1 0:4 3:5\n"})), {/*seed=*/0, /*workers=*/2}};
}

PartSource TwoTables(const std::string& first, const std::string& second) {
  const std::string file = Write({first, second}, ".csv");
  std::string fields;
  for (const char* name : {"x", "label"}) {
    absl::StrAppend(&fields, "field { name: '", name, "' train: '", file, ":", name, "' }");
  }
  return {Named("tensor_file", fields), {/*seed=*/0, /*workers=*/2}};
}

template <typename T>
std::vector<T> Values(const Dataset& data, int64_t example, int field) {
  Batch batch;
  CHECK_OK(data.Read(Split::kTrain, {example}, /*stream=*/0, &batch));
  const auto values = batch.fields[field].buffer().as<T>();
  return {values.begin(), values.end()};
}

TEST(PartsTest, ThePlaceholderIsNoVariableOfPython) {
  EXPECT_EQ(ForWorker(Libsvm("{worker}/{worker}"), 12).config().value(),
            Libsvm("12/12").config().value());
  EXPECT_TRUE(HasWorkerPlaceholder(Libsvm("load(worker={worker})")));
  EXPECT_FALSE(HasWorkerPlaceholder(Libsvm("[load(f'{worker}') for worker in range(3)]")));
  EXPECT_FALSE(HasWorkerPlaceholder(Libsvm("data/worker")));
}

TEST(PartsTest, SparsePartsGetTheClassesAndFeaturesOfAll) {
  const auto data = OpenAllParts(TwoSparseParts()).value();
  EXPECT_THAT(data->spec().numbering.classes, ElementsAre("-1", "2", "10"));
  EXPECT_EQ(data->spec().classes, 3);
  EXPECT_THAT(data->spec().fields[0].shape, ElementsAre(4));
  EXPECT_THAT(Values<double>(*data, 1, 0), ElementsAre(0, 0, 2, 0));
  EXPECT_THAT(Values<int64_t>(*data, 1, 1), ElementsAre(2));
  EXPECT_THAT(Values<double>(*data, 3, 0), ElementsAre(4, 0, 0, 5));
  EXPECT_THAT(Values<int64_t>(*data, 3, 1), ElementsAre(0));
  EXPECT_THAT(data->OwnExamples().owned, ElementsAre(ElementsAre(0, 1, 2), ElementsAre(3)));
}

TEST(PartsTest, SparsePartsKeepTheirNumbersToPredict) {
  const auto open = [](const std::string& second) {
    return OpenAllParts({Libsvm(Write({"0.5 1:1\n", second})), {/*seed=*/0, /*workers=*/2}});
  };
  EXPECT_THAT(Values<double>(*open("7.5 2:1\n").value(), 1, 1), ElementsAre(7.5));
  EXPECT_THAT(open("7 2:1\n").status().ToString(), HasSubstr("targets to NUMBERS"));
}

TEST(PartsTest, TheRecordStandsForAnAbsentWorker) {
  const PartSource source = TwoSparseParts();
  const auto all = OpenAllParts(source).value();
  std::vector<DataPart> parts = PartsInRecord(RecordOfParts(*all));
  const OpenedPart own = OpenPart(source, 1).value();
  parts.at(1) = own.description;
  const auto data = JoinParts(source, parts, {nullptr, own.data}).value();
  EXPECT_EQ(data->fingerprint(), all->fingerprint());
  EXPECT_EQ(RecordOfParts(*data), RecordOfParts(*all));
  EXPECT_THAT(Values<double>(*data, 3, 0), ElementsAre(4, 0, 0, 5));
  Batch batch;
  EXPECT_EQ(data->Read(Split::kTrain, {2}, 0, &batch).message(),
            "train example 2 is private to worker 0");
  const absl::Status quoting = absl::InvalidArgumentError("Alice");
  EXPECT_THAT(WithoutExamples(*data, quoting).ToString(), Not(HasSubstr("Alice")));
  EXPECT_EQ(WithoutExamples(*all, quoting), quoting);
}

TEST(PartsTest, AReasonIsWithheldOnceWhateverItSays) {
  const absl::Status withheld = WithoutExamples(absl::InvalidArgumentError("Alice"));
  const absl::Status placed = WithContext(withheld, "worker 1");
  EXPECT_EQ(WithoutExamples(placed), placed);
  const absl::Status quoting =
      absl::InvalidArgumentError(absl::StrCat("Alice: ", withheld.message()));
  EXPECT_EQ(WithoutExamples(quoting), withheld);
}

TEST(PartsTest, OnlyAMissingFileSuggestsThatASiteHasOnlyItsOwn) {
  const auto error = [](const std::string& place) {
    const std::string field = absl::StrCat("field { name: 'x' train: '", place, "' }");
    return OpenAllParts({Named("tensor_file", field), {/*seed=*/0, /*workers=*/1}})
        .status()
        .ToString();
  };
  const std::string header = R"({"y":{"dtype":"U8","shape":[1],"data_offsets":[0,1]}})";
  std::string bytes(8, '\0');
  bytes[0] = static_cast<char>(header.size());
  const std::string file = Write({bytes + header + "1"}, ".safetensors");
  EXPECT_THAT(error(file + ":x"), HasSubstr("has no array \"x\""));
  EXPECT_THAT(error(file + ":x"), Not(HasSubstr("needs the data of all workers")));
  const std::string damaged = error(Write({"damaged"}, "FileNotFoundError.npy"));
  EXPECT_THAT(damaged, HasSubstr("FileNotFoundError"));
  EXPECT_THAT(damaged, Not(HasSubstr("needs the data of all workers")));
  EXPECT_THAT(error(testing::TempDir() + "/has no array {worker}.safetensors:x"),
              HasSubstr("needs the data of all workers"));
}

TEST(PartsTest, NumberedLabelsKeepTheirNumbers) {
  const auto data = OpenAllParts(TwoTables("x,label\n5,3\n", "x,label\n6,0\n")).value();
  EXPECT_EQ(data->spec().classes, 4);
  EXPECT_THAT(Values<int64_t>(*data, 0, 1), ElementsAre(3));
}

TEST(PartsTest, APartMayHaveOnlyOneSign) {
  const auto data = OpenAllParts(TwoTables("x,label\n5,1\n", "x,label\n6,-1\n")).value();
  EXPECT_THAT(Values<int64_t>(*data, 0, 1), ElementsAre(1));
  EXPECT_THAT(Values<int64_t>(*data, 1, 1), ElementsAre(0));
}

TEST(PartsTest, NamesAndNumbersDoNotMix) {
  EXPECT_THAT(OpenAllParts(TwoTables("x,label\n5,0\n", "x,label\n6,cat\n")).status().ToString(),
              HasSubstr("the classes of worker 1 have names, and the other's only numbers"));
}

TEST(PartsTest, TheFingerprintCoversTheNamesOfClasses) {
  const uint64_t cats =
      OpenPart(TwoTables("x,label\n5,cat\n", ""), 0).value().description.fingerprint();
  EXPECT_NE(OpenPart(TwoTables("x,label\n5,dog\n", ""), 0).value().description.fingerprint(), cats);
}

TEST(PartsTest, NoTokenizerIsLearntFromPrivateText) {
  const PartSource source = {Named("text", "path: '{worker}.txt' tokenizer: SENTENCEPIECE"), {}};
  EXPECT_THAT(OpenPart(source, 0).status().ToString(), HasSubstr("use BYTES or CHARACTERS"));
}

}  // namespace
}  // namespace starling
