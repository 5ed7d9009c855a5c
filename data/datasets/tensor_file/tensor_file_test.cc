#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/config/paths.h"
#include "core/config/plugin_ref.pb.h"
#include "core/files/safetensors.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "data/datasets/tensor_file/tensor_file.pb.h"
#include "data/testing/dataset_conformance.h"
#include "data/testing/idx_testutil.h"
#include "data/testing/npy_testutil.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::StartsWith;

constexpr int64_t kExamples = 40;

template <typename T>
std::vector<T> Counting(int64_t count, T first = 0) {
  std::vector<T> values(count);
  std::iota(values.begin(), values.end(), first);
  return values;
}

template <typename T>
std::vector<T> Labels(int64_t count, int64_t classes) {
  std::vector<T> labels(count);
  for (int64_t i = 0; i < count; ++i) labels[i] = static_cast<T>(i * 7 % classes);
  return labels;
}

TensorFileConfig::Field* AddField(TensorFileConfig* config, const std::string& name,
                                  const std::string& train) {
  auto* field = config->add_field();
  field->set_name(name);
  field->set_train(train);
  return field;
}

// A directory with x.npy (float [40, 2, 3]), y.npy (int64 [40], 4 classes) and more.
class TensorFileTest : public testing::Test {
 protected:
  TensorFileTest() {
    Write("x.npy", NpyOf({kExamples, 2, 3}, Counting<float>(6 * kExamples)));
    Write("y.npy", NpyOf({kExamples}, Labels<int64_t>(kExamples, 4)));
  }

  void Write(const std::string& name, const std::string& bytes) const {
    WriteBytes(directory_ + "/" + name, bytes);
  }

  TensorFileConfig Config() const {
    TensorFileConfig config;
    config.set_dir(directory_);
    return config;
  }

  TensorFileConfig Labelled(const std::string& x = "x.npy", const std::string& y = "y.npy") const {
    TensorFileConfig config = Config();
    AddField(&config, "image", x);
    AddField(&config, "label", y);
    return config;
  }

  static std::string ErrorOf(const TensorFileConfig& config) {
    const auto status = MakeDataset("tensor_file", config).status();
    EXPECT_FALSE(status.ok());
    EXPECT_THAT(std::string(status.message()), StartsWith("dataset \"tensor_file\": "));
    EXPECT_EQ(status.message().find('\n'), absl::string_view::npos);
    return std::string(status.message());
  }

  const std::string directory_ = NewDirectory();
};

// Returns all values of one field of a split.
template <typename T>
std::vector<T> All(const Dataset& dataset, Split split, int field) {
  Batch batch;
  EXPECT_TRUE(dataset.Read(split, Counting<int64_t>(dataset.size(split)), 0, &batch).ok());
  const auto values = batch.fields[field].buffer().as<T>();
  return {values.begin(), values.end()};
}

std::vector<DatasetCase> Cases() {
  const std::string directory = NewDirectory();
  WriteBytes(directory + "/x.npy", NpyOf({kExamples, 2, 3}, Counting<double>(6 * kExamples)));
  WriteBytes(directory + "/all.npz",
             ZipOf({{"y.npy", NpyOf({kExamples}, Labels<uint8_t>(kExamples, 4))},
                    {"tokens.npy", NpyOf({kExamples, 2}, Counting<int32_t>(2 * kExamples))}},
                   /*deflated=*/true));
  TensorFileConfig labelled, tokens;
  labelled.set_dir(directory);
  AddField(&labelled, "image", "x.npy");
  AddField(&labelled, "label", "all.npz:y");
  tokens.set_dir(directory);
  AddField(&tokens, "tokens", "all.npz:tokens");
  std::vector<DatasetCase> cases;
  for (const TensorFileConfig& config : {labelled, tokens}) {
    PluginRef ref;
    ref.set_name("tensor_file");
    ref.mutable_config()->PackFrom(config);
    cases.push_back({ref});
  }
  return cases;
}

INSTANTIATE_TEST_SUITE_P(Small, DatasetConformance, testing::ValuesIn(Cases()),
                         [](const testing::TestParamInfo<DatasetCase>& info) {
                           return info.index == 0 ? "Labelled" : "Tokens";
                         });

