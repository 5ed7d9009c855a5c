#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "core/files/test_files.h"
#include "data/datasets/leaf/leaf.pb.h"
#include "data/testing/dataset_conformance.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using built_in::LeafConfig;
using testing::ElementsAre;
using testing::HasSubstr;

constexpr char kTwoUsers[] = R"({"users": ["zoe", 7], "num_samples": [2, 1], "hierarchies": [],
  "user_data": {"7": {"y": [2.0], "x": [[5, 6]]}, "zoe": {"x": [[1, 2], [3, 4.5]], "y": [0, 1]}}})";

// Returns a file of one user, whose example i is [first + i].
std::string OneUser(const std::string& name, int first, int examples) {
  std::string x, y;
  for (int i = 0; i < examples; ++i) {
    absl::StrAppend(&x, i > 0 ? ", [" : "[", first + i, "]");
    absl::StrAppend(&y, i > 0 ? ", " : "", i % 2);
  }
  return absl::StrCat(R"({"users": [")", name, R"("], "user_data": {")", name, R"(": {"x": [)", x,
                      R"(], "y": [)", y, "]}}}");
}

LeafConfig Folder(const std::vector<std::pair<std::string, std::string>>& files) {
  LeafConfig config;
  config.set_path(NewDirectory());
  for (const auto& [name, text] : files) {
    const std::filesystem::path path = config.path() + "/" + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  }
  return config;
}

LeafConfig ThreeUsers() {
  return Folder({{"0.json", OneUser("c", 0, 20)},
                 {"1.json", OneUser("a", 100, 10)},
                 {"2.json", OneUser("b", 200, 10)}});
}

template <typename T>
std::vector<T> Field(const Dataset& dataset, Split split, int field) {
  std::vector<int64_t> ids(dataset.size(split));
  std::iota(ids.begin(), ids.end(), 0);
  Batch batch;
  EXPECT_TRUE(dataset.Read(split, ids, 0, &batch).ok());
  const auto values = batch.fields[field].buffer().as<T>();
  return {values.begin(), values.end()};
}

INSTANTIATE_TEST_SUITE_P(Users, DatasetConformance,
                         testing::Values(DatasetCase{DatasetRef("leaf", ThreeUsers())}),
                         DatasetCaseName);

TEST(LeafTest, ReadsUsersInTheOrderOfTheirList) {
  LeafConfig config = Folder({{"all.json", kTwoUsers}, {"._all.json", "?"}, {"notes.txt", "?"}});
  const auto dataset = MakeDataset("leaf", config).value();
  EXPECT_THAT(Field<float>(*dataset, Split::kTrain, 0), ElementsAre(1, 2, 3, 4.5, 5, 6));
  EXPECT_THAT(Field<int64_t>(*dataset, Split::kTrain, 1), ElementsAre(0, 1, 2));
  EXPECT_THAT(dataset->groups(), ElementsAre(0, 0, 1));
  EXPECT_EQ(dataset->spec().classes, 3);
  EXPECT_THAT(dataset->spec().notes, ElementsAre(HasSubstr("zoe (2), 7 (1)")));
  for (const int extent : {1, 2}) config.add_shape(extent);
  EXPECT_THAT(MakeDataset("leaf", config).value()->spec().fields[0].shape, ElementsAre(1, 2));
  config.add_shape(2);
  EXPECT_THAT(MakeDataset("leaf", config).status().ToString(), HasSubstr("has 2 numbers"));
}

TEST(LeafTest, EveryUserTrainsUnlessUsersAreHeldOut) {
  LeafConfig config = ThreeUsers();
  EXPECT_THAT(Field<float>(*MakeDataset("leaf", config).value(), Split::kTest, 0),
              ElementsAre(18, 19, 109, 209));
  config.set_hold_out_users(true);
  const auto dataset = MakeDataset("leaf", config).value();
  EXPECT_THAT(dataset->groups(), testing::Each(dataset->groups()[0]));
  EXPECT_GE(dataset->size(Split::kTest), 10);
}

