#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/buffer.h"
#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/status.h"
#include "data/datasets/python/python.pb.h"
#include "data/testing/dataset_conformance.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

// What a user has: 40 examples with two numbers and one of four classes each.
constexpr char kUsers[] = R"PYTHON(
import random
from collections import namedtuple

import numpy
import torch
from torch.utils.data import (
    ConcatDataset, DataLoader, Dataset, IterableDataset, Subset, TensorDataset, random_split)

x = torch.arange(80.0).reshape(40, 2)
y = torch.arange(40) % 4
plain = TensorDataset(x, y)
others = TensorDataset(x + 100, y)


class Mine(Dataset):
    """Changes its examples at random, with each of the three generators."""

    def __init__(self, offset=0, noise=1):
        self.offset, self.noise = offset, noise
        self.targets = y.tolist()
        self.writers = ["zoe", "ann", "joe", "eve"] * 10

    def __len__(self):
        return 40

    def __getitem__(self, i):
        noise = torch.rand(()) + random.random() + numpy.random.rand() if self.noise else 0
        return x[i] + self.offset + noise, self.targets[i]


class Fails(Mine):
    def __getitem__(self, i):
        if i == 7:
            raise OSError("the disk is gone")
        return super().__getitem__(i)


class Backward(Mine):
    def __getitem__(self, i):
        return x[i], self.targets[39 - i]


class Stream(IterableDataset):
    def __iter__(self):
        return iter(plain)


class Image:
    __module__ = "PIL.Image"


class Columns(Dataset):
    """Looks like a data set of Hugging Face."""
    column_names = ["label", "text"]

    def __len__(self):
        return 40

    def __getitem__(self, i):
        return y if i == "label" else {"label": y[i], "text": x[i]}