TEST_F(TensorFileTest, EndsOfTheTrainingArraysAreTheOtherSplits) {
  TensorFileConfig config = Labelled();
  config.set_validation_share(0.25);
  config.set_test_share(0.125);
  const auto dataset = MakeDataset("tensor_file", config).value();
  EXPECT_EQ(dataset->size(Split::kTrain), 25);
  EXPECT_EQ(dataset->size(Split::kValidation), 10);
  EXPECT_EQ(dataset->size(Split::kTest), 5);
  EXPECT_EQ(All<float>(*dataset, Split::kTrain, 0), Counting<float>(150));
  EXPECT_EQ(All<float>(*dataset, Split::kValidation, 0), Counting<float>(60, 150));
  EXPECT_EQ(All<float>(*dataset, Split::kTest, 0), Counting<float>(30, 210));
  EXPECT_EQ(dataset->labels(Split::kValidation)[0], 25 * 7 % 4);
  EXPECT_EQ(dataset->spec().classes, 4);
  EXPECT_EQ(dataset->spec().vocabulary, 0);
  EXPECT_THAT(dataset->spec().fields[0].shape, ElementsAre(2, 3));
}

TEST_F(TensorFileTest, SplitsMayHaveArraysOfTheirOwn) {
  Write("test.npz", ZipOf({{"x.npy", NpyOf({2, 2, 3}, Counting<float>(12, 1000))},
                           {"y.npy", NpyOf<int64_t>({2}, {3, 1})}},
                          /*deflated=*/true));
  TensorFileConfig config = Labelled();
  config.set_validation_share(0);
  config.mutable_field(0)->set_test("test.npz:x");
  config.mutable_field(1)->set_test("test.npz:y");
  const auto dataset = MakeDataset("tensor_file", config).value();
  EXPECT_EQ(dataset->size(Split::kTrain), kExamples);
  EXPECT_EQ(dataset->size(Split::kValidation), 0);
  EXPECT_EQ(All<float>(*dataset, Split::kTest, 0), Counting<float>(12, 1000));
  EXPECT_THAT(dataset->labels(Split::kTest), ElementsAre(3, 1));
}

TEST_F(TensorFileTest, ReadsEveryKindOfFileAlike) {
  const std::string x = NpyOf({kExamples, 2, 3}, Counting<float>(6 * kExamples)),
                    y = NpyOf({kExamples}, Labels<int64_t>(kExamples, 4));
  Write("stored.npz", ZipOf({{"a.npy", x}, {"b.npy", y}}, /*deflated=*/false));
  std::vector<float> values = Counting<float>(6 * kExamples);
  std::vector<int64_t> labels = Labels<int64_t>(kExamples, 4);
  CHECK_OK(WriteSafetensors(directory_ + "/all.safetensors",
                            {{"a", {{kExamples, 2, 3}, AsBuffer(absl::MakeSpan(values))}},
                             {"b", {{kExamples}, AsBuffer(absl::MakeSpan(labels))}}},
                            {}));
  const auto npy = MakeDataset("tensor_file", Labelled()).value();
  for (const std::string file : {"stored.npz", "all.safetensors"}) {
    const auto other = MakeDataset("tensor_file", Labelled(file + ":a", file + ":b"));
    ASSERT_TRUE(other.ok()) << other.status();
    EXPECT_EQ((*other)->fingerprint(), npy->fingerprint()) << file;
    EXPECT_EQ(All<float>(**other, Split::kTrain, 0), All<float>(*npy, Split::kTrain, 0));
    EXPECT_EQ((*other)->labels(Split::kTest), npy->labels(Split::kTest));
  }
}

TEST_F(TensorFileTest, OrderOfBytesAndAxesMakesNoDifference) {
  const auto usual = MakeDataset("tensor_file", Labelled()).value();
  std::string big_endian, columns;
  for (int64_t i = 0; i < 6 * kExamples; ++i) {
    const auto append = [](float value, std::string* to) {
      to->append(reinterpret_cast<const char*>(&value), sizeof(value));
    };
    std::string number;
    append(static_cast<float>(i), &number);
    big_endian.append(number.rbegin(), number.rend());
    const int64_t example = i % kExamples, row = i / kExamples % 2, column = i / (2 * kExamples);
    append(static_cast<float>(6 * example + 3 * row + column), &columns);
  }
  Write("big.npy", NpyFile(NpyHeader(">f4", {kExamples, 2, 3}), big_endian));
  Write("columns.npy",
        NpyFile("{'descr': '<f4', 'fortran_order': True, 'shape': (40, 2, 3), }", columns));
  for (const char* x : {"big.npy", "columns.npy"}) {
    const auto other = MakeDataset("tensor_file", Labelled(x));
    ASSERT_TRUE(other.ok()) << other.status();
    EXPECT_EQ((*other)->fingerprint(), usual->fingerprint()) << x;
  }
}