TEST(LeafTest, UsersHaveOneNumberInAllSplits) {
  EXPECT_THAT(MakeDataset("leaf", ThreeUsers()).value()->groups_in(Split::kTest),
              ElementsAre(0, 0, 1, 2));
  const auto dataset = MakeDataset("leaf", Folder({{"train/0.json", OneUser("b", 0, 10)},
                                                   {"train/1.json", OneUser("a", 10, 10)},
                                                   {"test/0.json", OneUser("new", 20, 1)},
                                                   {"test/1.json", OneUser("a", 30, 2)},
                                                   {"val/0.json", OneUser("a", 40, 2)}}))
                           .value();
  EXPECT_THAT(dataset->groups_in(Split::kValidation), ElementsAre(0, 1));
  EXPECT_THAT(dataset->groups_in(Split::kTest), ElementsAre(2, 1, 1));
  EXPECT_THAT(dataset->spec().notes[0], HasSubstr("val is not read"));
}

TEST(LeafTest, TakesTheFoldersTrainAndTest) {
  const auto dataset = MakeDataset("leaf", Folder({{"train/a.json", OneUser("a", 0, 10)},
                                                   {"test/a.json", OneUser("b", 50, 2)}}))
                           .value();
  EXPECT_EQ(dataset->size(Split::kTrain), 9);
  EXPECT_THAT(Field<float>(*dataset, Split::kValidation, 0), ElementsAre(9));
  EXPECT_THAT(Field<float>(*dataset, Split::kTest, 0), ElementsAre(50, 51));
}

LeafConfig Edited(const char* from, const char* to) {
  return Folder({{"a.json", absl::StrReplaceAll(kTwoUsers, {{from, to}})}});
}

TEST(LeafTest, WrongCountsAreNoted) {
  const auto dataset = MakeDataset("leaf", Edited("[2, 1]", "[2, 80]")).value();
  EXPECT_EQ(dataset->size(Split::kTrain), 3);
  EXPECT_THAT(dataset->spec().notes[0],
              HasSubstr("user \"7\" has 1 examples, which is not num_samples[1]"));
}

LeafConfig Play(const char* from = "", const char* to = "") {
  constexpr char kPlay[] = R"({"users": ["LEAR"],
      "user_data": {"LEAR": {"x": [" a\u00e9", "aéb"], "y": ["b", " "]}}})";
  return Folder({{"a.json", absl::StrReplaceAll(kPlay, {{from, to}})}});
}

INSTANTIATE_TEST_SUITE_P(Text, DatasetConformance,
                         testing::Values(DatasetCase{DatasetRef("leaf", Play())}), DatasetCaseName);

TEST(LeafTest, TextHasItsNextCharacterAsTheOnlyTarget) {
  const auto dataset = MakeDataset("leaf", Play()).value();
  EXPECT_THAT(dataset->spec().numbering.tokens, ElementsAre(" ", "a", "b", "é"));
  EXPECT_THAT(Field<int64_t>(*dataset, Split::kTrain, 0), ElementsAre(0, 1, 3, 1, 3, 2));
  EXPECT_THAT(Field<int64_t>(*dataset, Split::kTrain, 1),
              ElementsAre(kNoTarget, kNoTarget, 2, kNoTarget, kNoTarget, 0));
  EXPECT_NE(MakeDataset("leaf", Play("\" \"", "\"a\"")).value()->fingerprint(),
            dataset->fingerprint());
  Dataset::Context part;
  part.is_part = true;
  part.numbering.tokens = {" ", "!", "a", "b", "é"};
  EXPECT_THAT(Field<int64_t>(*MakeDataset("leaf", Play(), part).value(), Split::kTrain, 0),
              ElementsAre(0, 2, 4, 2, 4, 3));
}

