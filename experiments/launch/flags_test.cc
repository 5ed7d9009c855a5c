#include "experiments/launch/flags.h"

#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class FlagsTest : public testing::Test {
 protected:
  FlagsTest() {
    flags_.Add("out_dir", &out_dir_, "where the results of this made-up verb go");
    flags_.Add("set", &set_, "what to change");
    flags_.Add("count", &count_,
               "how many of them there are, in a description that is longer than one line");
    flags_.Add("rate", &rate_, "how fast");
    flags_.Add("quick", &quick_, "whether to hurry");
    flags_.Add("again", &again_, "what to do once more", "auto");
    flags_.Add("limit", &limit_, "how many at most");
  }

  Arguments Parse(const std::vector<std::string>& args) {
    const auto parsed = flags_.Parse(verb_, args);
    EXPECT_TRUE(parsed.ok()) << parsed.status();
    return parsed.ok() ? *parsed : Arguments();
  }

  std::string Error(const std::vector<std::string>& args) {
    const auto parsed = flags_.Parse(verb_, args);
    EXPECT_TRUE(absl::IsInvalidArgument(parsed.status())) << parsed.status();
    return std::string(parsed.status().message());
  }

  const Verb verb_{"make", "make [flags]", "makes things", "three will do", 3};
  std::string out_dir_ = "here", again_;
  std::vector<std::string> set_;
  int count_ = 3;
  double rate_ = 0.5;
  bool quick_ = false;
  std::optional<int> limit_;
  Flags flags_;
};

TEST_F(FlagsTest, AFlagMayStandWithoutAValue) {
  EXPECT_THAT(Parse({"--again", "word"}).words, ElementsAre("word"));
  EXPECT_EQ(again_, "auto");
  Parse({"--again=that"});
  EXPECT_EQ(again_, "that");
  EXPECT_THAT(flags_.Help(), HasSubstr("--again[=TEXT]"));
}

TEST_F(FlagsTest, EverySpellingOfAValue) {
  for (const auto& args : std::vector<std::vector<std::string>>{{"--out_dir=x"},
                                                                {"--out-dir=x"},
                                                                {"-out_dir=x"},
                                                                {"--out_dir", "x"},
                                                                {"-out-dir", "x"}}) {
    out_dir_ = "";
    Parse(args);
    EXPECT_EQ(out_dir_, "x") << args[0];
  }
  Parse({"--out_dir=a=b-c"});
  EXPECT_EQ(out_dir_, "a=b-c");
  Parse({"--out_dir="});
  EXPECT_EQ(out_dir_, "");
  Parse({"--count", "-2", "--rate=1e-3"});
  EXPECT_EQ(count_, -2);
  EXPECT_EQ(rate_, 1e-3);
}

TEST_F(FlagsTest, BooleansTakeNoSeparateValue) {
  EXPECT_THAT(Parse({"--quick", "word"}).words, ElementsAre("word"));
  EXPECT_TRUE(quick_);
  Parse({"--noquick"});
  EXPECT_FALSE(quick_);
  Parse({"--quick=true"});
  EXPECT_TRUE(quick_);
  Parse({"-quick=0"});
  EXPECT_FALSE(quick_);
}

TEST_F(FlagsTest, WordsStandAnywhere) {
  const Arguments arguments = Parse({"topology", "--count=1", "ring", "-"});
  EXPECT_THAT(arguments.words, ElementsAre("topology", "ring", "-"));
  EXPECT_FALSE(arguments.help);
  EXPECT_THAT(set_, IsEmpty());
  EXPECT_EQ(Error({"a", "b", "--count=1", "c", "d"}), "make takes no \"d\"; three will do");
}

TEST_F(FlagsTest, SetIsKeptInOrder) {
  Parse({"--set", "a.b=1", "--count=1", "--set=a.b=2", "-set", "c=[1, 2]"});
  EXPECT_THAT(set_, ElementsAre("a.b=1", "a.b=2", "c=[1, 2]"));
}

TEST_F(FlagsTest, AnOptionalFieldTellsWhetherTheFlagWasGiven) {
  Parse({});
  EXPECT_EQ(limit_, std::nullopt);
  Parse({"--limit=0"});
  EXPECT_EQ(limit_, 0);
}