TEST_F(TensorFileTest, ReadsTypesThatOnlyFilesHave) {
  std::vector<uint16_t> halves(kExamples, 0x3f80);  // 1 as BF16
  CHECK_OK(WriteSafetensors(
      directory_ + "/half.safetensors",
      {{"x", {{kExamples}, {halves.data(), kExamples, DType::kBF16, Place::kHost}}}}, {}));
  const auto dataset = MakeDataset("tensor_file", Labelled("half.safetensors:x"));
  ASSERT_TRUE(dataset.ok()) << dataset.status();
  EXPECT_THAT(All<float>(**dataset, Split::kTest, 0), ElementsAre(1, 1, 1, 1));

  const std::string header = R"({"x":{"dtype":"I16","shape":[2],"data_offsets":[0,4]},)"
                             R"("y":{"dtype":"F8_E4M3","shape":[2],"data_offsets":[4,6]}} )";
  const std::string length(1, static_cast<char>(header.size()));
  Write("other.safetensors", length + std::string(7, '\0') + header + "\1\1\2\2ab");
  TensorFileConfig config = Config();
  config.set_test_share(0);
  config.set_validation_share(0);
  AddField(&config, "tokens", "other.safetensors:x");
  const auto tokens = MakeDataset("tensor_file", config);
  ASSERT_TRUE(tokens.ok()) << tokens.status();
  EXPECT_THAT(All<int64_t>(**tokens, Split::kTrain, 0), ElementsAre(0x101, 0x202));
  AddField(&config, "more", "other.safetensors:y");
  EXPECT_THAT(ErrorOf(config), HasSubstr("/other.safetensors: array \"y\" holds F8_E4M3, which is "
                                         "not read; save tensor.float()"));
}

TEST_F(TensorFileTest, ReadsColumnsOfTables) {
  std::string table = "id;width;height;kind\r\n";
  for (int i = 0; i < 10; ++i) absl::StrAppend(&table, i, ";", i, ",5;2;", i % 3, "\r\n");
  Write("t.csv", table);
  const auto dataset = MakeDataset("tensor_file", Labelled("t.csv:width,height", "t.csv:kind"));
  ASSERT_TRUE(dataset.ok()) << dataset.status();
  EXPECT_THAT((*dataset)->spec().fields[0].shape, ElementsAre(2));
  EXPECT_EQ((*dataset)->spec().classes, 3);
  EXPECT_THAT(All<float>(**dataset, Split::kTest, 0), ElementsAre(9.5f, 2));
  EXPECT_THAT((*dataset)->labels(Split::kTest), ElementsAre(0));
}

TEST_F(TensorFileTest, ARowOfTotalsIsAnExampleOnlyInStoredRuns) {
  std::string table = "width,height,kind\n";
  for (int i = 0; i < 19; ++i) absl::StrAppend(&table, i, ",2,", i % 2, "\n");
  Write("t.csv", table + "171,38,1\n");
  TensorFileConfig config = Labelled("t.csv:width,height", "t.csv:kind");
  EXPECT_THAT(ErrorOf(config),
              HasSubstr("t.csv:21: this row has the totals of the others; remove it"));
  config.set_totals_as_example(true);
  const auto dataset = MakeDataset("tensor_file", config);
  ASSERT_TRUE(dataset.ok()) << dataset.status();
  EXPECT_THAT((*dataset)->spec().notes, testing::Contains(HasSubstr("reads it as an example")));
}

TEST_F(TensorFileTest, UnderstandsOtherNamesOfLabels) {
  TensorFileConfig config = Config();
  AddField(&config, "x", "x.npy");
  AddField(&config, "y", "y.npy");
  EXPECT_EQ(MakeDataset("tensor_file", config).value()->spec().classes, 4);
  EXPECT_EQ(MakeDataset("tensor_file", config).value()->spec().fields[1].name, "label");
  AddField(&config, "label", "y.npy");
  const auto both = MakeDataset("tensor_file", config).value();
  EXPECT_EQ(both->spec().fields[1].name, "y");
  EXPECT_EQ(both->spec().classes, 4);
}

TEST_F(TensorFileTest, OneHotLabelsTellTheClasses) {
  std::vector<float> one_hot(5 * kExamples);
  for (int64_t i = 0; i < kExamples; ++i) one_hot[5 * i + 1 + i % 3] = 1;
  Write("y.npy", NpyOf({kExamples, 5}, one_hot));
  const auto dataset = MakeDataset("tensor_file", Labelled());
  ASSERT_TRUE(dataset.ok()) << dataset.status();
  EXPECT_EQ((*dataset)->spec().classes, 5);
  EXPECT_THAT(All<int64_t>(**dataset, Split::kTest, 1), ElementsAre(1, 2, 3, 1));
}