Pair = namedtuple("Pair", "left right")
ragged = [(torch.zeros(2 + i // 7 % 2), 0) for i in range(40)]
masked = [(torch.ones(3), torch.tensor([1, 2, -100 if i == place else 3]))
          for place in (0, 8) for i in range(40)]
)PYTHON";

// Python knows a file by its name, so that all tests use one.
const std::string& UsersFile() {
  static const auto* const file = [] {
    auto* const path = new std::string(NewDirectory() + "/users_data.py");
    CHECK_OK(WriteFileAtomically(*path, kUsers));
    return path;
  }();
  return *file;
}

PythonDatasetConfig Config(const std::string& train, const std::string& test = "others") {
  PythonDatasetConfig config;
  config.set_file(UsersFile());
  config.set_train(train);
  config.set_test(test);
  config.set_validation_cut(PythonDatasetConfig::STRIDE);  // so that tests know the examples
  return config;
}

DatasetCase Case(const std::string& train, const std::string& test) {
  return {DatasetRef("python", Config(train, test))};
}

INSTANTIATE_TEST_SUITE_P(Plain, DatasetConformance, testing::Values(Case("plain", "others")),
                         DatasetCaseName);
INSTANTIATE_TEST_SUITE_P(Random, DatasetConformance, testing::Values(Case("Mine()", "Mine(100)")),
                         DatasetCaseName);

std::unique_ptr<Dataset> Make(const PythonDatasetConfig& config, uint64_t seed = 1) {
  Dataset::Context context;
  context.seed = seed;
  auto dataset = MakeDataset("python", config, context);
  CHECK_OK(dataset);
  return *std::move(dataset);
}

std::string ErrorOf(const PythonDatasetConfig& config) {
  return std::string(MakeDataset("python", config).status().message());
}

// Returns the numbers in field `field` of some examples.
template <typename T>
std::vector<T> Numbers(const Dataset& dataset, int field, const std::vector<int64_t>& examples,
                       Split split = Split::kTrain, uint64_t stream = 5) {
  Batch batch;
  CHECK_OK(dataset.Read(split, examples, stream, &batch));
  const auto values = batch.fields[field].buffer().as<T>();
  return {values.begin(), values.end()};
}

TEST(PythonTest, ReadsWhatPythonHas) {
  const auto dataset = Make(Config("plain"));
  EXPECT_EQ(dataset->size(Split::kTrain), 36);
  EXPECT_EQ(dataset->size(Split::kValidation), 4);
  EXPECT_EQ(dataset->spec().classes, 4);
  EXPECT_THAT(Numbers<float>(*dataset, 0, {3, 1}), ElementsAre(6, 7, 2, 3));
  EXPECT_THAT(Numbers<int64_t>(*dataset, 1, {3, 1}), ElementsAre(3, 1));
  EXPECT_THAT(Numbers<float>(*dataset, 0, {1}, Split::kValidation), ElementsAre(38, 39));
  EXPECT_THAT(Numbers<float>(*dataset, 0, {0}, Split::kTest), ElementsAre(100, 101));
}

TEST(PythonTest, ValuesHaveManyTypes) {
  const auto types = [](const std::string& example) {
    std::string text;
    const auto dataset = Make(Config(absl::StrCat("[", example, "] * 10"), "[" + example + "]"));
    for (const FieldSpec& field : dataset->spec().fields) {
      absl::StrAppend(&text, field.name, " ", DTypeName(field.type), " ", field.shape.size(), " ");
    }
    return text;
  };
  EXPECT_EQ(types("(x[0].half(), True)"), "input0 F32 1 label I64 0 ");
  EXPECT_EQ(types("[0.5, numpy.zeros((2, 3), 'uint8')]"), "input0 F64 0 input1 I64 2 ");
  EXPECT_EQ(types("x[0]"), "input0 F32 1 ");
  EXPECT_EQ(types("Pair(1, 2.5)"), "left I64 0 right F64 0 ");
  EXPECT_EQ(types("{'labels': 1, 'ids': [1, 2], 'mask': [1, 1]}"),
            "ids I64 1 mask I64 1 label I64 0 ");
}

TEST(PythonTest, FindsTheClassesThatDataSetsTell) {
  for (const char* train :
       {"plain", "Mine(noise=0)", "Columns()", "list(plain)", "DataLoader(plain)",
        "Subset(plain, list(range(40)))",
        "ConcatDataset([Subset(Mine(), range(20)), Subset(plain, range(20, 40))])"}) {
    const auto dataset = Make(Config(train));
    EXPECT_THAT(dataset->labels(Split::kTrain), SizeIs(36)) << train;
    EXPECT_EQ(dataset->labels(Split::kTrain)[7], 3) << train;
    EXPECT_EQ(dataset->spec().classes, 4) << train;
  }
  EXPECT_EQ(Make(Config("Backward()"))->labels(Split::kTrain)[7], 0) << "not as `targets` says";
  EXPECT_THAT(Make(Config("list(plain) * 200"))->labels(Split::kTrain), IsEmpty());
  Dataset::Context context;
  context.needs_labels = true;
  EXPECT_EQ(MakeDataset("python", Config("list(plain) * 200"), context).value()->spec().classes, 4);
}

TEST(PythonTest, NamesOfGroupsBecomeNumbers) {
  PythonDatasetConfig config = Config("Mine()");
  config.set_group_by("train.writers");
  const auto dataset = Make(config);
  ASSERT_THAT(dataset->groups(), SizeIs(36));
  EXPECT_THAT(dataset->groups().subspan(0, 5), ElementsAre(3, 0, 2, 1, 3));
  config.set_group_by("train.writers[:5]");
  EXPECT_EQ(ErrorOf(config),
            "dataset \"python\": group_by gives 5 names, but train has 40 examples; each needs the "
            "name of its group");
}

TEST(PythonTest, OtherSplitsHaveTheGroupsOfTheTrainingSplit) {
  PythonDatasetConfig config = Config("plain", "others");
  config.set_group_by("[f'g{c}' for c in y.tolist()]");
  const auto cut = Make(config);
  EXPECT_THAT(cut->groups_in(Split::kValidation),
              testing::ElementsAreArray(cut->labels(Split::kValidation)));
  EXPECT_THAT(cut->groups_in(Split::kValidation), SizeIs(4));
  EXPECT_THAT(cut->groups_in(Split::kTest), IsEmpty());
  config.set_test_group_by("['g2', 'a'] * (len(test) // 2)");
  const auto named = Make(config);
  EXPECT_THAT(named->groups_in(Split::kTest).subspan(0, 3), ElementsAre(2, 4, 2));
  EXPECT_NE(named->fingerprint(), cut->fingerprint());
  config.set_test_group_by("['g2']");
  EXPECT_THAT(ErrorOf(config), HasSubstr("test_group_by gives 1 names, but test has 40"));
  config.set_validation_group_by("y");
  EXPECT_THAT(ErrorOf(config), HasSubstr("validation_group_by needs group_by and validation"));
}

TEST(PythonTest, GroupsAreListedAndTheirSpellingsCompared) {
  PythonDatasetConfig config = Config("plain");
  config.set_group_by("['Ann '] + ['ann'] * 39");
  EXPECT_THAT(Make(config)->spec().notes,
              ElementsAre("group_by has 2 groups, with these training examples: Ann  (1), ann (35)",
                          HasSubstr("\"Ann \" beside \"ann\"")));
  config.set_group_by("y * 5");
  EXPECT_THAT(Make(config)->spec().notes, ElementsAre(HasSubstr("10 (10), 15 (8)")));
}

TEST(PythonTest, EveryGroupTrainsUnlessGroupsAreHeldOut) {
  PythonDatasetConfig config = Config("plain");
  config.set_validation_share(0.3);
  const auto trained = [&](PythonDatasetConfig::ValidationCut cut) {
    config.set_validation_cut(cut);
    const auto dataset = Make(config);
    return std::set<int64_t>(dataset->groups().begin(), dataset->groups().end()).size();
  };
  config.set_group_by("[0] * 31 + list(range(1, 10))");
  EXPECT_EQ(trained(PythonDatasetConfig::AUTO), 10u);
  EXPECT_EQ(trained(PythonDatasetConfig::END), 10u);
  EXPECT_EQ(trained(PythonDatasetConfig::GROUPS), 7u);
  config.clear_group_by();
  EXPECT_THAT(ErrorOf(config), HasSubstr("validation_cut is GROUPS, but group_by is not set"));
}

TEST(PythonTest, ExpressionsDrawOneAfterTheOtherFromTheSeed) {
  const PythonDatasetConfig config =
      Config("TensorDataset(torch.rand(40, 1), y)", "TensorDataset(torch.rand(40, 1), y)");
  const auto dataset = Make(config, /*seed=*/1);
  EXPECT_NE(Numbers<float>(*dataset, 0, {0}), Numbers<float>(*dataset, 0, {0}, Split::kTest));
  EXPECT_EQ(Make(config, 1)->fingerprint(), dataset->fingerprint());
  EXPECT_NE(Make(config, 2)->fingerprint(), dataset->fingerprint());
}

TEST(PythonTest, RandomChangesComeFromTheStream) {
  const auto dataset = Make(Config("Mine()"));
  const auto read = [&](uint64_t stream) {
    return Numbers<float>(*dataset, 0, {3, 4, 3}, Split::kTrain, stream);
  };
  const std::vector<float> first = read(1);
  EXPECT_EQ(read(1), first);
  EXPECT_NE(read(2), first);
  EXPECT_EQ(first[0], first[4]);          // the same example
  EXPECT_NE(first[0] - 6, first[2] - 8);  // another one has noise of its own
}

TEST(PythonTest, PlacesWithoutTargetAreSeen) {
  EXPECT_TRUE(Make(Config("masked[:40]", "masked[:40]"))->spec().uneven_targets);
  EXPECT_TRUE(Make(Config("masked[40:]", "masked[40:]"))->spec().uneven_targets);
  EXPECT_FALSE(Make(Config("masked[1:8]", "masked[1:8]"))->spec().uneven_targets);
  EXPECT_TRUE(Make(Config("masked[1:8] * 1000", "masked[1:8]"))->spec().uneven_targets)
      << "they are too many to look at";
}

TEST(PythonTest, ACollateFunctionPadsEachBatch) {
  PythonDatasetConfig config = Config("ragged", "ragged");
  config.set_collate_fn(
      "lambda rows: (torch.nn.utils.rnn.pad_sequence([x + 1 for x, _ in rows], True), "
      "torch.tensor([y for _, y in rows]))");
  const auto dataset = Make(config);
  EXPECT_THAT(dataset->spec().fields[0].shape, ElementsAre(-1));
  EXPECT_THAT(Numbers<float>(*dataset, 0, {0, 1}), ElementsAre(1, 1, 1, 1));
  EXPECT_THAT(Numbers<float>(*dataset, 0, {0, 7}), ElementsAre(1, 1, 0, 1, 1, 1));
}

TEST(PythonTest, AStreamIsReadAgainAndAgainFromAnyPlace) {
  const auto dataset = Make(Config("Stream()", "Stream()"));
  EXPECT_EQ(dataset->size(Split::kTrain), DataSpec::kEndless);
  EXPECT_EQ(dataset->size(Split::kTest), 40);
  // The second place lies beyond the window of recent examples.
  for (const int64_t first : {39, 20'039, 79}) {
    EXPECT_THAT(Numbers<float>(*dataset, 0, {first, first + 1}), ElementsAre(78, 79, 0, 1));
  }
}

TEST(PythonTest, MistakesAreAnswered) {
  const std::pair<const char*, const char*> mistakes[] = {
      {"DataLoader(plain, batch_sampler=[[0]])",
       "train is a DataLoader that chooses its batches in a way of its own, and Starling makes the "
       "batches; write .dataset behind it"},
      {"iter([])",
       "train has no examples in pass 1; its expression must give a stream that can be read again"},
      {"(x, y)",
       "train is of type tuple; torch.utils.data.TensorDataset makes one data set of several "
       "arrays"},
      {"{'train': plain}", "train is of type dict; name one of its entries"},
      {"Mine", "train is of type type; write () behind its name to make one"},
      {"random_split",
       "train is of type function; it must have a length and give examples by their numbers, as a "
       "torch.utils.data.Dataset does"},
      {"[]", "train has no examples"},
      {"[()]", "example 0 of train is empty"},
      {"[(Image(), 1)]",
       "example 0 of train has an image of PIL; with transform=ToTensor() the data set gives "
       "tensors"},
      {"[('a', 1)]",
       "example 0 of train has a str among its values; only model \"python\" without stages takes "
       "more than numbers, arrays and tensors"},
      {"ragged",
       "example 7 of train has float32 [3] where the first one of train has float32 [2]; examples "
       "must be alike, so pad or crop them, or give dataset.config.collate_fn"},
      {"[(1, 1), (1.5, 1)]",
       "example 1 of train has float64 [] where the first one of train has int64 []; examples must "
       "be alike, so pad or crop them, or give dataset.config.collate_fn"},
      {"[(1, 1), (1,)]",
       "example 1 of train has another number of values (1) than the first one of train (2)"},
      {"Fails()", "users_data.py:35: OSError: the disk is gone"},
      {"nothing", "nothing: NameError: name 'nothing' is not defined"}};
  for (const auto& [train, message] : mistakes) {
    PythonDatasetConfig config = Config(train, "plain");
    config.set_validation_share(0);
    EXPECT_EQ(ErrorOf(config), absl::StrCat("dataset \"python\": ", message));
  }
  EXPECT_EQ(ErrorOf(Config("plain", "")),
            "dataset \"python\": dataset.config.test is not set; it is the expression for the test "
            "examples");
}

}  // namespace
}  // namespace starling