TEST(LeafTest, TheOrderOfUserDataChangesNothing) {
  const std::vector<std::string> numbers = {R"("a": {"x": [[1, 2], [3, 4]], "y": [0, 1]})",
                                            R"("b": {"x": [[5, 6]], "y": [2]})",
                                            R"("c": {"x": [[7, 8], [9, 0]], "y": [3, 4]})"};
  const std::vector<std::string> texts = {R"("a": {"x": ["to", "be"], "y": [" ", ","]})",
                                          R"("b": {"x": ["or"], "y": ["n"]})",
                                          R"("c": {"x": ["ot", "to"], "y": ["b", "e"]})"};
  for (std::vector<std::string> users : {numbers, texts}) {
    const auto fingerprint = [&] {
      const std::string file = absl::StrCat(R"({"user_data": {)", absl::StrJoin(users, ", "),
                                            R"(}, "users": ["a", "b", "c"]})");
      const LeafConfig twice = Folder({{"0.json", file}, {"1.json", file}});
      return MakeDataset("leaf", twice).value()->fingerprint();
    };
    const uint64_t in_order = fingerprint();
    while (std::next_permutation(users.begin(), users.end())) EXPECT_EQ(fingerprint(), in_order);
  }
}

TEST(LeafTest, FractionsAreNumbersToPredict) {
  const auto dataset = MakeDataset("leaf", Edited("[2.0]", "[-2.5]")).value();
  EXPECT_EQ(dataset->spec().classes, 0);
  EXPECT_THAT(Field<double>(*dataset, Split::kTrain, 1), ElementsAre(0, 1, -2.5));
  LeafConfig whole = Edited("[2.0]", "[-2]");
  EXPECT_THAT(MakeDataset("leaf", whole).status().ToString(), HasSubstr("y goes from -2 to 1"));
  whole.set_regression(true);
  EXPECT_THAT(Field<double>(*MakeDataset("leaf", whole).value(), Split::kTrain, 1),
              ElementsAre(0, 1, -2));
}

TEST(LeafTest, SaysWhatIsWrong) {
  const std::pair<LeafConfig, const char*> mistakes[] = {
      {{}, "dataset.config.path is not set"},
      {Folder({}), "has no .json file"},
      {Folder({{"a.json", "[]"}}), "needs the list \"users\""},
      {Edited("4.5", "NaN"), "a.json is no JSON in UTF-8: parse error at line 2"},
      {Edited("4.5", "null"), "a.json: user \"zoe\": x[1] is no array of numbers of the shape [2]"},
      {Edited("[1, 2]", "[1]"), "user \"zoe\": x[0] is no array of numbers of the shape [2]"},
      {Edited("[5, 6]", "\"To be\""), "x[0] is text, but y[0] is not one character"},
      {Edited("[5, 6]", "\"000001.jpg\""), "x[0] is the name of an image"},
      {Edited("[5, 6]", R"(["17", "so tired"])"), "x[0] is a list of texts, as in Sent140"},
      {Edited("[5, 6]", R"([["<BOS>", "so"]])"), "dataset \"python\" with group_by"},
      {Play("\"aéb\"", "\"ab\""), "x[1] has 2 characters, but the first example has 3"},
      {Play("\"aéb\"", "[1, 2, 3]"), "x[1] is no text"},
      {Play("\"b\"", "\"bb\""), "y[0] is not one character"},
      {Edited("[0, 1]", "[0]"), "x has 2 examples, but y has 1"},
      {Edited("[0, 1]", "[0, [0, 1]]"), "y[1] is of type array"},
      {Edited(", 7]", ", 8]"), "user \"8\" is not in user_data"},
      {Edited(", 7]", ", \"zoe\"]"), "user \"zoe\" is listed twice"},
      {Edited("\"zoe\": {", "\"7\": {"), "user \"7\" stands twice in user_data"},
      {Edited("{\"7\"", R"({"ann": [], "7")"), "user \"ann\": it needs the lists"},
      {Edited("{\"7\"", R"({"ann": {"x": [], "y": []}, "7")"),
       "user \"ann\" is in user_data, but not in users"}};
  for (const auto& [config, message] : mistakes) {
    EXPECT_THAT(std::string(MakeDataset("leaf", config).status().message()), HasSubstr(message));
  }
}

}  // namespace
}  // namespace starling