TEST_F(TensorFileTest, LabelsFromOneAreNoticed) {
  Write("y.npy", NpyOf({kExamples}, Counting<int64_t>(kExamples, 1)));
  EXPECT_THAT(ErrorOf(Labelled()),
              HasSubstr("the lowest label is 1, but classes count from 0; save label - 1, or set "
                        "dataset.config.classes to 41 to keep the numbers"));
  TensorFileConfig config = Labelled();
  config.set_classes(41);
  EXPECT_EQ(MakeDataset("tensor_file", config).value()->spec().classes, 41);
  config.clear_classes();
  config.mutable_field(1)->set_name("y");
  EXPECT_THAT(ErrorOf(config), HasSubstr("; if y is a number to predict and no class, save it as a "
                                         "floating-point number, or give the field another name"));
}

TEST_F(TensorFileTest, BytesBecomeNumbersFromZeroToOne) {
  Write("bytes.npy", NpyOf({4, 1}, std::vector<uint8_t>{0, 51, 102, 255}));
  TensorFileConfig config = Config();
  AddField(&config, "image", "bytes.npy");
  config.set_test_share(0);
  config.set_validation_share(0);
  const auto scaled = MakeDataset("tensor_file", config).value();
  EXPECT_EQ(scaled->spec().fields[0].type, DType::kF32);
  EXPECT_THAT(All<float>(*scaled, Split::kTrain, 0),
              ElementsAre(0.0f, static_cast<float>(0.2), static_cast<float>(0.4), 1.0f));
  config.set_scale(false);
  const auto plain = MakeDataset("tensor_file", config).value();
  EXPECT_THAT(All<float>(*plain, Split::kTrain, 0), ElementsAre(0, 51, 102, 255));
  EXPECT_NE(scaled->fingerprint(), plain->fingerprint());
}

TEST_F(TensorFileTest, IntegersAreTokens) {
  Write("tokens.npy", NpyOf({10, 3}, Counting<int32_t>(30)));
  TensorFileConfig config = Config();
  AddField(&config, "tokens", "tokens.npy");
  auto dataset = MakeDataset("tensor_file", config).value();
  EXPECT_EQ(dataset->spec().fields[0].type, DType::kI64);
  EXPECT_EQ(dataset->spec().classes, 0);
  EXPECT_EQ(dataset->spec().vocabulary, 30);
  EXPECT_EQ(All<int64_t>(*dataset, Split::kTest, 0), Counting<int64_t>(3, 27));
  EXPECT_TRUE(dataset->labels(Split::kTrain).empty());
  config.set_vocabulary(100);
  EXPECT_EQ(MakeDataset("tensor_file", config).value()->spec().vocabulary, 100);
  config.set_vocabulary(29);
  EXPECT_THAT(ErrorOf(config),
              HasSubstr("field \"tokens\" has a token 29 in the test split; tokens "
                        "are 0 to 28; see tokens.npy[9, 2]"));
}

TEST_F(TensorFileTest, TheLastFieldMayHavePlacesWithoutTarget) {
  std::vector<int64_t> targets = Counting<int64_t>(60);
  const auto write = [&] { Write("targets.npy", NpyOf({10, 3, 2}, targets)); };
  write();
  TensorFileConfig config = Config();
  AddField(&config, "tokens", "targets.npy");
  AddField(&config, "targets", "targets.npy");
  EXPECT_FALSE(MakeDataset("tensor_file", config).value()->spec().uneven_targets);

  targets[7] = -100;
  write();
  EXPECT_THAT(ErrorOf(config), HasSubstr("field \"tokens\" has a token -100 in the train split; "
                                         "tokens are 0 or larger; see targets.npy[1, 0, 1]"));
  Write("tokens.npy", NpyOf({10, 3, 2}, Counting<int64_t>(60)));
  config.mutable_field(0)->set_train("tokens.npy");
  const auto dataset = MakeDataset("tensor_file", config).value();
  EXPECT_TRUE(dataset->spec().uneven_targets);
  EXPECT_EQ(dataset->spec().vocabulary, 60);
  EXPECT_EQ(All<int64_t>(*dataset, Split::kTrain, 1)[7], -100);

  targets[52] = -1;
  write();
  EXPECT_THAT(ErrorOf(config),
              HasSubstr("field \"targets\" has a token -1 in the validation split; tokens are 0 or "
                        "larger, and -100 where there is no target; see targets.npy[8, 2, 0]"));
}