TEST_F(FlagsTest, HelpInEverySpelling) {
  EXPECT_TRUE(Parse({"--help"}).help);
  EXPECT_TRUE(Parse({"-help"}).help);
  EXPECT_TRUE(Parse({"word", "-h"}).help);
}

TEST_F(FlagsTest, UnknownFlagsAreNamedWithTheNearest) {
  EXPECT_EQ(Error({"--cuont=1"}),
            "unknown flag --cuont; did you mean \"count\"? `starling make --help` lists them all");
  EXPECT_EQ(Error({"--zzzzzzz"}), "unknown flag --zzzzzzz. `starling make --help` lists them all");
  // This verb has no flags of gflags itself and none of other verbs.
  EXPECT_THAT(Error({"--flagfile=x"}), HasSubstr("unknown flag --flagfile"));
  // Only a boolean can be negated.
  EXPECT_THAT(Error({"--nocount"}), HasSubstr("unknown flag --nocount"));
}

TEST_F(FlagsTest, MissingValuesAreNamed) {
  EXPECT_EQ(Error({"--count"}), "--count needs a value");
  EXPECT_EQ(Error({"--out_dir", "--count=1"}), "--out_dir needs a value");
  EXPECT_EQ(Error({"--set"}), "--set needs a value");
}

TEST_F(FlagsTest, ValuesOfTheWrongTypeAreNamed) {
  EXPECT_EQ(Error({"--count=many"}), "--count=many: expected int32");
  EXPECT_EQ(Error({"--count", "1.5"}), "--count=1.5: expected int32");
  EXPECT_EQ(Error({"--rate=fast"}), "--rate=fast: expected double");
  EXPECT_EQ(Error({"--quick=maybe"}), "--quick=maybe: expected bool");
  EXPECT_EQ(count_, 3);
}

TEST_F(FlagsTest, HelpTextHasEveryFlagAndFitsTheTerminal) {
  const std::string text = flags_.Help();
  for (const char* part : {"  --out_dir=TEXT ", "  --set PATH=VALUE ", "  --count=NUMBER ",
                           "  --rate=NUMBER ", "  --quick ", "whether to hurry"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
  for (absl::string_view line : absl::StrSplit(text, '\n')) EXPECT_LE(line.size(), 80u) << line;
}

class DirectoryWordTest : public testing::Test {
 protected:
  DirectoryWordTest() {
    flags_.Add("site", &site_, "another directory");
    flags_.Add("run_dir", &run_dir_, "the directory");
    flags_.Add("resume", &resume_, "whether to resume", "auto");
  }

  std::string Error(const std::vector<std::string>& args) {
    return std::string(flags_.Parse(verb_, args).status().message());
  }

  Verb verb_{"make", "make [DIR]", "makes things", "the config is --config=FILE"};
  std::string site_, run_dir_, resume_;
  Flags flags_;
};

TEST_F(DirectoryWordTest, StandsForItsFlag) {
  const auto parsed = flags_.Parse(verb_, {"--site", "a", "--resume", "runs/b"});
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  EXPECT_EQ(run_dir_, "runs/b");
  EXPECT_EQ(site_, "a");
  EXPECT_THAT(parsed->words, IsEmpty());
  EXPECT_THAT(parsed->spelled_out, ElementsAre("--site", "a", "--resume", "--run_dir=runs/b"));
}

TEST_F(DirectoryWordTest, IsGivenOnce) {
  EXPECT_EQ(Error({"--run_dir=b", "a"}), "make takes one directory, but got \"a\" and --run_dir=b");
  EXPECT_THAT(Error({"a", "b"}), HasSubstr("make takes no \"b\""));
}

TEST_F(DirectoryWordTest, IsNoConfigAndNoStrayValue) {
  const std::string file = testing::TempDir() + "/config.txt";
  std::ofstream(file) << "workers: 2";
  for (const char* word : {file.c_str(), "typo.textproto", "seed=2", "true", "-", ""}) {
    EXPECT_THAT(Error({word}), HasSubstr("; the config is --config=FILE")) << word;
  }
  EXPECT_EQ(run_dir_, "");
}

TEST_F(DirectoryWordTest, IsAWordForAVerbThatTakesWords) {
  verb_.words = 1;
  EXPECT_THAT(flags_.Parse(verb_, {"a", "--run_dir=b"})->words, ElementsAre("a"));
  EXPECT_EQ(run_dir_, "b");
}

}  // namespace
}  // namespace starling