TEST_F(TensorFileTest, ClassesMayBeGiven) {
  TensorFileConfig config = Labelled();
  config.set_classes(10);
  EXPECT_EQ(MakeDataset("tensor_file", config).value()->spec().classes, 10);
  config.set_classes(3);
  EXPECT_THAT(ErrorOf(config), HasSubstr("a train label is 3; labels are integers from 0 to 2"));
  Write("y.npy", NpyOf({kExamples}, std::vector<int64_t>(kExamples, -1)));
  EXPECT_THAT(ErrorOf(Labelled()),
              HasSubstr("a train label is -1; labels are integers from 0 to 2147483647"));
  Write("y.npy", NpyOf({kExamples}, std::vector<int64_t>(kExamples, INT64_MAX)));
  EXPECT_THAT(ErrorOf(Labelled()), HasSubstr("a train label is 9223372036854775807; labels are"));
  TensorFileConfig none = Config();
  AddField(&none, "image", "x.npy");
  none.set_classes(3);
  EXPECT_THAT(ErrorOf(none), HasSubstr("classes is 3, but no field is called \"label\""));
}

TEST_F(TensorFileTest, GroupsBelongToTheTrainingExamples) {
  const auto without = MakeDataset("tensor_file", Labelled()).value();
  EXPECT_TRUE(without->groups().empty());
  TensorFileConfig config = Labelled();
  config.set_group_by("writer.npy");
  config.set_group_holdout(TensorFileConfig::IGNORE);
  Write("writer.npy", NpyOf({kExamples}, Counting<int32_t>(kExamples, 100)));
  const auto dataset = MakeDataset("tensor_file", config).value();
  const auto groups = dataset->groups();
  EXPECT_EQ(std::vector<int64_t>(groups.begin(), groups.end()), Counting<int64_t>(32, 100));
  EXPECT_THAT(dataset->groups_in(Split::kTest), ElementsAre(136, 137, 138, 139));
  EXPECT_EQ(dataset->spec().fields.size(), 2u);
  EXPECT_NE(dataset->fingerprint(), without->fingerprint());
  std::vector<std::string> paths;
  VisitPaths(&config, [&](const std::string& place, std::string*) { paths.push_back(place); });
  EXPECT_THAT(paths, testing::Contains("group_by"));
}

// 50 rows of four hospitals, one after the other.
class HospitalsTest : public TensorFileTest {
 protected:
  HospitalsTest() {
    std::string table = "row,hospital,ill,dose\n";
    for (int row = 0; row < 50; ++row) {
      absl::StrAppend(&table, row, ",h", HospitalOf(row), ",", row % 2, ",", row, ".5\n");
    }
    Write("t.csv", table);
    config_.set_group_by("t.csv:hospital");
  }

  static int HospitalOf(int row) { return row < 20 ? 0 : row / 10 - 1; }

  // Returns the rows of a split, whose labels and groups must be those of the table.
  std::vector<float> Rows(Split split) const {
    const auto dataset = MakeDataset("tensor_file", config_).value();
    const std::vector<float> rows = All<float>(*dataset, split, 0);
    EXPECT_EQ(dataset->labels(split).size(), dataset->spec().classes > 0 ? rows.size() : 0);
    for (size_t i = 0; i < dataset->labels(split).size(); ++i) {
      EXPECT_EQ(dataset->labels(split)[i], static_cast<int>(rows[i]) % 2);
    }
    std::vector<int64_t> groups;
    for (const float row : rows) groups.push_back(HospitalOf(static_cast<int>(row)));
    EXPECT_THAT(dataset->groups_in(split), testing::ElementsAreArray(groups));
    return rows;
  }

  TensorFileConfig config_ = Labelled("t.csv:row", "t.csv:ill");
};

TEST_F(HospitalsTest, EachGivesItsEndWithAndWithoutClasses) {
  for (const bool has_classes : {true, false}) {
    if (!has_classes) {
      config_.mutable_field(1)->set_name("dose");
      config_.mutable_field(1)->set_train("t.csv:dose");
    }
    EXPECT_EQ(Rows(Split::kTrain).size(), 40u);
    EXPECT_THAT(Rows(Split::kValidation), ElementsAre(16, 17, 28, 38, 48));
    EXPECT_THAT(Rows(Split::kTest), ElementsAre(18, 19, 29, 39, 49));
  }
  config_.set_holdout(TensorFileConfig::STRATIFIED);
  EXPECT_THAT(Rows(Split::kTest), ElementsAre(2, 12, 22, 32, 42));
}

TEST_F(HospitalsTest, AreListed) {
  EXPECT_THAT(MakeDataset("tensor_file", config_).value()->spec().notes,
              ElementsAre("t.csv:hospital has 4 groups, with these training examples: h0 (16), "
                          "h1 (8), h2 (8), h3 (8)"));
  Write("t.csv", "row,hospital,ill\n0,NORTH,0\n1,north,1\n2,north,0\n");
  EXPECT_THAT(MakeDataset("tensor_file", config_).value()->spec().notes,
              testing::Contains(HasSubstr("\"NORTH\" beside \"north\"")));
}

TEST_F(HospitalsTest, ASplitWithArraysOfItsOwnStaysWhole) {
  for (auto& field : *config_.mutable_field()) field.set_test(field.train());
  config_.set_test_group_by(config_.group_by());
  EXPECT_EQ(Rows(Split::kTrain).size(), 45u);
  EXPECT_THAT(Rows(Split::kValidation), ElementsAre(18, 19, 29, 39, 49));
  EXPECT_EQ(Rows(Split::kTest), Counting<float>(50));
}

TEST_F(HospitalsTest, WholeOnesAreHeldOutOnRequest) {
  config_.set_group_holdout(TensorFileConfig::WHOLE);
  config_.set_holdout(TensorFileConfig::END);
  EXPECT_EQ(Rows(Split::kTrain), Counting<float>(30));
  EXPECT_EQ(Rows(Split::kValidation), Counting<float>(10, 30));
  EXPECT_EQ(Rows(Split::kTest), Counting<float>(10, 40));
  config_.set_test_share(0.7);
  EXPECT_THAT(ErrorOf(config_), HasSubstr("4 of the 4 groups leaves none to train on; lower"));
  config_.set_holdout(TensorFileConfig::STRATIFIED);
  EXPECT_THAT(ErrorOf(config_), HasSubstr("so holdout cannot be STRATIFIED"));
  config_.clear_group_by();
  EXPECT_THAT(ErrorOf(config_), HasSubstr("group_holdout is WHOLE, but group_by is not set"));
}

TEST_F(TensorFileTest, GroupsOfOneExampleAllTrain) {
  TensorFileConfig config = Labelled();
  config.set_group_by("writer.npy");
  Write("writer.npy", NpyOf({kExamples}, Counting<int32_t>(kExamples)));
  const auto dataset = MakeDataset("tensor_file", config).value();
  EXPECT_THAT(dataset->groups(), testing::ElementsAreArray(Counting<int64_t>(kExamples)));
  EXPECT_EQ(dataset->size(Split::kTest), 0);
  EXPECT_THAT(dataset->spec().notes,
              testing::Contains(HasSubstr("so 0 examples are held out and not 8")));
}

TEST_F(TensorFileTest, SaysWhichFieldIsWrong) {
  EXPECT_THAT(ErrorOf(Config()), HasSubstr("dataset.config.field is not set; every field"));
  TensorFileConfig config = Config();
  AddField(&config, "image", "");
  EXPECT_THAT(ErrorOf(config), HasSubstr("field \"image\": it has no train; that is where"));
  config = Config();
  AddField(&config, "", "x.npy");
  EXPECT_THAT(ErrorOf(config), HasSubstr("field \"\": it has no name"));
  config = Labelled();
  AddField(&config, "image", "x.npy");
  EXPECT_THAT(ErrorOf(config), HasSubstr("field \"image\": it stands there twice"));
  Write("y.npy", NpyOf({kExamples, 2}, Labels<int64_t>(2 * kExamples, 4)));
  EXPECT_THAT(ErrorOf(Labelled()), HasSubstr("field \"label\": labels are one integer per example; "
                                             "y.npy has 0, 3 in row 0 (give the field another"));
  EXPECT_THAT(ErrorOf(Labelled("x.npy", "x.npy")), HasSubstr("x.npy has F32 [2, 3]"));
}

TEST_F(TensorFileTest, SaysWhichFileIsWrong) {
  EXPECT_THAT(ErrorOf(Labelled("none.npy")),
              HasSubstr(absl::StrCat("field \"image\": cannot read ", directory_,
                                     "/none.npy: No such file or directory")));
  EXPECT_THAT(ErrorOf(Labelled("x.txt")),
              HasSubstr("/x.txt is not FILE.npy, FILE.npz:NAME, FILE.safetensors:NAME or "
                        "FILE.csv:COLUMN, which are what is read"));
  EXPECT_THAT(ErrorOf(Labelled("x.mat")),
              HasSubstr("; in Python, numpy.save(\"x.npy\", scipy.io.loadmat(\"x.mat\")[\"x\"]) "
                        "makes one"));
  Write("y.npy", NpyFile(NpyHeader("<U8", {kExamples}), std::string(32 * kExamples, '\0')));
  EXPECT_THAT(ErrorOf(Labelled()), HasSubstr("/y.npy: it holds texts; save numbers, such as"));
  Write("a.npz", ZipOf({{"x.npy", NpyOf<float>({1}, {0})}, {"z.npy", ""}}, false));
  EXPECT_THAT(ErrorOf(Labelled("a.npz")),
              HasSubstr("/a.npz holds arrays by name; say which one, as FILE:NAME; it has x, z"));
  EXPECT_THAT(ErrorOf(Labelled("a.npz:y")), HasSubstr("/a.npz has no array \"y\"; it has x, z"));
  EXPECT_THAT(ErrorOf(Labelled("a.npz:z")),
              HasSubstr("/a.npz: array \"z\": it is no whole .npy file"));
  Write("b.safetensors", "text, but not very long");
  EXPECT_THAT(ErrorOf(Labelled("b.safetensors:x")), HasSubstr("/b.safetensors is no whole"));
  std::vector<float> value(1);
  CHECK_OK(WriteSafetensors(directory_ + "/c.safetensors",
                            {{"x", {{1}, AsBuffer(absl::MakeSpan(value))}}}, {}));
  EXPECT_THAT(ErrorOf(Labelled("c.safetensors")), HasSubstr("as FILE:NAME; it has x"));
  EXPECT_THAT(ErrorOf(Labelled("c.safetensors:y")), HasSubstr("has no array \"y\"; it has x"));
}

TEST_F(TensorFileTest, SaysWhichArraysDoNotFit) {
  Write("y.npy", NpyOf({kExamples - 1}, Labels<int64_t>(kExamples - 1, 4)));
  EXPECT_THAT(ErrorOf(Labelled()), HasSubstr("y.npy holds 39 examples, but x.npy holds 40"));
  Write("scalar.npy", NpyOf<float>({}, {1}));
  EXPECT_THAT(ErrorOf(Labelled("scalar.npy")),
              HasSubstr("scalar.npy is a single number; its first"));
  Write("none.npy", NpyOf<float>({0, 3}, {}));
  EXPECT_THAT(ErrorOf(Labelled("none.npy")), HasSubstr("none.npy has no elements"));

  Write("y.npy", NpyOf({kExamples}, Labels<int64_t>(kExamples, 4)));
  Write("test.npy", NpyOf({kExamples, 6}, Counting<float>(6 * kExamples)));
  TensorFileConfig config = Labelled();
  config.mutable_field(0)->set_test("test.npy");
  EXPECT_THAT(ErrorOf(config), HasSubstr("field \"image\": an example in test.npy is F32 [6], but "
                                         "one in x.npy is F32 [2, 3]"));
  config.mutable_field(0)->set_test("x.npy");
  EXPECT_THAT(ErrorOf(config),
              HasSubstr("field \"label\" has no test array, but field \"image\" has one"));
  config = Labelled();
  config.set_validation_share(0.6);
  config.set_test_share(0.5);
  EXPECT_THAT(ErrorOf(config), HasSubstr("validation_share 0.6 and test_share 0.5 leave nothing of "
                                         "40 examples to train on"));
}

TEST_F(HospitalsTest, TestArraysHaveGroupsIfTheyAreNamed) {
  Write("test.csv", "row,hospital,ill\n0,h3,0\n1,elsewhere,1\n2,h1,0\n");
  config_.set_test_group_by("test.csv:hospital");
  EXPECT_THAT(ErrorOf(config_), HasSubstr("test_group_by needs group_by, and fields with test"));
  config_.mutable_field(0)->set_test("test.csv:row");
  config_.mutable_field(1)->set_test("test.csv:ill");
  const auto named = MakeDataset("tensor_file", config_).value();
  EXPECT_THAT(named->groups_in(Split::kTest), ElementsAre(3, 4, 1));
  config_.clear_test_group_by();
  const auto unnamed = MakeDataset("tensor_file", config_).value();
  EXPECT_TRUE(unnamed->groups_in(Split::kTest).empty());
  EXPECT_NE(named->fingerprint(), unnamed->fingerprint());
}

TEST_F(TensorFileTest, FingerprintTellsTheSplitsAndFields) {
  const auto dataset = MakeDataset("tensor_file", Labelled()).value();
  TensorFileConfig config = Labelled();
  config.set_test_share(0.2);
  EXPECT_NE(MakeDataset("tensor_file", config).value()->fingerprint(), dataset->fingerprint());
  config = Labelled();
  config.mutable_field(0)->set_name("other");
  EXPECT_NE(MakeDataset("tensor_file", config).value()->fingerprint(), dataset->fingerprint());
}

TEST_F(TensorFileTest, SortedExamplesAreHeldOutFromAllClasses) {
  std::string table = "row,kind\n";
  for (int i = 0; i < 100; ++i) absl::StrAppend(&table, i, ",", i / 20, "\n");
  Write("t.CSV", table);
  TensorFileConfig config = Labelled("t.CSV:row", "t.CSV:kind");
  config.set_group_by("t.CSV:row");
  config.set_group_holdout(TensorFileConfig::IGNORE);
  const auto dataset = MakeDataset("tensor_file", config).value();
  EXPECT_THAT(dataset->spec().notes, testing::Contains(HasSubstr("sorted by class")));
  std::vector<int> seen(100);
  for (const Split split : {Split::kTrain, Split::kValidation, Split::kTest}) {
    const std::vector<float> rows = All<float>(*dataset, split, 0);
    const std::vector<int64_t> labels = All<int64_t>(*dataset, split, 1);
    std::vector<int> by_class(5);
    for (size_t i = 0; i < rows.size(); ++i) {
      const auto row = static_cast<int>(rows[i]);
      ++seen[row];
      ++by_class[labels[i]];
      EXPECT_EQ(labels[i], row / 20);
      EXPECT_EQ(dataset->labels(split)[i], row / 20);
      EXPECT_EQ(dataset->groups_in(split)[i], row);
    }
    EXPECT_EQ(by_class, std::vector<int>(5, split == Split::kTrain ? 16 : 2));
  }
  EXPECT_EQ(seen, std::vector<int>(100, 1));

  config.set_holdout(TensorFileConfig::END);
  const auto from_end = MakeDataset("tensor_file", config).value();
  EXPECT_EQ(All<float>(*from_end, Split::kTest, 0), Counting<float>(10, 90));
  EXPECT_NE(from_end->fingerprint(), dataset->fingerprint());
}

TEST_F(TensorFileTest, ClassesMayHaveNamesTruthValuesOrSigns) {
  const auto read = [&](const char* zero, const char* one) {
    std::string table = "x,kind\n";
    for (int i = 0; i < 20; ++i) absl::StrAppend(&table, i, ",", i % 3 == 0 ? one : zero, "\n");
    Write("t.csv", table);
    return MakeDataset("tensor_file", Labelled("t.csv:x", "t.csv:kind")).value();
  };
  const uint64_t numbers = read("0", "1")->fingerprint();
  EXPECT_EQ(read("False", "True")->fingerprint(), numbers);
  EXPECT_EQ(read("-1", "+1")->fingerprint(), numbers);
  const auto named = read("crow", "starling");
  EXPECT_EQ(named->fingerprint(), numbers);
  EXPECT_THAT(named->spec().notes, ElementsAre("the classes of t.csv:kind are 0 crow, 1 starling"));
  EXPECT_THAT(read("Crow.", "crow")->spec().notes,
              ElementsAre(HasSubstr("\"Crow.\" and \"crow\" are different classes")));
  read("crow", "starling");

  Write("test.csv", "x,kind\n1,starling\n");
  TensorFileConfig config = Labelled("t.csv:x", "t.csv:kind");
  config.mutable_field(0)->set_test("test.csv:x");
  config.mutable_field(1)->set_test("test.csv:kind");
  EXPECT_THAT(MakeDataset("tensor_file", config).value()->labels(Split::kTest), ElementsAre(1));
}

TEST_F(TensorFileTest, AdvisesOnOtherTablesWhoseColumnsAreNamed) {
  EXPECT_THAT(ErrorOf(Labelled("t.parquet:age")), HasSubstr("read_parquet(\"t.parquet\")"));
  EXPECT_THAT(ErrorOf(Labelled("t.jsonl:age")), HasSubstr("dataset \"python\""));
}

}  // namespace
}  // namespace starling
